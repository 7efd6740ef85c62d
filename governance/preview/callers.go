package preview

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
)

// access is the part of an endpoint's row that says who may call what.
type access struct {
	Module   string            `json:"js_module"`
	Function string            `json:"js_function"`
	Policies []json.RawMessage `json:"authn_policies"`
}

// accessOf reads a row as the node that serves it does, so that no spelling can mean one thing here
// and another there. It returns nil if the row is absent or cannot be read.
func accessOf(row []byte, _ bool) *access {
	a := new(access)
	if json.Unmarshal(row, a) != nil {
		return nil
	}
	return a
}

// credentials is a set of the policies that ask for something which members grant.
type credentials uint8

// credentialsOf has all policies. Anybody can make a certificate, so any_cert asks for nothing.
var credentialsOf = map[string]credentials{
	"no_auth": 0, "any_cert": 0, "member_cert": 1, "user_cert": 2, "user_cose_sign1": 2, "jwt": 4,
}

// unknownPolicy stands for every other name.
const unknownPolicy credentials = 8

// admitted returns the sets of credentials that are each enough for a call.
func (a *access) admitted() map[credentials]bool {
	if a == nil {
		return nil
	}
	sets := map[credentials]bool{}
	if len(a.Policies) == 0 {
		sets[0] = true
	}
	for _, policy := range a.Policies {
		var name string
		var all struct {
			Names []string `json:"all_of"`
		}
		if json.Unmarshal(policy, &name) == nil || json.Unmarshal(policy, &all) != nil ||
			len(all.Names) == 0 {
			all.Names = []string{name}
		}
		var set credentials
		for _, name := range all.Names {
			needs, known := credentialsOf[name]
			if set |= needs; !known {
				set |= unknownPolicy
			}
		}
		sets[set] = true
	}
	return sets
}

// widens reports whether now admits a caller whom old does not.
func widens(old, now map[credentials]bool) bool {
	for has := range now {
		if !slices.ContainsFunc(sortedKeys(old), func(needs credentials) bool {
			return needs&^has == 0
		}) {
			return true
		}
	}
	return false
}

// pathParameter matches a parameter in the key of an endpoint. Callers do not see its name.
var pathParameter = regexp.MustCompile(`\{[^{}]*\}`)

func routeOf(key string) string { return pathParameter.ReplaceAllString(key, "{}") }

// removedEndpoints returns the endpoints that only the first state has, by route.
func (c *comparison) removedEndpoints() map[string]*access {
	removed := map[string]*access{}
	for _, key := range sortedKeys(c.changes[tables.EndpointsTable]) {
		if _, stays := c.after(tables.EndpointsTable, key); !stays {
			removed[routeOf(key)] = accessOf(c.before(tables.EndpointsTable, key))
		}
	}
	return removed
}

// checkEndpoints warns of endpoints that more callers could reach. Endpoints that were protected
// come first, so that many new ones cannot hide them. All new ones share one warning, which keeps a
// first deployment short.
func (c *comparison) checkEndpoints() {
	var opened, added, widened []string
	removed := c.removedEndpoints()
	for _, key := range c.written(tables.EndpointsTable) {
		old := cmp.Or(accessOf(c.before(tables.EndpointsTable, key)), removed[routeOf(key)])
		now := accessOf(c.after(tables.EndpointsTable, key))
		was, is, name := old.admitted(), now.admitted(), escape.Line(action.Clip(key))
		switch {
		case is[0] && old != nil && !was[0]:
			opened = append(opened, name)
		case is[0] && (old == nil || old.Module != now.Module || old.Function != now.Function):
			added = append(added, name)
		case old != nil && widens(was, is):
			widened = append(widened, name)
		}
	}
	if len(opened) > 0 {
		c.warn(EndpointOpened, "Anybody could call what needs authentication today: %s.",
			listed(opened))
	}
	if len(added) > 0 {
		c.warn(EndpointOpened, "Anybody could call, without authentication: %s.", listed(added))
	}
	if len(widened) > 0 {
		c.warn(EndpointWidened, "More kinds of callers than today could call: %s.", listed(widened))
	}
}

// checkModels warns if anybody could call a model, or somebody new could read its calls.
func (c *comparison) checkModels() {
	for _, name := range c.written(tables.ModelsTable) {
		old, now := rowsOf[tables.Model](c, tables.ModelsTable, name)
		wasOpen, oldReaders := modelAccess(old)
		isOpen, readers := modelAccess(now)
		if isOpen && !wasOpen {
			c.warn(ModelOpened, "Anybody could call model %s, without authentication.",
				action.Label(name))
		}
		var names []string
		for _, id := range sortedKeys(readers) {
			if !oldReaders[id] {
				names = append(names, action.Named(cmp.Or(c.nameOf(tables.UsersCerts, id),
					c.nameOf(tables.MembersCerts, id)), id))
			}
		}
		if len(names) > 0 {
			c.warn(ModelOpened, "The inputs and outputs of all calls of model %s could be read by %s.",
				action.Label(name), listed(names))
		}
	}
}

// modelAccess returns whether anybody may call a version, and who may read recorded calls.
func modelAccess(m tables.Model) (open bool, readers map[string]bool) {
	readers = map[string]bool{}
	for _, v := range m.Versions {
		open = open || v.Callers.Anyone
		for _, id := range v.Auditors {
			if v.Record == tables.RecordTensors {
				readers[id] = true
			}
		}
	}
	return open, readers
}

// checkExceptions warns if exceptions of the application would leave the node.
func (c *comparison) checkExceptions() {
	const risk = "exceptions of the application, which may contain private data."
	old, now := rowsOf[tables.RuntimeOptions](c, tables.JSRuntimeOptions, single)
	if now.ReturnExceptionDetails && !old.ReturnExceptionDetails {
		c.warn(ExceptionDetails, "With return_exception_details, callers could read %s", risk)
	}
	if now.LogExceptionDetails && !old.LogExceptionDetails {
		c.warn(ExceptionDetails, "With log_exception_details, operators could read %s", risk)
	}
}
