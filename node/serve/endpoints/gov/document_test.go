package gov_test

import (
	"log/slog"
	"strings"
	"testing"

	"concordat/ledger/base/jsondoc"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

// TestEveryEndpointIsDescribed: in each version, the published description and the endpoints are
// the same list.
func TestEveryEndpointIsDescribed(t *testing.T) {
	s := newService(t)
	for _, version := range []string{"2023-06-01-preview", "2024-07-01"} {
		var doc struct {
			Info  struct{ Version string }
			Paths map[string]map[string]any
		}
		fixture.Decode(t, s.document(t, version), &doc)
		fixture.Equal(t, doc.Info.Version, version)
		described := 0
		for _, methods := range doc.Paths {
			described += len(methods)
		}
		served := 0
		for _, e := range gov.New(nil, nil).Endpoints() {
			if version == "2023-06-01-preview" &&
				strings.HasPrefix(e.Path, "/service/javascript-") {
				continue
			}
			served++
			if doc.Paths["/gov"+e.Path][strings.ToLower(e.Verb)] == nil {
				t.Errorf("%s: %s %s is not described", version, e.Verb, e.Path)
			}
		}
		fixture.Equal(t, described, served, version, "endpoints are described")
	}
	s.expect(s.get("/gov/api?api-version=1999"), 400) // an unknown version
	if resp := s.get("/gov/api"); string(resp.Body) != "classic" {
		t.Errorf("without a version: %s", resp.Body)
	}
}

// document returns the description of a version, and checks that every reference in it leads
// somewhere.
func (s *service) document(t *testing.T, version string) []byte {
	t.Helper()
	resp := s.get("/gov/api?api-version=" + version)
	doc, err := jsondoc.Parse(resp.Body)
	if err != nil || resp.Status != 200 || !strings.Contains(string(resp.Body), "\n  ") {
		t.Fatalf("%d %.100s, %v", resp.Status, resp.Body, err)
	}
	schemas := doc.Get("components").Get("schemas")
	for _, part := range strings.Split(string(resp.Body), `"$ref": "#/components/schemas/`)[1:] {
		name, _, _ := strings.Cut(part, `"`)
		if schemas.Get(name).IsNull() {
			t.Errorf("%s: no schema %s", version, name)
		}
	}
	return resp.Body
}

// apiEndpoint is GET /gov/api as the node serves it.
func apiEndpoint() frontend.Endpoint {
	return frontend.Endpoint{Verb: "GET", Path: "/api", Mode: frontend.NoTx,
		Handler: gov.DocumentHandler(func(c *frontend.Context) error {
			return c.Raw(200, "text/plain", []byte("classic"))
		})}
}

// TestPathsOfEarlierVersions: they are unknown for every method, and the response names the newer
// path.
func TestPathsOfEarlierVersions(t *testing.T) {
	s := newService(t)
	s.serve(gov.LegacyEndpoints())
	for path, want := range map[string]string{
		"POST /gov/proposals":               "Unknown path: /proposals. It was of CCF 6: use GET /gov/members/proposals, or POST /gov/members/proposals:create to propose, with ?api-version=2024-07-01.",
		"GET /gov/proposals/abc":            "GET /gov/members/proposals/{proposalId},",
		"POST /gov/proposals/abc/ballots":   "POST /gov/members/proposals/{proposalId}/ballots/{memberId}:submit",
		"POST /gov/proposals/abc/withdraw":  "{proposalId}:withdraw",
		"POST /gov/ack":                     "POST /gov/members/state-digests/{memberId}:ack",
		"POST /gov/ack/update_state_digest": "{memberId}:update",
		"GET /gov/members":                  "GET /gov/service/members",
		"DELETE /gov/members":               "GET /gov/service/members",
		"OPTIONS /gov/members":              "GET /gov/service/members",
		"GET /gov/kv/members/info":          "GET /gov/service/info",
		"GET /gov/kv/nodes/code_ids":        "GET /gov/service/info",
		"GET /gov/nothing":                  `"Unknown path: /nothing."`,
	} {
		method, target, _ := strings.Cut(path, " ")
		s.expect(s.call(method, target, nil, nil), 404, want, `"ResourceNotFound"`)
	}
}

// Long parts of a request are cut.
func TestErrorsAreInTheLog(t *testing.T) {
	s := newService(t)
	var lines []string
	s.engine.Log = func(_ slog.Level, tag, msg string) { lines = append(lines, tag+": "+msg) }
	s.get("/gov/service/info?api-version=1")
	want := "gov: GET /service/info: 400 UnsupportedApiVersionValue: Unsupported api-version"
	if len(lines) != 1 || !strings.HasPrefix(lines[0], want) {
		t.Errorf("%q", lines)
	}
	s.get("/gov/service/members/" + strings.Repeat("é", 9000) + version)
	if last := lines[len(lines)-1]; len(lines) != 2 || len(last) > 2500 ||
		!strings.Contains(last, "é…") || strings.ContainsRune(last, '\uFFFD') {
		t.Errorf("%d lines, the last with %d bytes: %q", len(lines), len(last), last)
	}
}
