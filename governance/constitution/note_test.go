package constitution_test

import (
	"os/exec"
	"testing"

	"concordat/governance/constitution"
	"concordat/js-apps/api"
	"concordat/tests/fixture"
	"concordat/tests/revision"
)

// Title and reason change nothing for CCF's constitution, or for those of any release.
func TestConstitutionsIgnoreANote(t *testing.T) {
	store, theirs := recorded(t, "solo_js")
	texts := map[string]string{"CCF": theirs, "today": constitution.Default()}
	for _, release := range revision.Releases()[:2] {
		for _, file := range []string{"validate", "apply", "resolve", "actions"} {
			texts[release.Version] += string(fixture.Must(exec.Command("git", "show",
				release.Commit+":governance/constitution/js/"+file+".js").Output())(t))
		}
	}
	const actions = `"actions":[{"name":"trigger_snapshot"}]}`
	const plain, titled = `{` + actions, `{"title":"A title","reason":"A\nreason",` + actions
	scripts := api.NewScripts()
	for name, text := range texts {
		fixture.Equal(t, validate(t, scripts, store, text, titled), "true ", name)
		effects := apply(t, scripts, store, text, titled)
		fixture.Contains(t, effects, "snapshot")
		fixture.Equal(t, effects, apply(t, scripts, store, text, plain), name)
	}
}
