package operator

import (
	"errors"
	"net/http"
	"slices"

	"concordat/ledger/base/jsondoc"
	"concordat/node/cluster/membership"
	"concordat/node/http/frontend"
	"concordat/node/http/server"
)

// joinable are the states in which a node knows enough of the service to let others join.
var joinable = []State{PartOfNetwork, PartOfPublicNetwork, ReadingPrivateLedger}

// refusals maps the reasons why a node may not join to CCF's answers. Joiners give up on any 4xx
// and try again on a 5xx.
var refusals = map[membership.Reason]struct {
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

// join answers a node that asks to join. Its answer must never be logged: for a trusted node it has
// the service's private key.
func (h *handlers) join(c *frontend.Context) error {
	req, err := membership.ParseRequest(c.Req.Body)
	if err != nil {
		return badRequest(c, err)
	}
	cert, err := c.Session.PeerCertificate()
	switch {
	case err != nil:
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
			"%s", "The client certificate cannot be read.")
	case cert == nil:
		// CCF's text for a missing client certificate
		return internal("OpenSSL error: missing object")
	}
	service := h.Node.Service()
	if !slices.Contains(joinable, h.Node.State()) || service == nil || c.Tx() == nil {
		return internal("Target node should be part of network to accept new nodes.")
	}
	answer, err := h.Joins.Join(c.Tx(), service, req,
		membership.Caller{Cert: cert, Primary: leads(c)})
	if err != nil {
		return h.refused(c, err)
	}
	if answer.Network != nil && c.Tx().Wrote() {
		c.AfterCommit() // otherwise a node that is in no table could have the service's key
	}
	body, err := answer.EncodeFor(req, cert)
	if err != nil {
		return h.refused(c, err)
	}
	return c.JSON(jsondoc.Opaque(body))
}

// badRequest returns the answer to a malformed request.
func badRequest(c *frontend.Context, err error) error {
	if _, ok := errors.AsType[*membership.FormError](err); ok {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput, "%s", err.Error())
	}
	if err := c.Decode(new(any)); err != nil {
		return err
	}
	return frontend.InvalidInput(c.Req.Body, err)
}

func (h *handlers) refused(c *frontend.Context, err error) error {
	var r *membership.Refusal
	if !errors.As(err, &r) {
		return err
	}
	how := refusals[r.Reason]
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
	if _, err := membership.CompleteRetirements(c.Tx(), committed(c), h.Node.Group()); err != nil {
		return err
	}
	return c.JSON(nil)
}
