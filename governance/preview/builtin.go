package preview

import (
	"encoding/json"

	"concordat/governance/action"
	"concordat/governance/tables"
)

// checkBuiltinApp warns if a built-in application ends, or if anybody could write to it.
func (c *stateComparison) checkBuiltinApp() {
	if !c.isChanged(tables.BuiltinAppTable, singleKey) {
		return
	}
	old, now := decodeBoth[tables.BuiltinApp](c, tables.BuiltinAppTable, singleKey)
	if old.Name != "" && old.Name != now.Name {
		c.warn(BuiltinAppEnds, "The built-in application %s would answer no more. Its tables stay, "+
			"and the next application can read the private ones.", action.FormatName(old.Name))
	}
	// also if that is so today, since the policy is then all that keeps anybody out
	if admitsAnybody(now) {
		c.warn(EndpointOpened, "Anybody could register statements that the policy admits, without "+
			"authentication. They are public, and stay on the ledger for ever.")
	}
}

// admitsAnybody reads the settings with encoding/json, which takes names in any case, so that no
// spelling hides the switch.
func admitsAnybody(app tables.BuiltinApp) bool {
	var s struct {
		Authentication struct{ AllowUnauthenticated bool }
	}
	_ = json.Unmarshal(app.Settings, &s) // what cannot be read fails the proposal
	return app.Name == "transparency" && s.Authentication.AllowUnauthenticated
}
