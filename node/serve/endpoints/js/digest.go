package js

import (
	"net/http"

	"concordat/ledger/answer"
	"concordat/node/serve/http/frontend"
)

// digestCache has the digest of the application with these tables.
type digestCache struct {
	modules, endpoints tableVersion
	digest             string
}

// identifyApp names the application that the request's transaction sees. It hashes the tables
// themselves, so it needs nothing of the constitution.
func (a *App) identifyApp(c *frontend.Context) answer.App {
	app := answer.App{Kind: answer.KindCustom}
	if a.cfg.Tables == GovernedTables {
		app.Kind = answer.KindVoted
	}
	tx := c.Tx()
	modules, endpoints := tx.Map(a.cfg.Tables.Modules), tx.Map(a.cfg.Tables.Endpoints)
	ofModules, modulesKnown := readTableVersion(tx, modules)
	ofEndpoints, endpointsKnown := readTableVersion(tx, endpoints)
	known, cached := modulesKnown && endpointsKnown, a.digest.Load()
	if known && cached != nil && cached.modules == ofModules && cached.endpoints == ofEndpoints {
		app.Digest = cached.digest
		return app
	}
	var h answer.AppHasher
	modules.ForEach(func(key, source []byte) bool {
		h.AddModule(key, source)
		return true
	})
	endpoints.ForEach(func(key, row []byte) bool {
		h.AddEndpoint(key, row)
		return true
	})
	app.Digest = h.Digest()
	if known && tx.Err() == nil {
		a.digest.Store(&digestCache{ofModules, ofEndpoints, app.Digest})
	}
	return app
}

// DigestEndpoint returns GET /node/app, which names the deployed application as proofs do.
func (a *App) DigestEndpoint() frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: "/app", Mode: frontend.ReadOnly, Hidden: true,
		Authorize: (*frontend.Context).RefuseIfRetired,
		Handler: func(c *frontend.Context) error {
			if c.Tx() == nil {
				return frontend.Unavailable(frontend.CodeInternalError,
					"This node has not joined a service yet: ask another one.")
			}
			return c.JSON(a.identifyApp(c))
		},
	}
}
