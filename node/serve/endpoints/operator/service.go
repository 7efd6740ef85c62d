package operator

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/node/cluster/cosigning"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/http/frontend"
)

func (h *handlers) serviceEndpoints() []frontend.Endpoint {
	return []frontend.Endpoint{
		getEndpoint("/service/previous_identity", frontend.ForwardSometimes, frontend.ReadOnly,
			h.getPreviousIdentity),
		getEndpoint("/service/configuration", frontend.ForwardNever, frontend.ReadOnly,
			h.getConfiguration),
		getEndpoint("/service/anchors", frontend.ForwardSometimes, frontend.ReadOnly, h.getAnchors),
		getEndpoint("/service/edge", frontend.ForwardNever, frontend.NoTx, h.getEdge),
	}
}

// getEdge shows the edge of the Merkle tree at a committed transaction. Members ask a service that
// is being recovered, to see which ledger it continues. It is beyond CCF.
func (h *handlers) getEdge(c *frontend.Context) error {
	text, _ := c.Query.Lookup("seqno")
	seqno, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return invalidQuery(http.StatusBadRequest, "The query parameter 'seqno' must be a number.")
	}
	if l := c.Ledger(); l == nil || seqno > l.Committed().Seqno {
		return notFound(fmt.Sprintf("Transaction %d is not committed on this node.", seqno))
	}
	edge, err := h.Historical.Edge(c.Ctx, seqno)
	if unavailable, ok := errors.AsType[*frontend.Error](err); ok {
		return unavailable
	}
	if err != nil {
		return notFound(fmt.Sprintf("This node lacks the ledger file with transaction %d.", seqno))
	}
	return c.JSON(edge)
}

// getAnchors shows the keys that verify co-signatures. It is beyond CCF.
func (h *handlers) getAnchors(c *frontend.Context) error {
	if c.Tx() == nil {
		return notFound("This node has no ledger yet: ask again later, or another node.")
	}
	anchors, err := cosigning.Anchors(c.Tx())
	if err != nil || anchors == nil {
		return orNotFound(err,
			"This service has no co-signatures: its nodes set ledger_signatures.majority or ledger_signatures.mldsa for them.")
	}
	return c.JSON(anchors)
}

func (h *handlers) getPreviousIdentity(c *frontend.Context) error {
	pem, ok, err := readCell(c, tables.PreviousIdentity)
	if err != nil || !ok {
		return orNotFound(err, "This service is not a recovery of a previous service.")
	}
	view := previousView{Cert: pem}
	if err := view.addRecovery(c.Tx(), h.Now()); err != nil {
		return err
	}
	return c.JSON(view)
}

// getConfiguration shows the stored row; a service without one answers 204.
func (h *handlers) getConfiguration(c *frontend.Context) error {
	row, ok, err := readCell(c, tables.Cell[jsondoc.Opaque]{Name: tables.ServiceConfigTable})
	if err != nil {
		return err
	}
	if !ok {
		return c.JSON(nil)
	}
	return c.JSON(row)
}

// internalEndpoints returns the endpoints that nodes call, never clients.
func (h *handlers) internalEndpoints() []frontend.Endpoint {
	return []frontend.Endpoint{
		{Verb: http.MethodPost, Path: "/create", Hidden: true, Handler: h.rejectCreate},
		{Verb: http.MethodPost, Path: "/join", Hidden: true, Forwarding: frontend.ForwardNever, Redirect: frontend.RedirectNone, Handler: h.handleJoin},
		{
			Verb: http.MethodPost, Path: "/network/nodes/set_retired_committed", Hidden: true,
			Auth: []frontend.Policy{h.NodeCert}, Handler: h.setRetiredCommitted,
		},
		{Verb: http.MethodPost, Path: "/jwt_keys/refresh", Hidden: true, Auth: []frontend.Policy{h.NodeCert}, Handler: h.refreshJWTKeys},
	}
}

// refreshJWTKeys refreshes the keys once. A primary does that itself (jwks.Refresher); the endpoint
// is for CCF's primaries, which call it. Every failure is the service's own, hence a 500.
func (h *handlers) refreshJWTKeys(c *frontend.Context) error {
	primary, known := h.Node.PrimaryID()
	switch {
	case c.Ledger() == nil || !known:
		return internalError("JWT keys cannot be refreshed: no primary is known.")
	case c.Caller.ID != primary:
		return internalError(
			"JWT keys cannot be refreshed: the request does not come from the primary.")
	}
	var body struct {
		Issuer *string        `json:"issuer"`
		JWKS   jsondoc.Opaque `json:"jwks"`
	}
	err := jsondoc.Unmarshal(c.Req.Body, &body)
	if err == nil && (body.Issuer == nil || body.JWKS == nil) {
		err = errors.New(`it must have "issuer" and "jwks"`)
	}
	if err != nil {
		return internalError("JWT keys cannot be refreshed: the body cannot be read: " +
			err.Error())
	}
	if err := jwks.Import(c.Tx(), *body.Issuer, body.JWKS); err != nil {
		return internalError("JWT keys cannot be refreshed: " + err.Error())
	}
	return c.JSON(true)
}

// rejectCreate refuses: a node writes its genesis transaction itself, before it serves.
func (h *handlers) rejectCreate(c *frontend.Context) error {
	var body any
	if err := c.Decode(&body); err != nil {
		return err
	}
	return frontend.Errorf(http.StatusForbidden, frontend.CodeInternalError,
		"Node is not in initial state.")
}
