package frontend

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"time"
)

// InterfaceRules are the parts of an interface's configuration that act on requests.
type InterfaceRules struct {
	// Accepted are the regular expressions of accepted_endpoints; nil when the key is absent
	// (everything is accepted).
	Accepted []string
	// Unsecured interfaces accept nothing unless Accepted says so.
	Unsecured bool
	ToPrimary *Redirection
	ToBackup  *Redirection
	// Features are the operator features that the interface allows. When the key is absent they are
	// nil. Endpoints older than features are then open, and newer ones are not there, as in
	// 7.0.0-dev5.
	Features []string
	// ForwardingTimeout is forwarding_timeout_ms; 0 takes CCF's default.
	ForwardingTimeout time.Duration
}

// Redirection is one entry of an interface's redirections.
type Redirection struct {
	Static    string // StaticAddress target; "" for NodeByRole
	Interface string // NodeByRole: interface of the target; "" for the one the request came in on
	Role      string // NodeByRole: "primary" or "backup"; "" for the entry's own
}

// compiledRules are the compiled rules of one interface.
type compiledRules struct {
	InterfaceRules
	name        string
	accepted    []*regexp.Regexp
	acceptsAll  bool
	acceptCache sync.Map // template path → bool
}

func compileRules(name string, in *InterfaceRules) (*compiledRules, error) {
	r := &compiledRules{InterfaceRules: *in, name: name, acceptsAll: in.Accepted == nil &&
		!in.Unsecured}
	for _, text := range in.Accepted {
		re, err := regexp.Compile("^(?:" + text + ")$")
		if err != nil {
			return nil, fmt.Errorf("interface %q: accepted_endpoints: %w", name, err)
		}
		r.accepted = append(r.accepted, re)
	}
	return r, nil
}

// acceptsEndpoint reports whether an endpoint may be called on the interface. The expressions are
// matched with its template path, prefix included.
func (r *compiledRules) acceptsEndpoint(full string) bool {
	if r.acceptsAll {
		return true
	}
	if v, ok := r.acceptCache.Load(full); ok {
		return v.(bool)
	}
	ok := slices.ContainsFunc(r.accepted, func(re *regexp.Regexp) bool {
		return re.MatchString(full)
	})
	r.acceptCache.Store(full, ok)
	return ok
}

// HasFeature reports whether the interface names an operator feature among those it allows.
func (c *Context) HasFeature(name string) bool {
	r := c.Frontend.rules[c.Session.Interface.Name]
	return r != nil && slices.Contains(r.Features, name)
}

// rejectByInterfaceRules applies the interface's rules; it reports whether the request is answered.
func (c *Context) rejectByInterfaceRules(r *compiledRules) bool {
	// the node that forwards has checked this
	if f := c.Endpoint.Feature; f != "" && !c.forwarded && !c.HasFeature(f) {
		switch unnamed := r != nil && r.Features == nil; {
		case unnamed && c.Endpoint.Ungated: // as before there were features
		case unnamed:
			c.respondWithError(c.handleUnmatched(nil))
			return true
		default:
			c.Resp.Status = http.StatusNotFound
			return true
		}
	}
	if r == nil || c.Ledger() == nil { // a node that has not joined yet does not enforce them
		return false
	}
	if !r.acceptsEndpoint(c.Endpoint.fullPath) {
		c.Resp.Status = http.StatusServiceUnavailable
		return true
	}
	return false
}

// redirectOrForward redirects or forwards (docs/spec/http.md, Several nodes). It reports whether
// the request is answered.
func (c *Context) redirectOrForward(r *compiledRules) (bool, error) {
	l := c.Ledger()
	if l == nil {
		return false, nil
	}
	primary := l.CanReplicate()
	if c.forwarded { // the receiving node has applied its interface's rules
		if !primary {
			return true, errAlreadyForwarded()
		}
		return false, nil
	}
	if r == nil || r.ToPrimary == nil && r.ToBackup == nil {
		return c.forwardIfNeeded(r, primary)
	}
	redirect := c.Endpoint.effectiveRedirect()
	if c.needsPrimaryForProof() || c.recordsRun() {
		redirect = RedirectToPrimary
	}
	switch redirect {
	case RedirectToPrimary:
		if primary {
			return false, nil
		}
		return c.redirectTo(r, r.ToPrimary, "primary", CodePrimaryNotFound)
	case RedirectToBackup:
		if !primary {
			return false, nil
		}
		return c.redirectTo(r, r.ToBackup, "backup", CodeBackupNotFound)
	}
	return false, nil
}

func (c *Context) redirectTo(r *compiledRules, to *Redirection, role, code string) (bool, error) {
	if to == nil {
		to = &Redirection{}
	}
	address, ok := to.Static, to.Static != ""
	if !ok && c.Frontend.cfg.Topology != nil {
		name := to.Interface
		if name == "" {
			name = r.name
		}
		find := c.Frontend.cfg.Topology.Primary
		if to.Role == "backup" || to.Role == "" && role == "backup" {
			find = c.Frontend.cfg.Topology.Backup
		}
		address, ok = find(name)
	}
	if !ok {
		return true, Errorf(http.StatusServiceUnavailable, code,
			"Request should be redirected to %s, but receiving node does not know current %s address", role, role)
	}
	c.Resp.Status = http.StatusTemporaryRedirect
	c.Resp.Set("location", "https://"+address+c.Req.Target)
	return true, nil
}
