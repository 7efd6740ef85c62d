package proof

import (
	"slices"

	"concordat/ledger/answer"
	"concordat/ledger/cose"
)

// The parts of a request that its caller may have signed.
const (
	PartMethod = "method"
	PartTarget = "target"
	PartBody   = "body"
)

// SignedRequest returns the request of a proof with these claims if the node verified the caller's
// signature of it, and otherwise nil.
func (p *Proof) SignedRequest(c *answer.Claims) *cose.Request {
	signs := func(c answer.Credential) bool { return c.Policy == "user_cose_sign1" }
	if !slices.ContainsFunc(c.Caller, signs) {
		return nil
	}
	message, err := cose.ParseUser(p.Request)
	if err != nil {
		return nil
	}
	return message
}

// Unsigned lists the parts of the request that no signature of the caller covers. For those the
// proof shows only what reached the node. Nodes before 0.5.0 also ran a message that was signed for
// another method or target.
func (p *Proof) Unsigned(c *answer.Claims) []string {
	if c.Event != nil {
		return nil
	}
	message := p.SignedRequest(c)
	if message == nil {
		return []string{PartMethod, PartTarget, PartBody}
	}
	parts := []string{}
	if message.Method != c.Method {
		parts = append(parts, PartMethod)
	}
	if message.Target != c.Target {
		parts = append(parts, PartTarget)
	}
	return parts
}
