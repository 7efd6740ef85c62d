// Package gov is the HTTP interface of governance, over package governance. It has every endpoint
// below /gov of CCF 7, in both api versions.
//
// Answers are compact JSON with sorted keys. The accept header is ignored.
package gov

import (
	"net/http"

	"concordat/governance"
	"concordat/governance/preview"
	"concordat/ledger/cose"
	"concordat/node/auth/jwks"
	"concordat/node/http/frontend"
)

// Handlers answers governance requests.
type Handlers struct {
	engine *governance.Engine
	// recovering reports whether this node already recovers the private ledger.
	recovering func() bool
	// refreshed returns the status of refreshing an issuer's keys on this node.
	refreshed func(issuer string) (jwks.Status, bool)
	// previews has the running previews; look returns this node's knowledge of other nodes, nil for
	// none.
	previews previews
	look     func() preview.Nodes
	signed   SignedRoots
	stored   StoredLedger
	turns    turns
	floor    Floor
	refusals refusals
	// overviews has a place for the one overview that is computed at a time.
	overviews chan struct{}
}

// New returns the handlers over an engine. recovering reports whether this node is already reading
// the private ledger of a recovered service; nil means never.
func New(engine *governance.Engine, recovering func() bool) *Handlers {
	if recovering == nil {
		recovering = func() bool { return false }
	}
	return &Handlers{engine: engine, recovering: recovering, overviews: make(chan struct{}, 1),
		refreshed: func(string) (jwks.Status, bool) {
			return jwks.Status{}, false
		}}
}

// ShowRefreshes adds the status of the automatic refresh of keys on this node to GET
// /gov/service/jwk. Call it before Endpoints.
func (h *Handlers) ShowRefreshes(status func(issuer string) (jwks.Status, bool)) {
	h.refreshed = status
}

// Endpoints returns those of the actor "gov", without the endpoints that every actor has. Document
// serves GET /gov/api.
func (h *Handlers) Endpoints() []frontend.Endpoint {
	proposals, digests, recovery := "/members/proposals",
		"/members/state-digests/{memberId}", "/recovery"
	e := []frontend.Endpoint{
		write(proposals+":create", active(cose.TypeProposal), h.createProposal),
		write(proposals+"/{proposalId}:withdraw", active(cose.TypeWithdrawal), h.withdrawProposal),
		write(proposals+"/{proposalId}/ballots/{memberId}:submit",
			active(cose.TypeBallot), h.submitBallot),
		write(digests+":update", anyMember(cose.TypeStateDigest), updateDigest),
		write(digests+":ack", anyMember(cose.TypeAck), h.ackDigest),
		write(recovery+"/members/{memberId}:recover",
			active(cose.TypeRecoveryShare), h.submitShare),
		write("/members/roots/{memberId}:record", active(cose.TypeRoot), h.recordRoot),

		read(proposals, listProposals),
		read(proposals+"/{proposalId}", getProposal),
		read(proposals+"/{proposalId}/actions", getActions),
		read(proposals+"/{proposalId}/ballots/{memberId}", getBallot),
		read(digests, getDigest),
		read(recovery+"/encrypted-shares/{memberId}", getShare),

		read("/service/constitution", getConstitution),
		read("/service/info", getInfo),
		read("/service/overview", h.getOverview),
		read("/service/members", listMembers),
		read("/service/members/{memberId}", getMember),
		read("/service/users", listUsers),
		read("/service/users/{userId}", getUser),
		read("/service/nodes", listNodes),
		read("/service/nodes/{nodeId}", getNode),
		read("/service/join-policy", getJoinPolicy),
		read("/service/jwk", h.getJWK),
		readNew("/service/javascript-app", getApp),
		readNew("/service/javascript-modules", listModules),
		readNew("/service/javascript-modules/{moduleName}", getModule),
		command("/service/transactions/{transactionId}", getTransaction),
		command("/service/transactions/commit", getCommit),
	}
	e = append(e, h.previewEndpoints()...)
	for i := range e {
		if e[i].Mode == frontend.ReadWrite {
			e[i].Handler = h.orderly(e[i].Handler)
		}
		if e[i].Path == proposals+":create" {
			e[i].NeedsRoot = true // the proposal's id is derived from it
		}
	}
	for i := range e {
		e[i].Handler = h.told(e[i].Handler)
	}
	return e
}

func write(path string, policy frontend.Policy, handler handlerFunc) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodPost, Path: path, Auth: []frontend.Policy{policy},
		Mode: frontend.ReadWrite, Hidden: true,
		Handler: versioned(allVersions, handler),
	}
}

func read(path string, handler handlerFunc) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: path, Mode: frontend.ReadOnly, Hidden: true,
		Handler: versioned(allVersions, handler),
	}
}

func readNew(path string, handler handlerFunc) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: path, Mode: frontend.ReadOnly, Hidden: true,
		Handler: versioned(newVersions, handler),
	}
}

func command(path string, handler handlerFunc) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: path, Mode: frontend.NoTx, Hidden: true,
		Handler: versioned(allVersions, handler),
	}
}
