// closed.go keeps the node's own endpoints from strangers, if the service is closed. An endpoint
// without authentication needs a reader's key unless a list here names it.

package endpoints

import (
	"slices"

	"concordat/governance/readers"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/http/frontend"
)

// publicRoutes are what a client needs to connect and to verify, and what a node needs to join.
// A list of revoked certificates carries its own signature.
var publicRoutes = []string{
	"GET /node/ready/app", "GET /node/ready/gov", "GET /node/state", "GET /node/version",
	"GET /node/primary", "HEAD /node/primary", "GET /node/backup",
	"GET /node/network", "GET /node/network/nodes", "GET /node/network/nodes/{node_id}",
	"GET /node/network/nodes/self", "GET /node/network/nodes/primary",

	"GET /node/self_signed_certificate", "GET /node/app",
	"GET /node/quotes", "GET /node/quotes/self",
	"GET /node/attestations", "GET /node/attestations/self",
	"GET /node/service/previous_identity", "GET /node/service/anchors", "GET /node/service/edge",

	"POST /node/join", "GET /node/boot", "GET /node/config",
	"POST /gov/service/authorities/{name}:revoke",
}

// appRoutes describe the application, so its registered callers get them too.
var appRoutes = []string{
	"GET /app/api", "GET /gov/models", "GET /gov/service/javascript-app",
	"GET /gov/service/javascript-modules", "GET /gov/service/javascript-modules/{moduleName}",
}

// metricsRoutes are closed before the service is fully closed, as are all that serve files.
var metricsRoutes = []string{
	"GET /node/keyring", "GET /node/metrics", "GET /node/metrics/history", "GET /node/memory",
	"GET /node/js_metrics", "GET /node/jwt_keys/refresh/metrics",
}

// grantRoutes also admit those who have a grant. The second authenticates any certificate.
var grantRoutes = []string{"GET /gov/disclosures", "POST /gov/disclosures/{name}/pages"}

// strangerGuard refuses strangers.
type strangerGuard struct {
	isFullyClosed func() bool
	// callers are the policies of the application's registered callers.
	callers []frontend.Policy
}

// protect returns the endpoints of an actor with the guard before each one that needs it.
func (g strangerGuard) protect(actor string, list ...frontend.Endpoint) []frontend.Endpoint {
	for i, e := range list {
		route := e.Verb + " /" + actor + e.Path
		knowsCaller := len(e.Auth) > 0 && !slices.Contains(grantRoutes, route)
		if knowsCaller || slices.Contains(publicRoutes, route) {
			continue
		}
		list[i].Authorize = func(c *frontend.Context) error {
			if err := g.admit(c, route); err != nil || e.Authorize == nil {
				return err
			}
			return e.Authorize(c)
		}
	}
	return list
}

// admit reads the rule outside the request's transaction, so that the response names none. A node
// without a ledger knows no rule. It has no governance, has counted no request of a user, and
// serves no file.
func (g strangerGuard) admit(c *frontend.Context, route string) error {
	if c.Ledger() == nil {
		return nil
	}
	tx := c.Ledger().Begin()
	defer tx.Release()
	isFileOrMetrics := c.Endpoint.Feature != "" || slices.Contains(metricsRoutes, route)
	if !readers.IsClosed(tx) || !isFileOrMetrics && !g.isFullyClosed() {
		return tx.Err()
	}
	if !g.isKnown(c, tx, route) {
		return operator.AskForKey(refusal.ServiceClosedMessage)
	}
	c.Session.Recognise()
	return tx.Err()
}

func (g strangerGuard) isKnown(c *frontend.Context, tx *kv.Tx, route string) (found bool) {
	switch cert := c.PeerCertificate(); {
	case cert == nil:
		return false
	case readers.Admits(tx, cert):
		return true
	case slices.Contains(grantRoutes, route):
		tables.Disclosures.EachReadable(tx, func(_ string, grant tables.Disclosure) {
			found = found || grant.ReaderID() == c.Session.PeerID()
		})
		return found
	}
	admitsCaller := func(p frontend.Policy) bool {
		_, err := p.Authenticate(c)
		return err == nil
	}
	return slices.Contains(appRoutes, route) && slices.ContainsFunc(g.callers, admitsCaller)
}
