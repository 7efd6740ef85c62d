package governance_test

import (
	"testing"

	"concordat/governance/preview"
	"concordat/tests/fixture"
)

func TestPreviewsOfBuiltinApps(t *testing.T) {
	w := openThree(t, 2)
	configure := func(open bool, verdict string) string {
		return actionJSON("set_scitt_configuration", object{"configuration": object{
			"authentication": object{"allowUnauthenticated": open},
			"policy":         object{"policyScript": "export function apply() {\n" + verdict + "\n}\n"},
		}})
	}
	try := func(actions ...string) *preview.Result {
		return w.previewText(proposalJSON(actions...), preview.Nodes{})
	}
	scripts := deploy(map[string][]any{"/a": {"user_cert"}})
	w.acceptActions(scripts)
	fixture.Contains(t, try(configure(false, "")).Failure, "never both")
	replace := []string{actionJSON("remove_js_app", nil), configure(false, "return 'no';")}
	checkWarnings(t, try(replace...).Warnings, "")
	w.acceptActions(replace...)

	r := try(configure(true, "return true;"))
	checkWarnings(t, r.Warnings, preview.EndpointOpened, "Anybody could register")
	fixture.Contains(t, fixture.Encode(t, r.Changes), `return 'no';"`, `return true;"`)
	fixture.Contains(t, try(scripts).Failure, "add remove_builtin_app")
	checkWarnings(t, try(actionJSON("set_builtin_app", object{"name": "ledger"})).Warnings,
		preview.BuiltinAppEnds, "transparency would answer no more")
}
