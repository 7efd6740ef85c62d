package benchapp

import (
	"net/http"
	"os"
	"time"

	"concordat/node/serve/auth/policy"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/historical"
	"concordat/node/serve/http/frontend"
)

// newHistoricalApp adds endpoints that read earlier transactions, and an index if the node should
// have one.
func newHistoricalApp(h native.Host) (*native.App, error) {
	if os.Getenv(IndexVariable) != "" {
		if err := h.Index.Watch("bench", Map); err != nil {
			return nil, err
		}
	}
	users := []frontend.Policy{policy.Set{Now: time.Now}.UserCert()}
	return &native.App{Endpoints: []frontend.Endpoint{
		{Verb: "GET", Path: "/past/{id}", Auth: users, Mode: frontend.Historical,
			Handler: func(c *frontend.Context) error {
				text, _ := c.Req.Lookup(historical.TxIDHeader)
				t, err := historical.Query(c, h.Historical, text)
				if err != nil || t == nil {
					return err
				}
				tx, err := t.Begin()
				if err != nil {
					return err
				}
				defer tx.Release()
				v, ok := tx.Map(Map).Get([]byte(c.Param("id")))
				if !ok {
					return frontend.Errorf(http.StatusNotFound, frontend.CodeResourceNotFound,
						"that transaction did not write it")
				}
				return c.Raw(http.StatusOK, "application/octet-stream", v)
			}},
	}}, nil
}
