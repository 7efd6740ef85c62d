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

// endpointAccess is the part of an endpoint's row that says who may call what.
type endpointAccess struct {
	Module   string            `json:"js_module"`
	Function string            `json:"js_function"`
	Policies []json.RawMessage `json:"authn_policies"`
}

// parseEndpointAccess reads a row as the node that serves it does, so that no spelling can mean one
// thing here and another there. It returns nil if the row is absent or cannot be read.
func parseEndpointAccess(row []byte, _ bool) *endpointAccess {
	a := new(endpointAccess)
	if json.Unmarshal(row, a) != nil {
		return nil
	}
	return a
}

// credentialSet is a set of the policies that ask for something which members grant.
type credentialSet uint8

// policyCredentials has all policies. Anybody can make a certificate, so any_cert asks for nothing.
var policyCredentials = map[string]credentialSet{
	"no_auth": 0, "any_cert": 0, "member_cert": 1, "user_cert": 2, "user_cose_sign1": 2, "jwt": 4,
	"org_cert": 16, "scheduler": 128,
}

// unknownPolicy stands for every other name.
const unknownPolicy credentialSet = 8

// admittedCredentials returns the sets of credentials that are each enough for a call.
func (a *endpointAccess) admittedCredentials() map[credentialSet]bool {
	if a == nil {
		return nil
	}
	sets := map[credentialSet]bool{}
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
		var set credentialSet
		for _, name := range all.Names {
			needs, known := policyCredentials[name]
			if set |= needs; !known {
				set |= unknownPolicy
			}
		}
		sets[set] = true
	}
	return sets
}

// widensAccess reports whether now admits a caller whom old does not.
func widensAccess(old, now map[credentialSet]bool) bool {
	for has := range now {
		if !slices.ContainsFunc(sortedKeys(old), func(needs credentialSet) bool {
			return needs&^has == 0
		}) {
			return true
		}
	}
	return false
}

// pathParameter matches a parameter in the key of an endpoint. Callers do not see its name.
var pathParameter = regexp.MustCompile(`\{[^{}]*\}`)

func normalizeRoute(key string) string { return pathParameter.ReplaceAllString(key, "{}") }

// removedEndpoints returns the endpoints that only the first state has, by route.
func (c *stateComparison) removedEndpoints() map[string]*endpointAccess {
	removed := map[string]*endpointAccess{}
	for _, key := range sortedKeys(c.changes[tables.EndpointsTable]) {
		if _, stays := c.rowAfter(tables.EndpointsTable, key); !stays {
			removed[normalizeRoute(key)] = parseEndpointAccess(
				c.rowBefore(tables.EndpointsTable, key))
		}
	}
	return removed
}

// checkEndpoints warns of endpoints that more callers could reach. Endpoints that were protected
// come first, so that many new ones cannot hide them. All new ones share one warning, which keeps a
// first deployment short.
func (c *stateComparison) checkEndpoints() {
	var opened, added, widened []string
	removed := c.removedEndpoints()
	for _, key := range c.writtenKeys(tables.EndpointsTable) {
		old := cmp.Or(parseEndpointAccess(c.rowBefore(tables.EndpointsTable, key)),
			removed[normalizeRoute(key)])
		now := parseEndpointAccess(c.rowAfter(tables.EndpointsTable, key))
		was, is, name := old.admittedCredentials(), now.admittedCredentials(),
			escape.Line(action.Clip(key))
		switch {
		case is[0] && old != nil && !was[0]:
			opened = append(opened, name)
		case is[0] && (old == nil || old.Module != now.Module || old.Function != now.Function):
			added = append(added, name)
		case old != nil && widensAccess(was, is):
			widened = append(widened, name)
		}
	}
	if len(opened) > 0 {
		c.warn(EndpointOpened, "Anybody could call these endpoints, which need authentication today: %s.",
			formatList(opened))
	}
	if len(added) > 0 {
		code := EndpointOpened
		if !c.hadApp() {
			code = EndpointPublic
		}
		c.warn(code, "Anybody could call, without authentication: %s.", formatList(added))
	}
	if len(widened) > 0 {
		c.warn(EndpointWidened, "More kinds of callers than today could call: %s.",
			formatList(widened))
	}
}

// hadApp reports whether members have deployed an application before, whose tables a new one could
// read. A deployment leaves a row in tables.InterpreterFlush for good.
func (c *stateComparison) hadApp() bool {
	_, hadScripts := c.rowBefore(tables.InterpreterFlush, singleKey)
	_, hadBuiltin := c.rowBefore(tables.BuiltinAppTable, singleKey)
	return hadScripts || hadBuiltin
}

// checkModels warns if anybody could call a model, or somebody new could read its calls.
func (c *stateComparison) checkModels() {
	for _, name := range c.writtenKeys(tables.ModelsTable) {
		old, now := decodeBoth[tables.Model](c, tables.ModelsTable, name)
		wasOpen, oldReaders := modelAccess(old)
		isOpen, readers := modelAccess(now)
		if isOpen && !wasOpen {
			c.warn(ModelOpened, "Anybody could call model %s, without authentication.",
				action.FormatName(name))
		}
		var names []string
		for _, id := range sortedKeys(readers) {
			if !oldReaders[id] {
				names = append(names, action.NameWithID(cmp.Or(c.lookupName(tables.UsersCerts, id),
					c.lookupName(tables.MembersCerts, id)), id))
			}
		}
		if len(names) > 0 {
			c.warn(ModelOpened, "The inputs and outputs of all calls of model %s could be read by %s.",
				action.FormatName(name), formatList(names))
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
func (c *stateComparison) checkExceptions() {
	const risk = "exceptions of the application, which may contain private data."
	old, now := decodeBoth[tables.RuntimeOptions](c, tables.JSRuntimeOptions, singleKey)
	if now.ReturnExceptionDetails && !old.ReturnExceptionDetails {
		c.warn(ExceptionDetails, "With return_exception_details, callers could read %s", risk)
	}
	if now.LogExceptionDetails && !old.LogExceptionDetails {
		c.warn(ExceptionDetails, "With log_exception_details, operators could read %s", risk)
	}
}
