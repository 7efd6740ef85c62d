package gov

import (
	"net/http"
	"slices"
	"strings"

	"concordat/node/serve/http/frontend"
)

type handlerFunc = func(*frontend.Context) error

// Versions of the interface, oldest first. They differ in which endpoints exist.
const (
	versionPreview = "2023-06-01-preview"
	version2024    = "2024-07-01"
	// versionLatest stands for the newest version, as a request without one does.
	versionLatest = "latest"
)

var (
	allVersions = []string{versionPreview, version2024}
	newVersions = []string{version2024}
)

// requireVersion requires an api version that has the endpoint. It runs after authentication.
func requireVersion(versions []string, handler handlerFunc) handlerFunc {
	return func(c *frontend.Context) error {
		if _, err := parseAPIVersion(c, versions); err != nil {
			return err
		}
		return handler(c)
	}
}

func parseAPIVersion(c *frontend.Context, versions []string) (string, error) {
	version, ok := c.Query.Lookup("api-version")
	if !ok || version == versionLatest {
		return versions[len(versions)-1], nil
	}
	if !slices.Contains(versions, version) {
		return "", frontend.Errorf(http.StatusBadRequest, frontend.CodeUnsupportedAPIVersionValue,
			"Unsupported api-version '%s'. The supported api-versions are: %s",
			version, strings.Join(versions, ", "))
	}
	return version, nil
}

// legacyPaths has the paths of the interface without versions, which CCF had up to version 6, and
// their successors. Scripts of that time still use them.
var legacyPaths = []struct{ path, now string }{
	{"/proposals", "GET /gov/members/proposals, or POST /gov/members/proposals:create to propose"},
	{"/proposals/{proposal_id}", "GET /gov/members/proposals/{proposalId}"},
	{"/proposals/{proposal_id}/actions", "GET /gov/members/proposals/{proposalId}/actions"},
	{"/proposals/{proposal_id}/withdraw", "POST /gov/members/proposals/{proposalId}:withdraw"},
	{"/proposals/{proposal_id}/ballots", "POST /gov/members/proposals/{proposalId}/ballots/{memberId}:submit"},
	{"/proposals/{proposal_id}/ballots/{member_id}", "GET /gov/members/proposals/{proposalId}/ballots/{memberId}"},
	{"/ack", "POST /gov/members/state-digests/{memberId}:ack"},
	{"/ack/update_state_digest", "POST /gov/members/state-digests/{memberId}:update"},
	{"/recovery_share", "GET /gov/recovery/encrypted-shares/{memberId}, or POST /gov/recovery/members/{memberId}:recover to submit one"},
	{"/encrypted_recovery_share/{member_id}", "GET /gov/recovery/encrypted-shares/{memberId}"},
	{"/members", "GET /gov/service/members"},
	{"/constitution", "GET /gov/service/constitution"},
	{"/jwt_keys/all", "GET /gov/service/jwk"},
	{"/kv/{table}", legacyTablesHint},
	{"/kv/{section}/{table}", legacyTablesHint},
	{"/kv/{section}/{part}/{table}", legacyTablesHint},
}

const legacyTablesHint = "GET /gov/service/info, and constitution, members, users, nodes, join-policy and jwk beside it"

// legacyVerbs are the methods that such a script may use. Each gets a 404.
var legacyVerbs = []string{
	http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodPatch,
	http.MethodHead, http.MethodOptions,
}

// LegacyEndpoints returns endpoints that answer like any unknown path, and name the newer one.
func LegacyEndpoints() (list []frontend.Endpoint) {
	for _, f := range legacyPaths {
		for _, verb := range legacyVerbs {
			list = append(list, frontend.Endpoint{
				Verb: verb, Path: f.path, Mode: frontend.NoTx,
				Forwarding: frontend.ForwardNever, Hidden: true,
				Handler: func(c *frontend.Context) error {
					return notFound("Unknown path: %s. It was of CCF 6: use %s, with ?api-version=%s.", c.Local, f.now, version2024)
				},
			})
		}
	}
	return list
}
