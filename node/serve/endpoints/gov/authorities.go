package gov

import (
	"errors"
	"net/http"
	"sync"
	"time"

	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

const codeAlreadyRevoked = "AlreadyRevoked"

// largeListBytes is the size above which a node works on one revocation list at a time. Anybody may
// send a published list again, and its entries take many times their size in memory.
const largeListBytes = 1 << 20

// authorityEndpoints are about the certificate authorities of organisations. A revocation carries
// its own signature, so anybody may send one, and it must not take the lock of members' writes.
func (h *Handlers) authorityEndpoints() []frontend.Endpoint {
	const path = "/service/authorities"
	var largeList sync.Mutex
	return []frontend.Endpoint{
		readEndpoint(path, listAuthorities),
		{
			Verb: http.MethodPost, Path: path + "/{name}:revoke", Mode: frontend.ReadWrite,
			Hidden: true, After: frontend.AfterCommit,
			Handler: requireVersion(allVersions, func(c *frontend.Context) error {
				if len(c.Req.Body) > largeListBytes {
					largeList.Lock()
					defer largeList.Unlock()
				}
				return revokeCertificates(c, h.engine.Node.Now())
			}),
		},
	}
}

func listAuthorities(c *frontend.Context) error {
	return respondWithList(c, tables.OrgAuthoritiesTable,
		func(tx *kv.Tx, name string, _ []byte) (any, error) {
			certs, _, err := tables.OrgAuthorities.Get(tx, name)
			return jsonObject{"name": name, "certs": certs}, err
		})
}

func revokeCertificates(c *frontend.Context, now time.Time) error {
	tx, name := c.Tx(), c.Param("name")
	service, _, err := tables.Service.Get(tx)
	switch {
	case err != nil:
		return err
	case service.Status != tables.ServiceOpen && service.Status != tables.ServiceOpening:
		return frontend.Unavailable(frontend.CodeFrontendNotOpen,
			"The service is being recovered: send the list again when it is open.")
	case !tables.Bytes(tables.OrgAuthorities).Has(tx, name):
		return notFound("No organisation of this name has an authority.")
	}
	r, err := orgcert.Revoke(tx, name, c.Req.Body, now)
	status, code := http.StatusBadRequest, frontend.CodeInvalidInput
	switch {
	case err == nil && len(r.Released) > 0:
		return respondJSON(c, jsonObject{"revoked": len(r.Keys), "released": len(r.Released)})
	case err == nil:
		return respondJSON(c, jsonObject{"revoked": len(r.Keys)})
	case errors.Is(err, orgcert.ErrSigner):
		status, code = http.StatusUnauthorized, frontend.CodeInvalidAuthenticationInfo
	case errors.Is(err, orgcert.ErrReplayed):
		status, code = http.StatusConflict, codeAlreadyRevoked
		c.ConfirmRepeat(replayTimeout) // its sender relies on the first one, which may yet be lost
	}
	return frontend.Errorf(status, code, "The revocation is refused: %v.", err)
}

// replayTimeout bounds the wait for the commit of a revocation that is sent again.
const replayTimeout = 10 * time.Second
