// builtin.go does the same for the settings of a built-in application.

package appdefaults

import (
	"encoding/json"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/padding"
)

// settingsArguments has the actions that switch a built-in application on, with the argument that
// has its settings.
var settingsArguments = map[string]string{
	"set_builtin_app": "settings", "set_scitt_configuration": "configuration",
}

// SwitchesBuiltinOn reports whether an action does that.
func SwitchesBuiltinOn(action string) bool { return settingsArguments[action] != "" }

// ApplyToAction adds the safe settings to the arguments of such an action, and to no other's.
func ApplyToAction(action string, args map[string]any) {
	name := settingsArguments[action]
	if name == "" {
		return
	}
	text, _ := jsondoc.MarshalInOrder(args[name]) // the caller's check reports a bad value
	settings, _ := jsondoc.Parse(text)
	if settings.IsNull() || settings.Kind() == jsondoc.Object {
		addProperty(&settings, padding.Property, yes)
		args[name] = json.RawMessage(settings.Append(nil))
	}
}

// BuiltinWeaknesses is Weaknesses for the arguments of such an action.
func BuiltinWeaknesses(action string, args jsondoc.Value) (list []string) {
	if !SwitchesBuiltinOn(action) {
		return nil
	}
	settings := args.Get(settingsArguments[action])
	if sizes, _ := padding.Read(settings.Append(nil)); !sizes.IsSet() {
		list = []string{notConfidential}
	}
	tokens, takesTokens := settings.Get("authentication").Lookup("jwt")
	if takesTokens && !has(tokens.Get("requiredClaims"), "aud") {
		list = append(list, "without aud in requiredClaims, tokens that were made for other applications would pass")
	}
	return list
}
