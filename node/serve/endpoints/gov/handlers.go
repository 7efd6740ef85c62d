// Package gov is the HTTP interface of governance, over package governance. It has every endpoint
// below /gov of CCF 7, in both api versions.
//
// Responses are compact JSON with sorted keys. The accept header is ignored.
package gov

import (
	"net/http"

	"concordat/governance"
	"concordat/governance/preview"
	"concordat/ledger/cose"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/host/budget"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/http/frontend"
)

// Handlers answers governance requests.
type Handlers struct {
	engine *governance.Engine
	// recovering reports whether this node already recovers the private ledger.
	recovering func() bool
	// refreshStatus returns the status of refreshing an issuer's keys on this node.
	refreshStatus func(issuer string) (jwks.Status, bool)
	// previews has the running previews; observeNodes returns this node's knowledge of other nodes,
	// nil for none.
	previews       previewCache
	observeNodes   func() preview.Nodes
	signedRoots    SignedRoots
	approvalStatus ApprovalStatus
	readiness      *readiness.Monitor
	storedLedger   StoredLedger
	memberLimiter  memberLimiter
	budget         *budget.Budget // nil for none
	writeLock      FairLock
	errorLog       errorLogLimiter
	// overviewSlot has a slot for the one overview that is computed at a time.
	overviewSlot chan struct{}
}

// New returns the handlers over an engine. recovering reports whether this node is already reading
// the private ledger of a recovered service; nil means never.
func New(engine *governance.Engine, recovering func() bool) *Handlers {
	if recovering == nil {
		recovering = func() bool { return false }
	}
	return &Handlers{engine: engine, recovering: recovering, overviewSlot: make(chan struct{}, 1),
		refreshStatus: func(string) (jwks.Status, bool) {
			return jwks.Status{}, false
		}}
}

// SetRefreshStatus adds the status of the automatic refresh of keys on this node to GET
// /gov/service/jwk. Call it before Endpoints.
func (h *Handlers) SetRefreshStatus(status func(issuer string) (jwks.Status, bool)) {
	h.refreshStatus = status
}

// Endpoints returns those of the actor "gov", without the endpoints that every actor has. Document
// serves GET /gov/api.
func (h *Handlers) Endpoints() []frontend.Endpoint {
	proposals, digests, recovery := "/members/proposals",
		"/members/state-digests/{memberId}", "/recovery"
	e := []frontend.Endpoint{
		writeEndpoint(proposals+":create", signedByActiveMember(cose.TypeProposal),
			h.createProposal),
		writeEndpoint(proposals+"/{proposalId}:withdraw", signedByActiveMember(cose.TypeWithdrawal),
			h.withdrawProposal),
		writeEndpoint(proposals+"/{proposalId}/ballots/{memberId}:submit",
			signedByActiveMember(cose.TypeBallot), h.submitBallot),
		writeEndpoint(digests+":update", signedByAnyMember(cose.TypeStateDigest),
			updateStateDigest),
		writeEndpoint(digests+":ack", signedByAnyMember(cose.TypeAck), h.ackStateDigest),
		writeEndpoint(recovery+"/members/{memberId}:recover",
			signedByActiveMember(cose.TypeRecoveryShare), h.submitShare),
		writeEndpoint("/members/roots/{memberId}:record", signedByActiveMember(cose.TypeRoot),
			h.recordRoot),

		readEndpoint(proposals, listProposals),
		readEndpoint(proposals+"/{proposalId}", getProposal),
		readEndpoint(proposals+"/{proposalId}/actions", getActions),
		readEndpoint(proposals+"/{proposalId}/ballots/{memberId}", getBallot),
		readEndpoint(digests, getStateDigest),
		readEndpoint(recovery+"/encrypted-shares/{memberId}", getEncryptedShare),

		readEndpoint("/service/constitution", getConstitution),
		readEndpoint("/service/info", getServiceInfo),
		readEndpoint("/service/overview", h.getOverview),
		readEndpoint("/service/rules", getRules),
		readEndpoint("/service/former-members", listFormerMembers),
		readEndpoint("/service/members", listMembers),
		readEndpoint("/service/members/{memberId}", getMember),
		readEndpoint("/service/users", listUsers),
		readEndpoint("/service/users/{userId}", getUser),
		readEndpoint("/service/nodes", listNodes),
		readEndpoint("/service/nodes/{nodeId}", getNode),
		readEndpoint("/service/join-policy", getJoinPolicy),
		readEndpoint("/service/jwk", h.getJWK),
		readEndpointSince2024("/service/javascript-app", getApp),
		readEndpointSince2024("/service/javascript-modules", listModules),
		readEndpointSince2024("/service/javascript-modules/{moduleName}", getModule),
		noTxEndpoint("/service/transactions/{transactionId}", getTransaction),
		noTxEndpoint("/service/transactions/commit", getCommit),
	}
	e = append(e, h.previewEndpoints()...)
	e = append(e, h.approvalEndpoints()...)
	e = append(e, h.readinessEndpoints()...)
	e = append(e, followerKeyEndpoints()...)
	e = append(e, keyringReportEndpoint())
	for i := range e {
		if e[i].Mode == frontend.ReadWrite {
			e[i].Handler = h.withWriteLock(e[i].Handler)
		}
		if e[i].Path == proposals+":create" {
			e[i].NeedsRoot = true // the proposal's id is derived from it
		}
	}
	e = append(e, h.authorityEndpoints()...)
	for i := range e {
		e[i].Handler = h.withErrorLog(e[i].Handler)
	}
	return e
}

func writeEndpoint(path string, policy frontend.Policy, handler handlerFunc) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodPost, Path: path, Auth: []frontend.Policy{policy},
		Mode: frontend.ReadWrite, Hidden: true,
		Handler: requireVersion(allVersions, handler),
	}
}

func readEndpoint(path string, handler handlerFunc) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: path, Mode: frontend.ReadOnly, Hidden: true,
		Handler: requireVersion(allVersions, handler),
	}
}

func readEndpointSince2024(path string, handler handlerFunc) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: path, Mode: frontend.ReadOnly, Hidden: true,
		Handler: requireVersion(newVersions, handler),
	}
}

func noTxEndpoint(path string, handler handlerFunc) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: path, Mode: frontend.NoTx, Hidden: true,
		Handler: requireVersion(allVersions, handler),
	}
}
