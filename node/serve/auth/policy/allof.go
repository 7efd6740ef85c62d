package policy

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/node/serve/http/frontend"
)

// AllOf returns the conjunction of policies. They are tried in the order of their names, whatever
// the given order. The same policy twice is an error, with CCF's text.
func AllOf(parts []frontend.Policy) (frontend.Policy, error) {
	sorted := slices.Clone(parts)
	slices.SortStableFunc(sorted, func(a, b frontend.Policy) int {
		return strings.Compare(a.Name(), b.Name())
	})
	p := &allOf{parts: sorted}
	for i, part := range sorted {
		if i > 0 && sorted[i-1].Name() == part.Name() {
			return nil, fmt.Errorf("AND authentication policy contains duplicate policies identified by %s (policy = )", part.Name())
		}
		p.names = append(p.names, part.Name())
	}
	if len(p.names) == 0 {
		return nil, errors.New("a conjunction of no policies")
	}
	p.name = strings.Join(p.names, "+")
	return p, nil
}

type allOf struct {
	name  string
	names []string
	parts []frontend.Policy
}

// Name implements frontend.Policy.
func (p *allOf) Name() string { return p.name }

// Authenticate implements frontend.Policy. A refusal names the policy that refused, and carries its
// challenge.
func (p *allOf) Authenticate(c *frontend.Context) (*frontend.Identity, error) {
	id := &frontend.Identity{Policy: p.name, Names: p.names, Each: map[string]*frontend.Identity{}}
	for _, part := range p.parts {
		found, err := part.Authenticate(c)
		var d *frontend.Denied
		switch {
		case errors.As(err, &d):
			return nil, &frontend.Denied{
				Reason: part.Name() + ":" + d.Reason, Challenge: part.Challenge(),
			}
		case err != nil:
			return nil, err
		}
		id.Each[part.Name()] = found
	}
	id.Account = jointAccount(id)
	if part := id.Each[nameOrgCert]; part != nil {
		id.Org = part.Org
	}
	return id, nil
}

// jointAccount returns the account of a conjunction. Several accounts make one of their own: the
// bearers of tokens behind a gateway must not share the account of its certificate.
func jointAccount(id *frontend.Identity) string {
	var accounts []string
	unregistered := ""
	for _, name := range id.Names {
		switch account := id.Each[name].Account; {
		case name == nameNoAuth:
		case name == nameAnyCert:
			unregistered = account
		case account == "":
			return ""
		case !slices.Contains(accounts, account):
			accounts = append(accounts, account)
		}
	}
	switch len(accounts) {
	case 0:
		return unregistered
	case 1:
		return accounts[0]
	}
	var netstrings []byte
	for _, account := range accounts {
		netstrings = fmt.Appendf(netstrings, "%d:%s,", len(account), account)
	}
	return fmt.Sprintf("all:%x", sha256.Sum256(netstrings))
}

// Challenge implements frontend.Policy. It is empty, since each refusal brings its own.
func (p *allOf) Challenge() string { return "" }

// Security implements frontend.Policy: CCF documents none for a conjunction.
func (p *allOf) Security() *frontend.SecurityScheme { return nil }
