package app

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"concordat/ledger/base/jsondoc"
	"concordat/node/serve/http/frontend"
)

// Policy is one way to authenticate.
type Policy struct {
	name         string
	all          []Policy
	authenticate func(*Ctx) (*Caller, error)
}

func (p Policy) takesTokens() bool {
	return p.authenticate == nil && p.name == JWT.name ||
		slices.ContainsFunc(p.all, Policy.takesTokens)
}

// Policies of the node. Trust rests on the exact certificate, or the issuer's keys, that members
// registered.
var (
	NoAuth     = Policy{name: "no_auth"}     // everybody, without authentication
	UserCert   = Policy{name: "user_cert"}   // a user, by TLS certificate
	MemberCert = Policy{name: "member_cert"} // a member, by TLS certificate
	// everybody with a currently valid TLS certificate
	AnyCert = Policy{name: "any_cert"}
	// the holder of a token from an issuer that members trust
	JWT           = Policy{name: "jwt"}
	UserCOSESign1 = Policy{name: "user_cose_sign1"} // a user who signed the body
	// a client whose TLS certificate chains to the authority of an organisation
	OrgCert = Policy{name: "org_cert"}
)

// AllOf admits callers that satisfy every one of the policies.
func AllOf(policies ...Policy) Policy { return Policy{all: policies} }

// Custom is the application's own policy. decide returns the caller, or Deny. The name appears in
// the details of a 401.
func Custom(name string, decide func(*Ctx) (*Caller, error)) Policy {
	return Policy{name: name, authenticate: decide}
}

// Deny returns a refusal of a custom policy. The next policy of the endpoint is then tried. If none
// admits the caller, the 401 has the reason.
func Deny(format string, args ...any) error { return frontend.Deny(format, args...) }

// Caller is the caller, as a policy found it. The policy decides which fields are set.
type Caller struct {
	Policy string // the policy that admitted the caller
	ID     string // of a user or member: the SHA-256 of the certificate, in hexadecimal
	// what members stored about a user or member, nil for nothing; members of objects in order of
	// name
	Data    json.RawMessage
	CertPEM string
	JWT     *Token
	Content []byte // the signed content of user_cose_sign1
	// Names and Each are set by AllOf: the policies in order of name, and the caller that each
	// found.
	Names []string
	Each  map[string]*Caller
	// Extra is for data from a custom policy to its handlers.
	Extra any
	// Account names the caller in rows and events: unlike ID, it outlasts a renewed certificate or
	// token. It is "" for an anonymous caller. If a custom policy sets only ID, it
	// is "custom:POLICY:ID".
	Account string
	// Organisation and Subject are set by OrgCert, also within AllOf: the name that members voted
	// for, and the certificate's subject, as "CN=pay1,O=North". The organisation chooses the
	// subject freely, so compare it only together with Organisation.
	Organisation, Subject string
}

// Token is the content of a bearer token. Issuer is the one that members trust.
type Token struct {
	Issuer          string
	Header, Payload json.RawMessage
}

func identityToCaller(id *frontend.Identity) *Caller {
	if id == nil {
		return nil
	}
	if c, ok := id.Extra.(*Caller); ok {
		return c
	}
	c := &Caller{
		Policy: id.Policy, ID: id.ID, Data: canonicalJSON(id.Data), CertPEM: id.CertPEM,
		Names: id.Names, Account: id.Account,
	}
	if id.JWT != nil {
		c.JWT = &Token{id.JWT.KeyIssuer, id.JWT.Header, id.JWT.Payload}
	}
	if id.Org != nil {
		c.Organisation, c.Subject = id.Org.Organisation, id.Org.Subject
	}
	if id.Signed != nil {
		c.Content = id.Signed.Content
	}
	for _, name := range id.Names {
		if c.Each == nil {
			c.Each = map[string]*Caller{}
		}
		c.Each[name] = identityToCaller(id.Each[name])
	}
	return c
}

// canonicalJSON returns JSON of the tables with sorted members, the form that a node gives to
// handlers and scripts (docs/spec/javascript.md, The request).
func canonicalJSON(data []byte) []byte {
	if canonical, err := jsondoc.Canonical(data); len(data) > 0 && err == nil {
		return canonical
	}
	return data
}

// toFrontend turns a policy into the node's form.
func (p Policy) toFrontend(e *endpoint) (frontend.Policy, error) {
	switch {
	case p.authenticate != nil && p.name != "":
		return customPolicy{p, e}, nil
	case len(p.all) > 0:
		var parts []frontend.Policy
		for _, part := range p.all {
			f, err := part.toFrontend(e)
			if err != nil {
				return nil, err
			}
			parts = append(parts, f)
		}
		return e.host.AllOf(parts)
	}
	f, ok := e.host.Policies[p.name]
	if !ok {
		return nil, fmt.Errorf("the node has no policy %q: use one of package app, like app.UserCert", p.name)
	}
	return f, nil
}

// customPolicy is a policy of the application.
type customPolicy struct {
	Policy
	endpoint *endpoint
}

// Name implements frontend.Policy.
func (p customPolicy) Name() string { return p.name }

// Authenticate implements frontend.Policy.
func (p customPolicy) Authenticate(fc *frontend.Context) (*frontend.Identity, error) {
	c := &Ctx{fc: fc, host: p.endpoint.host, endpoint: p.endpoint}
	defer c.releasePastTxs()
	caller, err := p.authenticate(c)
	if err != nil {
		return nil, err
	}
	if caller == nil {
		caller = &Caller{}
	}
	caller.Policy = p.name
	if caller.Account == "" && caller.ID != "" {
		named := *caller // the policy may use its value again
		named.Account = "custom:" + url.QueryEscape(p.name) + ":" + caller.ID
		caller = &named
	}
	return &frontend.Identity{
		Policy: p.name, ID: caller.ID, Account: caller.Account, Extra: caller,
	}, nil
}

// Challenge implements frontend.Policy.
func (customPolicy) Challenge() string { return "" }

// Security implements frontend.Policy: OpenAPI has no scheme for an application's own checks.
func (customPolicy) Security() *frontend.SecurityScheme { return nil }
