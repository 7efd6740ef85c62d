package action

import (
	"strings"

	"concordat/ledger/base/escape"
)

func describeSetBuiltin(v Args) string {
	return describeBuiltin(v.clippedText("name"), v, "settings")
}

func describeSetSCITT(v Args) string { return describeBuiltin("transparency", v, "configuration") }

// describeBuiltin describes an application whose settings are the argument of that name.
func describeBuiltin(app string, v Args, argument string) string {
	settings, _ := v[argument].(map[string]any)
	s := "Runs the built-in application " + app + ", in place of any other, with no settings."
	if len(settings) > 0 {
		s = strings.TrimSuffix(s, "no settings.") + "the settings " + v.clippedJSON(argument) + "."
	}
	switch {
	case app == "transparency":
		s += describeRegistration(settings)
	case app == "ledger" && settings["administrators"] == nil:
		s += " Every user whom members vote in is an administrator."
	}
	return s
}

// describeRegistration says who may register what at a transparency service.
func describeRegistration(settings map[string]any) string {
	policy, _ := settings["policy"].(map[string]any)
	authentication, _ := settings["authentication"].(map[string]any)
	script, _ := policy["policyScript"].(string)
	who := " Users may"
	switch {
	case script == "":
		return " Without a policyScript it admits no statement."
	case authentication["allowUnauthenticated"] == true:
		who = " Anybody may, without credentials,"
	case authentication["jwt"] != nil:
		who = " Users, and bearers of tokens with the required claims, may"
	}
	lines := strings.Count(strings.TrimSuffix(script, "\n"), "\n") + 1
	return who + " register the statements that a policy of " +
		escape.Plural(lines, "line", "lines") + " admits."
}
