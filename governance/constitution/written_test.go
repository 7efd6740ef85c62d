package constitution_test

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/node/tools/govern/constitutions"
	"concordat/tests/fixture"
	"concordat/tests/revision"
)

// withColons returns an id as `openssl x509 -fingerprint` prints it.
func withColons(id string) string {
	return strings.TrimSuffix(regexp.MustCompile("..").ReplaceAllString(strings.ToUpper(id), "$0:"),
		":")
}

// An id in upper case, with colons or with blanks around, and a date without a time, have the same
// effect as the form in the tables.
func TestArgumentsAsPeopleWriteThem(t *testing.T) {
	scripts := newScripts(t)
	// whom it is about, and the arguments before the id
	for name, args := range map[string][2]string{
		"remove_member":                 {"carol", `{"member_id":"`},
		"set_member_data":               {"carol", `{"member_data":{"a":1},"member_id":"`},
		"remove_user":                   {"eve", `{"user_id":"`},
		"set_user_data":                 {"eve", `{"user_data":{"a":1},"user_id":"`},
		"remove_node":                   {"trusted", `{"node_id":"`},
		"set_node_data":                 {"trusted", `{"node_data":1,"node_id":"`},
		"transition_node_to_trusted":    {"pending", `{"valid_from":"20261101000000Z","node_id":"`},
		"set_node_certificate_validity": {"trusted", `{"valid_from":"20261101000000Z","node_id":"`},
	} {
		value := newConsortium(t, scripts).ids[args[0]]
		act := func(value string) string {
			return newConsortium(t, scripts).act(constitution.Default(), name,
				`{"actions":[{"name":"`+name+`","args":`+args[1]+value+`"}}]}`)
		}
		want := act(value)
		if want == "nothing\n" || strings.HasPrefix(want, "refused") ||
			strings.HasPrefix(want, "throws") {
			t.Errorf("%s: %s", name, want)
		}
		for _, written := range []string{
			strings.ToUpper(value), withColons(value), " " + value + "\\n",
		} {
			fixture.Equal(t, act(written), want, name, written)
		}
	}
	seat := newConsortium(t, scripts)
	fixture.Contains(t, seat.act(constitution.Default(), "remove_node",
		singleActionProposal("remove_node", `{"node_id":"`+withColons(seat.ids["eve"])+`"}`)),
		"nodes.vacant_seats @eve removed")
	from := func(date string) string {
		step := `{"actions":[{"name":"set_service_certificate_validity","args":{"valid_from":"` +
			date + `"}}]}`
		return newConsortium(t, scripts).act(constitution.Default(),
			"set_service_certificate_validity", step)
	}
	fixture.Equal(t, from(" 2026-12-22"), from("2026-12-22 00:00:00"), "a date alone")
}

// The list of actions and arguments agrees with the constitution.
func TestActionsAreListed(t *testing.T) {
	scripts := newScripts(t)
	c := newConsortium(t, scripts)
	var listed []string
	for _, spec := range action.Actions() {
		listed = append(listed, spec.Name)
		for _, f := range spec.Fields {
			if !strings.Contains(withRoles(), f.Name) {
				t.Errorf("%s does not take %s", spec.Name, f.Name)
			}
			step := `{"actions":[{"name":"` + spec.Name + `","args":{}}]}`
			if no := c.verdict(withRoles(), spec.Name, step); f.Required && no == "" {
				t.Errorf("%s goes without %s", spec.Name, f.Name)
			}
		}
	}
	slices.Sort(listed)
	if want := catalogue(t, scripts, c.store, withRoles()); !slices.Equal(listed, want) {
		t.Errorf("listed are %v\nthere are %v", listed, want)
	}
	store, _ := recorded(t, "solo_js")
	tx := store.Begin()
	defer tx.Release()
	for name, examples := range validArguments(t, tx) {
		for argument := range examples[0] {
			if argument != "a" && action.Find(name).Field(argument) == nil {
				t.Errorf("%s takes %s too", name, argument)
			}
		}
	}
}

// An upgrade cannot replace an edited file, so each later action needs a file that it can append.
func TestEachActionReachesAnEditedConstitution(t *testing.T) {
	show := exec.Command("git", "show", revision.Releases()[0].Commit+":./js/actions.js")
	files := constitution.Files()[:4]
	files[3].Text = "/* edited */ " + string(fixture.Must(show.Output())(t))
	edited := constitution.Join(append(files, constitution.Roles()))
	upgraded := fixture.Must(constitutions.Upgrade(edited, true))(t)
	for _, a := range action.Actions() {
		if !upgraded.Has(a.Name) {
			t.Errorf("%s needs a new file in js, listed in Files and addOnActions", a.Name)
		}
	}
}
