// Package native connects a node with an application that is compiled into it. It defines what the
// node offers to the author of the application's endpoints, and what it gets back. Applications use
// package app, which hides both sides.
package native

import (
	"log/slog"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/node/serve/historical"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/models"
)

// Host has what a node offers an application when it starts. Any goroutine may use all of it.
type Host struct {
	// Policies has those that app.json may name; AllOf makes their conjunction.
	Policies map[string]frontend.Policy
	AllOf    func([]frontend.Policy) (frontend.Policy, error)
	// Historical reads committed transactions.
	Historical *historical.Cache
	// Index finds the committed transactions that wrote a key, in the maps that it watches.
	Index *index.Index
	// Models runs the models that members voted in.
	Models *models.Service
	// Consensus can be used before the node has a ledger. It then knows nothing.
	Consensus Consensus
	// SNP verifies evidence of SEV-SNP for scripts.
	SNP api.SNPVerifier
	// COSE returns issuer and subject of the service's COSE signatures.
	COSE func() (issuer, subject string)
	// NodeID is the id of this node.
	NodeID string
	// Program names the code of this node in provable answers.
	Program answer.App
	// ServiceKeys returns the key of the service, then the earlier ones, each as an SPKI.
	ServiceKeys func() ([][]byte, error)
	// Settings is what Builtin.ParseSettings returned; nil for other applications.
	Settings any
	// Now is untrusted host time.
	Now func() time.Time
	Log *slog.Logger
}

// Consensus gives an application the newest ids of the ledger, and the status of any.
type Consensus interface {
	LastCommitted() ledger.TxID
	Status(id ledger.TxID) (string, error)
	ViewAt(seqno ledger.Seqno) (ledger.View, bool)
}

// App is an application, in the form that the node serves.
type App struct {
	Info      frontend.Info
	Endpoints []frontend.Endpoint
	// Dynamic is asked after the deployed JavaScript application and before Endpoints; nil for
	// none.
	Dynamic frontend.Dynamic
	// Genesis makes the claims digest of a new service's first transaction from its constitution;
	// nil for none.
	Genesis func(constitution string) ledger.Digest
}

// Build makes an application. It is called once, before the node has a ledger; an error ends the
// start.
type Build func(Host) (*App, error)

// Overlay combines two sets of dynamic routes. A path and method of the first hides that of the
// second.
func Overlay(first, second frontend.Dynamic) frontend.Dynamic {
	return layeredRoutes{first, second}
}

type layeredRoutes []frontend.Dynamic

// Routes implements frontend.Dynamic.
func (l layeredRoutes) Routes(c *frontend.Context) (*frontend.Routes, error) {
	upper, err := l[0].Routes(c)
	if err != nil {
		return nil, err
	}
	lower, err := l[1].Routes(c)
	if err != nil {
		return nil, err
	}
	return upper.Over(lower), nil
}

// Document implements frontend.Dynamic.
func (l layeredRoutes) Document(c *frontend.Context, paths map[string]map[string]any) error {
	for _, d := range l {
		if err := d.Document(c, paths); err != nil {
			return err
		}
	}
	return nil
}
