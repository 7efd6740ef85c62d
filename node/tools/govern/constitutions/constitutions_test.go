package constitutions

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/tests/fixture"
	"concordat/tests/fixture/team"
)

func whole(text string) []constitution.File { return []constitution.File{{Text: text}} }

func TestTheListOfEachAddOnIsWhatItDefines(t *testing.T) {
	files := append(constitution.Files(), constitution.Virtual())
	for i := 4; i < len(files); i++ {
		before := Load(constitution.Join(files[:i])).Actions
		added := slices.DeleteFunc(slices.Clone(Load(constitution.Join(files[:i+1])).Actions),
			func(name string) bool { return slices.Contains(before, name) })
		fixture.SlicesEqual(t, added, slices.Sorted(slices.Values(addOnActions[files[i].Name])),
			files[i].Name)
	}
}

func TestATeamsConstitutionGetsAllActionsOnce(t *testing.T) {
	for name, rule := range team.Rules {
		for _, o := range []Options{{}, {Founding: true}, {Renew: true, Virtual: true}} {
			c := fixture.Must(Complete(team.Files(rule), o))(t, name)
			for _, action := range append(AddOnActions(), "set_tariff") {
				fixture.Equal(t, c.Has(action), true, name, action)
			}
			fixture.Equal(t, c.Has(VirtualAction), o.Virtual, name)
			notes := strings.Join(c.Notes, "\n")
			fixture.Contains(t, notes, "expel_organisation", "checkNone", "set_js_app")
			fixture.Equal(t, strings.Contains(notes, "all founders"), o.Founding, name)
			again := fixture.Must(Complete(whole(c.Text), o))(t, name)
			fixture.Equal(t, again.Text == c.Text && len(again.Notes) == 0, true, name, again.Notes)
		}
	}
}

func TestTheDefaultNeedsNothing(t *testing.T) {
	for _, text := range []string{constitution.Default(), constitution.Development() + "// Read."} {
		c := fixture.Must(Complete(whole(text), Options{Founding: true}))(t)
		fixture.Equal(t, c.Text == text && len(c.Notes) == 0, true, c.Notes)
	}
	older := constitution.Join(constitution.Files()[:5])
	fixture.Equal(t, fixture.Must(Upgrade(older, true))(t).Text == constitution.Development(), true)
}

func TestOnlyWhatRunsCountsAsAnAction(t *testing.T) {
	for more, want := range map[string]bool{
		`// "move_node"`:                              false,
		`const later = ["move_node"];`:                false,
		`if (false) define("move_node", () => {});`:   false,
		`missing(); define("move_node", () => {});`:   false,
		`define('move_node', () => {});`:              true,
		`define("move" + "_node", () => {}); fail();`: true,
	} {
		text := constitution.Join(team.Files(team.Veto, more))
		fixture.Equal(t, Load(text).Has("move_node"), want, more)
	}
}

func TestAConstitutionWithoutTheMapIsAskedAndLeftAlone(t *testing.T) {
	const text = `export function validate(p) {
  const [{ name }] = JSON.parse(p).actions;
  return { valid: name === "set_user", description: name + " is unknown" };
}
export function apply(p, id) {}
` + team.AcceptsAll
	c := fixture.Must(Complete(whole(text), Options{}))(t)
	fixture.SlicesEqual(t, c.Actions, []string{"set_user"})
	fixture.Equal(t, c.Text, text)
	fixture.Contains(t, c.Notes[0], "Nothing was added")
}

func TestTheTeamsOwnActionsAndDeletionsStay(t *testing.T) {
	files := team.Files(team.Veto, `define("set_reader", () => {});`, `actions.delete("set_model");`)
	c := fixture.Must(Complete(files, Options{}))(t)
	for name, want := range map[string]bool{
		"set_reader": true, "set_closed_service": false, "set_model": false, "move_node": true,
	} {
		fixture.Equal(t, c.Has(name), want, name)
	}
	fixture.Contains(t, strings.Join(c.Notes, "\n"), "Left out remove_model, set_closed_service")

	without := constitution.Default() + `actions.delete("set_post_quantum");`
	fixture.Equal(t, fixture.Must(Upgrade(without, false))(t).Text == without, true)
}

// Scripts for earlier releases leave a file out to take its power away.
func TestAConstitutionWrittenForConcordatGetsActionsOnlyByAnUpgrade(t *testing.T) {
	text := constitution.Join(slices.DeleteFunc(constitution.Files(),
		func(f constitution.File) bool { return f.Name == "disclosures.js" }))
	for _, text := range []string{text, strings.ReplaceAll(text, "\n", "\r\n")} {
		c := fixture.Must(Complete(whole(text), Options{}))(t)
		fixture.Equal(t, c.Text == text, true, c.Notes)
		fixture.Contains(t, strings.Join(c.Notes, "\n"), "set_disclosure", "--upgrade")
		founded := fixture.Must(Complete(whole(text), Options{Founding: true}))(t)
		fixture.Equal(t, founded.Has("set_disclosure"), false)
		fixture.Equal(t, fixture.Must(Upgrade(text, false))(t).Has("set_disclosure"), true)
	}
}

// A service may have such a text in force, and its members must still expel, move and upgrade.
func TestTheActionsOfAMinifiedConstitutionAreFound(t *testing.T) {
	const text = `const a=new Map([["set_constitution",{}]]),o=new Map([["other",1]]);
a.set("expel_organisation",{});a.set("move_node",{});a.delete("move_node");
function v(p){return{valid:JSON.parse(p).actions.every(x=>a.has(x.name)),description:""}}
function r(){return"Open"}function y(){}export{v as validate,r as resolve,y as apply};`
	fixture.SlicesEqual(t, Load(text).Actions, []string{"expel_organisation", "set_constitution"})
	fixture.Equal(t, fixture.Must(Complete(whole(text), Options{}))(t).Text, text)
}

func TestTheStepBeforeSetJSAppKeepsTheTeamsFormOfAnAction(t *testing.T) {
	for action, isIntact := range map[string]string{
		`Object.freeze({ validate() {}, apply() {} })`: `typeof action.validate === "function"`,
		`(args) => {}`: `typeof action === "function"`,
	} {
		files := team.Files(team.Veto, `actions.set("set_js_app", `+action+`);`)
		text := fixture.Must(Complete(files, Options{}))(t, action).Text
		text += `const action = actions.get("set_js_app"); if (!(` + isIntact + `)) throw "broken";`
		fixture.Equal(t, Load(text).Fault, nil, action)
	}
}

func TestAConstitutionThatDoesNotLoadIsRefused(t *testing.T) {
	for more, want := range map[string]string{
		"\nreadCeiling();":            "throws while it loads at line 2 of more.js, so the rest of its text would never run: ReferenceError: 'readCeiling' is not defined",
		`throw "a\u001b[2Jb";`:        "throws while it loads",
		`await new Promise(() => {})`: "await",
		"for (;;) {}":                 "while it loads",
		"const actions = 1;":          "does not load at line 1 of more.js",
		`readRow("limits", "a").most`: "reads tables that are empty in this check",
	} {
		_, err := Complete(team.Files(team.Veto, more), Options{})
		fixture.Equal(t, IsFault(err), true, more, err)
		fixture.Contains(t, err.Error(), want)
		fixture.Equal(t, strings.Contains(err.Error(), "\x1b"), false)
	}
	_, err := Complete(team.Files(""), Options{})
	fixture.Contains(t, err.Error(), "members could decide nothing", "resolve")
	fixture.Must(Complete(team.Files(team.Veto, `const limits = teamTable("limits");`), Options{}))(t)
}

// Earlier releases appended their add-ons without the names that those need.
func TestAnUpgradeMendsAddOnsThatStoppedLoading(t *testing.T) {
	halfLoaded := constitution.Join(slices.Concat(
		team.Files(team.Veto, sharedNames["Action"]), constitution.Files()[4:]))
	fixture.Contains(t, Load(halfLoaded).Fault.Error(), "checkNone")
	next := fixture.Must(Upgrade(halfLoaded, false))(t)
	fixture.Equal(t, next.Has("set_reader"), true)
	fixture.Equal(t, strings.Count(next.Text, constitution.Files()[4].Text), 1)
}

func TestAFoundingRefusesARuleThatItCannotGuard(t *testing.T) {
	const rule = "const rule = (p, id, votes) => 'Accepted';\nexport { rule as resolve };\n"
	for _, text := range []string{rule, rule + "let resolve = rule;", rule + "let resolve = rule;\n" + foundersGuard} {
		_, err := Complete(team.Files("", text), Options{Founding: true})
		fixture.Equal(t, fixture.ErrorContains(err, "export function resolve"), true, text, err)
		fixture.Must(Complete(team.Files("", text), Options{}))(t)
	}
	rebound := team.Files(team.Veto, foundersGuard, `resolve = (p, id, votes) => "Accepted";`)
	c := fixture.Must(Complete(rebound, Options{Founding: true}))(t)
	fixture.Equal(t, strings.HasSuffix(c.Text, foundersGuard), true)
}

func TestAFileSeveralOrAFolder(t *testing.T) {
	tree := team.Project(team.Veto)
	tree["governance/constitution/extra.js"], tree["a,b.js"], tree["part/actions.js"] = "", "", ""
	t.Chdir(fixture.Tree(t, t.TempDir(), tree))
	const dir = "governance/constitution"
	four := "actions.js validate.js resolve.js apply.js"
	for words, want := range map[string]string{
		dir: four + " (1)", dir + "," + dir + "/extra.js": four + " extra.js",
		"a,b.js": "a,b.js", "x.js,y.js z.js": "x.js y.js z.js",
	} {
		paths, warnings, err := Paths(strings.Fields(words)...)
		fixture.Check(t, err)
		for i := range paths {
			paths[i] = filepath.Base(paths[i])
		}
		fixture.Equal(t, strings.Join(paths, " ")+strings.Repeat(" (1)", len(warnings)), want)
	}
	_, _, err := Paths("part")
	fixture.Contains(t, err.Error(), "part/validate.js", "one by one")
	_, err = Read([]string{"x.js"}, os.ReadFile)
	fixture.Equal(t, os.IsNotExist(err), true)
}
