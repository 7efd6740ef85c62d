package operator

import (
	"net/http"
	"slices"

	"concordat/governance/readers"
	"concordat/governance/tables"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// readers.go keeps files and metrics from strangers, if members have closed the service.

// readerPaths need a reader's key, as all endpoints of an operator feature do.
var readerPaths = []string{
	"/keyring", "/metrics", "/metrics/history", "/memory", "/js_metrics",
	"/jwt_keys/refresh/metrics",
}

func isForReaders(e *frontend.Endpoint) bool {
	return e.Feature != "" || slices.Contains(readerPaths, e.Path)
}

// admitReader reads the rule outside the request's transaction, so that the response names none. A
// node without a ledger knows no rule. It has counted no request of a user, and serves no file.
func admitReader(c *frontend.Context) error {
	if c.Ledger() == nil {
		return nil
	}
	tx := c.Ledger().Begin()
	defer tx.Release()
	if !readers.IsClosed(tx) {
		return tx.Err()
	}
	if cert := c.PeerCertificate(); cert != nil && readers.Admits(tx, cert) {
		c.Session.Recognise()
		return tx.Err()
	}
	return askForKey(refusal.ServiceClosedMessage)
}

// askForKey returns the refusal after which a client presents its next key.
func askForKey(message string) error {
	e := frontend.Errorf(http.StatusUnauthorized, refusal.CodeServiceClosed, "%s", message)
	e.Header = []server.Field{{Name: "www-authenticate", Value: refusal.CodeServiceClosed}}
	return e
}

// readersEndpoint shows what members have voted.
func readersEndpoint() frontend.Endpoint {
	e := getEndpoint("/service/readers", frontend.ForwardNever, frontend.ReadOnly, getReaders)
	e.Hidden = true
	return e
}

func getReaders(c *frontend.Context) error {
	tx := c.Tx()
	if tx == nil {
		return notFound("This node has no ledger yet.")
	}
	voted := map[string]tables.Reader{}
	tables.Readers.EachReadable(tx, func(name string, r tables.Reader) { voted[name] = r })
	return c.JSON(map[string]any{"closed": readers.IsClosed(tx), "readers": voted})
}
