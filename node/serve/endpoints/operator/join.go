package operator

import (
	"errors"
	"net/http"
	"slices"

	"concordat/ledger/base/jsondoc"
	"concordat/node/cluster/membership"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// joinableStates are the states in which a node knows enough of the service to let others join.
var joinableStates = []State{PartOfNetwork, PartOfPublicNetwork, ReadingPrivateLedger}

// joinRefusals maps the reasons why a node may not join to CCF's responses. Joiners give up on any
// 4xx and try again on a 5xx.
var joinRefusals = map[membership.Reason]struct {
	status int
	code   string
}{
	membership.NotPrimary:    {http.StatusPermanentRedirect, frontend.CodeNodeCannotHandleRequest},
	membership.NoService:     {http.StatusInternalServerError, frontend.CodeInternalError},
	membership.StartupOld:    {http.StatusBadRequest, frontend.CodeStartupSeqnoIsOld},
	membership.AlreadyExists: {http.StatusBadRequest, frontend.CodeNodeAlreadyExists},
	membership.NotYet:        {http.StatusServiceUnavailable, frontend.CodeNodeAlreadyExists},
	membership.BadQuote:      {http.StatusUnauthorized, frontend.CodeInvalidQuote},
	membership.LowFirmware:   {http.StatusInternalServerError, frontend.CodeInvalidQuote},
	membership.BadCSR:        {http.StatusBadRequest, frontend.CodeCSRPublicKeyInvalid},
	membership.BadState:      {http.StatusBadRequest, frontend.CodeInvalidNodeState},
	membership.BadKey:        {http.StatusBadRequest, frontend.CodeInvalidInput},
	membership.BadWarrant:    {http.StatusBadRequest, frontend.CodeInvalidInput},
}

// handleJoin answers a node that asks to join. Its response must never be logged: for a trusted
// node it has the service's private key.
func (h *handlers) handleJoin(c *frontend.Context) error {
	req, err := membership.ParseRequest(c.Req.Body)
	if err != nil {
		return malformedJoinError(c, err)
	}
	cert, err := c.Session.PeerCertificate()
	switch {
	case err != nil:
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
			"%s", "The client certificate cannot be read.")
	case cert == nil:
		// CCF's text for a missing client certificate
		return internalError("OpenSSL error: missing object")
	}
	service := h.Node.Service()
	if !slices.Contains(joinableStates, h.Node.State()) || service == nil || c.Tx() == nil {
		return internalError("Target node should be part of network to accept new nodes.")
	}
	response, err := h.Joins.Join(c.Tx(), service, req,
		membership.Caller{Cert: cert, Primary: canReplicate(c)})
	if err != nil {
		return h.joinRefusalError(c, err)
	}
	if response.Network != nil && c.Tx().Wrote() {
		c.AfterCommit() // otherwise a node that is in no table could have the service's key
	}
	body, err := response.EncodeFor(req, cert)
	if err != nil {
		return h.joinRefusalError(c, err)
	}
	return c.JSON(jsondoc.Opaque(body))
}

// malformedJoinError returns the response to a malformed request.
func malformedJoinError(c *frontend.Context, err error) error {
	if _, ok := errors.AsType[*membership.FormError](err); ok {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput, "%s", err.Error())
	}
	if err := c.Decode(new(any)); err != nil {
		return err
	}
	return frontend.InvalidInput(c.Req.Body, err)
}

func (h *handlers) joinRefusalError(c *frontend.Context, err error) error {
	var r *membership.Refusal
	if !errors.As(err, &r) {
		return err
	}
	how := joinRefusals[r.Reason]
	e := frontend.Errorf(how.status, how.code, "%s", r.Text)
	if r.Reason == membership.NotPrimary {
		address, err := h.primaryAddress(c)
		if err != nil {
			return err
		}
		e.Header = append(e.Header, server.Field{
			Name: "location", Value: "https://" + address + "/node/join",
		})
	}
	return e
}

// setRetiredCommitted completes the retirements whose removal is committed. A primary does that
// itself (membership.Retirer); the endpoint is for nodes of CCF, which call it.
func (h *handlers) setRetiredCommitted(c *frontend.Context) error {
	if _, err := membership.CompleteRetirements(c.Tx(), committedSeqno(c), h.Node.Group()); err !=
		nil {
		return err
	}
	return c.JSON(nil)
}
