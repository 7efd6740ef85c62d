package gov

import (
	"errors"

	"concordat/governance/auth"
	"concordat/node/serve/http/frontend"
)

// challenge is the www-authenticate header of a refused request.
const challenge = `COSE-SIGN1 realm="Signed request access"`

// memberPolicy is the policy of endpoints that only accept requests signed by members.
type memberPolicy struct {
	auth.Policy
	// allowsFollower: the follower of the member in the path may sign with its own key.
	allowsFollower bool
}

func signedByActiveMember(messageType string) frontend.Policy {
	return memberPolicy{Policy: auth.Policy{Type: messageType, Active: true}}
}

func signedByAnyMember(messageType string) frontend.Policy {
	return memberPolicy{Policy: auth.Policy{Type: messageType}}
}

func signedByMemberOrFollower(p auth.Policy) frontend.Policy {
	return memberPolicy{Policy: p, allowsFollower: true}
}

// Challenge implements frontend.Policy.
func (memberPolicy) Challenge() string { return challenge }

// Security implements frontend.Policy.
func (p memberPolicy) Security() *frontend.SecurityScheme {
	return &frontend.SecurityScheme{Name: p.Name(), Scheme: map[string]any{
		"description": "Request payload must be a COSE Sign1 document, with expected protected headers. Signer must be a member identity registered with this service.",
		"scheme":      "cose_sign1",
		"type":        "http",
	}}
}

// Authenticate implements frontend.Policy.
func (p memberPolicy) Authenticate(c *frontend.Context) (*frontend.Identity, error) {
	var contentType *string
	if v, ok := c.Req.Lookup("content-type"); ok {
		contentType = &v
	}
	if p.allowsFollower {
		p.FollowerOf = c.Param("memberId")
	}
	req, err := auth.Authenticate(c.Tx(), contentType, c.Req.Body, p.Policy)
	if refused, ok := errors.AsType[*auth.Refused](err); ok {
		return nil, &frontend.Denied{Reason: refused.Reason}
	}
	if err != nil {
		return nil, err
	}
	return &frontend.Identity{
		Policy:  p.Name(),
		ID:      req.MemberID,
		CertPEM: req.CertPEM,
		Signed:  &frontend.Signed{Content: req.Payload, Envelope: req.Envelope, Message: req},
	}, nil
}

// signedRequest returns the authenticated request of an endpoint with such a policy.
func signedRequest(c *frontend.Context) *auth.Request {
	return c.Caller.Signed.Message.(*auth.Request)
}
