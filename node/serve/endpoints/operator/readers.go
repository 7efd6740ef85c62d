package operator

import (
	"net/http"

	"concordat/governance/readers"
	"concordat/governance/tables"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// AskForKey returns the refusal after which a client presents its next key.
func AskForKey(message string) error {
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
