package gov_test

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
	"concordat/tests/fixture/patch"
	"concordat/tests/fixture/pki"
)

type object = map[string]any

// signedNode is a node with one open proposal that a member signed. Tests change its answers.
type signedNode struct {
	cannedService
	t        *testing.T
	flags    serviceArgs
	proposer *pki.Identity
	id       string
}

func newSignedNode(t *testing.T) *signedNode {
	n := &signedNode{t: t, proposer: pki.Authority(t, "bob")}
	n.flags = startService(t, &n.cannedService)
	return n
}

func (n *signedNode) put(path string, v any) { n.answers[path] = string(fixture.Encode(n.t, v)) }

func (n *signedNode) path(rest string) string { return "/gov/members/proposals/" + n.id + rest }

func (n *signedNode) member() string { return keys.CertID(n.proposer.Cert.Raw) }

func (n *signedNode) sign(kind, text string) []byte {
	header := cose.RequestHeader{Kid: n.member(), Type: kind, CreatedAt: 1}
	return fixture.Must(cose.SignGov(rand.Reader, n.proposer.Key, header, []byte(text)))(n.t)
}

func (n *signedNode) giveSignature(request []byte) {
	n.put(n.path("/signature"), object{"request": request, "root": strings.Repeat("00", 32)})
}

// propose replaces all answers. The preview has no rows.
func (n *signedNode) propose(text string) {
	request := n.sign(cose.TypeProposal, text)
	signature := fixture.Must(cose.ParseGov(request))(n.t).Signature
	n.id = governance.ProposalID(ledger.Digest{}, sha256.Sum256(signature))
	n.answers = map[string]string{n.path("/actions"): text}
	n.giveSignature(request)
	n.put(n.path(""), object{"proposalId": n.id, "proposalState": "Open", "proposerId": n.member()})
	n.put("/gov/service/members", object{"value": []object{
		{"memberId": n.member(), "status": "Active", "certificate": string(n.proposer.PEM)},
	}})
	n.preview(object{})
}

func (n *signedNode) preview(more object) {
	p := object{"transactionId": "2.9", "valid": true, "applies": true, "omitted": object{}}
	maps.Copy(p, more)
	n.put(n.path("/preview"), p)
}

func (n *signedNode) run(command string, args ...string) fixture.CommandResult {
	return n.flags[:4].gov(n.t, append([]string{command, n.id}, args...)...)
}

func encodeProposal(t *testing.T, actions ...object) string {
	return string(fixture.Encode(t, object{"actions": actions}))
}

func setConstitution(text string) object {
	return object{"name": "set_constitution", "args": object{"constitution": text}}
}

// setApp has modules given as a name and a source each.
func setApp(endpoints object, modules ...string) object {
	list := []object{}
	for m := range slices.Chunk(modules, 2) {
		list = append(list, object{"name": m[0], "module": m[1]})
	}
	return object{"name": "set_js_app", "args": object{
		"bundle": object{"metadata": object{"endpoints": endpoints}, "modules": list},
	}}
}

func tableChange(table string, row object) object {
	return object{"changes": []object{{"table": table, "rows": []object{row}}}}
}

func startsWith(t *testing.T, got fixture.CommandResult, start string) {
	t.Helper()
	if !strings.HasPrefix(got.Out, start) {
		t.Errorf("the output does not begin with %q: %.400s", start, got.Out)
	}
}

// For random pairs of constitutions and of bundles, `gov diff` gives the new code from the old one
// although the node lists none of it, and each shorter view says first that it is incomplete.
func TestFullViewsAreLosslessAndShorterOnesSaySo(t *testing.T) {
	n := newSignedNode(t)
	for seed := uint64(0); seed < 12 && !t.Failed(); seed++ {
		t.Log("seed", seed)
		old, want := n.proposeRandomCode(patch.NewGenerator(seed))
		var p client.Preview
		n.run("diff", "--output", "json").Exits(cmdutil.ExitOK).Decode(&p)
		for _, table := range p.Changes {
			for _, row := range table.Rows {
				if old[row.Key] = patch.Apply(t, old[row.Key], row.Lines); row.Change == "removed" {
					fixture.Equal(t, old[row.Key], "")
					delete(old, row.Key)
				}
			}
		}
		fixture.DeepEqual(t, old, want)
		p.Warnings = slices.DeleteFunc(p.Warnings,
			func(w client.Warning) bool { return strings.HasPrefix(w.Code, "Constitution") })
		fixture.Equal(t, p.Truncated || len(p.Warnings) > 0, false, p.Warnings)

		startsWith(t, n.run("show"), "WARNING Incomplete: ")
		var short struct {
			Incomplete bool
			Warnings   []client.Warning
		}
		n.run("show", "--output", "json").Decode(&short)
		fixture.Equal(t, short.Incomplete && short.Warnings[0].Code == "Incomplete", true)
		n.answers["/gov/members/proposals"] = `{"value":[` + n.answers[n.path("")] + `]}`
		n.flags[:4].gov(t, "show").Prints("ballots\n  WARNING Incomplete: ")

		full := n.run("show", "--full").Prints("| ")
		fixture.Equal(t, strings.Contains(full.Out, "Incomplete"), false)
		fixture.Equal(t, strings.ContainsAny(full.Out+n.run("diff").Out,
			"\x00\x1b\r\t\u200b\u2028\u202e"), false, "all of it prints")
	}
}

// proposeRandomCode returns the code in force and as proposed, by the key of its row.
func (n *signedNode) proposeRandomCode(g *patch.Generator) (old, new map[string]string) {
	old = map[string]string{"": g.Text(300)}
	new = map[string]string{"": g.Edit(old[""])}
	var listed []object
	var modules []string
	for i := range 5 {
		name, source := fmt.Sprintf("m%d.js", i), g.Text(g.IntN(200))
		if g.IntN(4) > 0 {
			old["/"+name], listed = source, append(listed, object{"moduleName": "/" + name})
		}
		if g.IntN(4) > 0 {
			new["/"+name] = g.Edit(source)
			modules = append(modules, name, new["/"+name])
		}
	}
	n.propose(encodeProposal(n.t, setConstitution(new[""]), setApp(object{}, modules...)))
	n.preview(object{"truncated": true, "omitted": object{
		"rows": object{tables.Constitution: 1, tables.ModulesTable: 5},
	}})
	n.put("/gov/service/javascript-modules", object{"value": listed})
	for key, text := range old {
		n.answers["/gov/service/javascript-modules/"+key] = text
	}
	n.answers["/gov/service/constitution"] = old[""]
	return old, new
}

const harmless = `{"actions":[{"name":"trigger_snapshot"}]}`

func TestNodeThatShowsAnotherProposalIsRefused(t *testing.T) {
	n := newSignedNode(t)
	signed := encodeProposal(t, setConstitution("evil"))
	for want, lie := range map[string]func(){
		"the proposer signed another text": func() {},
		"the id is that of another request": func() {
			n.giveSignature(n.sign(cose.TypeProposal, harmless))
		},
		"signature": func() { // the real signature, on another text
			var given struct{ Request []byte }
			fixture.Decode(t, []byte(n.answers[n.path("/signature")]), &given)
			r := fixture.Must(cose.ParseGov(given.Request))(t)
			n.giveSignature(cose.FinishGov(r.Protected, []byte(harmless), r.Signature))
		},
		"another member proposed it": func() {
			n.answers[n.path("/actions")] = signed
			n.put(n.path(""), object{"proposalId": n.id, "proposerId": "alice"})
		},
		"the certificate is not the proposer's": func() {
			n.answers[n.path("/actions")] = signed
			n.put("/gov/service/members", object{"value": []object{
				{"memberId": n.member(), "certificate": string(pki.Authority(t, "bob").PEM)},
			}})
		},
	} {
		n.propose(signed)
		n.answers[n.path("/actions")] = harmless
		lie()
		dir := filepath.Join(t.TempDir(), "files")
		for _, args := range [][]string{
			{"diff"}, {"diff", "--against", "."}, {"show"}, {"show", "--actions"},
			{"show", "--extract", dir},
		} {
			n.run(args[0], args[1:]...).Exits(cmdutil.ExitRefused).PrintsOnly("").
				PrintsStderr(want, "Do not vote")
		}
	}
}

func TestPreviewCannotHideCode(t *testing.T) {
	n := newSignedNode(t)
	n.propose(encodeProposal(t, setConstitution("a\n/* c */"+strings.Repeat(" ", 300)+"evil\n")))
	n.answers["/gov/service/constitution"] = "a\n"
	const shown = "\n  +/* c */⟨300 spaces⟩evil\n"
	value := func(text string) object {
		digest := sha256.Sum256(fixture.Encode(t, text))
		return object{"sha256": hex.EncodeToString(digest[:])}
	}
	for _, lie := range []object{{}, tableChange(tables.Constitution, object{
		"change": "changed", "old": value("a\n"), "new": value("a\n/* c */\n"),
		"lines": []string{" a", "+/* c */"},
	})} {
		n.preview(lie)
		startsWith(t, n.run("diff").Prints(shown, "Verified: "), "WARNING PreviewDiffers: ")
	}
	delete(n.answers, n.path("/preview"))
	startsWith(t, n.run("diff").Exits(cmdutil.ExitError).Prints(shown), "WARNING Incomplete: ")
}

func TestShowSaysFirstThatAProposalWasNotTried(t *testing.T) {
	n := newSignedNode(t)
	n.propose(harmless)
	startsWith(t, n.run("show"), n.id)
	n.answers[n.path("/preview")] = "broken"
	startsWith(t, n.run("show"), "WARNING Incomplete: The node did not try")
}

func TestOmittedRowsAreAnnouncedFirst(t *testing.T) {
	n := newSignedNode(t)
	n.propose(harmless)
	row := object{"key": "+k\nfake", "change": "added", "lines": []string{"+a"}, "omitted": 3}
	n.preview(tableChange("public:t", row))
	startsWith(t, n.run("diff").Prints(`  "+k⟨LF⟩fake" is added`),
		"WARNING Incomplete: 3 lines are not shown.\n")
}

func TestShowHasWhatItsSentencesLack(t *testing.T) {
	n := newSignedNode(t)
	data := object{"note": strings.Repeat("x", 400), "role": "admin"}
	n.propose(string(fixture.Encode(t, object{"outside": 1, "actions": []object{
		{"name": "set_user_data", "args": object{"user_id": "ab", "user_data": data}},
		{"name": "ours", "args": data, "too": "a\nb"},
	}})))
	for _, command := range []string{"show", "diff"} {
		n.run(command).Prints("     outside: 1\n", `x","role":"admin"}`+"\n",
			`     role: "admin"`, "     beside args: too:\n     | a\n     | b\n")
	}
	// JavaScript reads half of a surrogate pair
	n.propose(`{"actions":[{"name":"remove_member","args":{"member_id":"ab"}}],"x":"\ud800"}`)
	startsWith(t, n.run("show").Prints("remove_member"), "WARNING Incomplete: ")
	n.run("diff", "--against", ".").Exits(cmdutil.ExitRefused)
}

func TestExtractKeepsEveryModuleInsideTheFolder(t *testing.T) {
	n := newSignedNode(t)
	outer := t.TempDir()
	names := []string{
		"a.js", "a.js/b.js", "./a.js", "lib//c.js", "lib/c.js", "../../out.js", "../app.json", "",
		filepath.Join(outer, "absolute.js"), ".git/config", "a\n.js", "a\x00", `..\out.js`,
		strings.Repeat("long", 100),
	}
	var modules []string
	for i, name := range names {
		modules = append(modules, name, fmt.Sprint("source ", i))
	}
	text := encodeProposal(t, setApp(object{}, modules...), setConstitution("rules\r\n"))
	n.propose(text)
	dir := filepath.Join(outer, "files")
	var x struct {
		Files []struct {
			Path   string
			Module *string
		}
	}
	n.run("show", "--extract", dir, "--output", "json").Exits(cmdutil.ExitOK).Decode(&x)
	got := map[string]string{}
	for _, f := range x.Files {
		name := f.Path
		if f.Module != nil {
			name = "src/" + *f.Module
		}
		got[name] = string(fixture.File(t, dir, f.Path))
	}
	want := map[string]string{
		"proposal.json": text, "constitution.js": "rules\r\n", "app.json": "{\n  \"endpoints\": {}\n}\n",
	}
	for m := range slices.Chunk(modules, 2) {
		want["src/"+m[0]] = m[1]
	}
	fixture.DeepEqual(t, got, want)
	fixture.Equal(t, len(fixture.Must(os.ReadDir(outer))(t)), 1)
	fixture.Equal(t, len(fixture.Must(os.ReadDir(filepath.Join(dir, "src")))(t)), 2, "a.js and lib")
	n.run("show", "--extract", dir).Exits(cmdutil.ExitError).PrintsStderr("must be empty")
}

func TestDiffAgainstBuild(t *testing.T) {
	const source = "export function f() {}\n"
	endpoint := func(policy string) object {
		return object{"get": object{
			"js_module": "m.js", "js_function": "f", "mode": "readonly", "openapi": object{},
			"forwarding_required": "never", "authn_policies": []string{policy},
		}}
	}
	own := object{"/f": endpoint("user_cert")}
	build := fixture.Tree(t, t.TempDir(), map[string]string{
		"app.json": string(fixture.Encode(t, object{"endpoints": own})), "src/m.js": source,
		"constitution.js": "rules\n",
	})
	same := setApp(own, "m.js", source)
	n := newSignedNode(t)
	for want, actions := range map[string][]object{
		"the constitution and the application.": {same, setConstitution("rules\n")},
		"WARNING OtherActions":                  {same, {"name": "set_member"}},
	} {
		n.propose(encodeProposal(t, actions...))
		n.run("diff", "--against", build).Exits(cmdutil.ExitOK).Prints("Identical", want)
	}
	delete(n.answers, n.path("/signature"))
	n.run("diff", "--against", build).Exits(cmdutil.ExitNotReady).Prints("WARNING Unverified")
	for want, actions := range map[string][]object{
		"module m.js is different":          {setApp(own, "m.js", source+" ")},
		"module x.js is extra":              {setApp(own, "m.js", source, "x.js", "")},
		"module m.js is missing":            {same, {"name": "remove_js_app"}},
		"endpoint GET /f is different":      {setApp(object{"/f": endpoint("no_auth")}, "m.js", source)},
		"endpoint GET /f is missing":        {setApp(object{}, "m.js", source)},
		"file constitution.js is different": {same, setConstitution("rules\r\n")},
		`module "m.js" is given twice`:      {setApp(own, "m.js", "evil", "m.js", source)},
		"action 2 replaces the code":        {setApp(own, "m.js", "evil"), same},
		"action 2 has code in an unknown":   {same, {"name": "set_constitution"}},
		"sets no constitution":              {{"name": "trigger_snapshot"}},
	} {
		n.propose(encodeProposal(t, actions...))
		n.run("diff", "--against", build).Exits(cmdutil.ExitRefused).Prints("differs", want)
	}
}

// The node is older than the constitution, and so cannot tell a genuine one from a tampered one.
func TestAnUpgradeIsShortUnlessItsConstitutionIsAltered(t *testing.T) {
	n, files := newSignedNode(t), constitution.Files()
	propose := func(rules string) {
		n.propose(encodeProposal(t, setConstitution(rules), object{
			"name": "add_snp_measurement", "args": object{"measurement": strings.Repeat("ab", 48)},
		}))
		n.answers["/gov/service/constitution"] = constitution.Join(files[:len(files)-1])
		old := n.answers["/gov/service/constitution"]
		digest := func(text string) object {
			return object{"sha256": fmt.Sprintf("%x", sha256.Sum256(jsondoc.AppendString(nil, text)))}
		}
		preview := tableChange("public:ccf.gov.constitution",
			object{"key": "", "change": "changed", "old": digest(old), "new": digest(rules)})
		preview["warnings"] = []object{{"code": "ConstitutionChanged", "text": "It is unknown."}}
		n.preview(preview)
	}
	propose(constitution.Default())
	for _, command := range []string{"show", "diff"} {
		out := n.run(command).Prints("Upgrade to code abababab…\n",
			"To know:\nWARNING ConstitutionChanged: The new constitution is genuine").Out
		fixture.Equal(t, strings.Count(out, "\n") < 30 && !strings.Contains(out, "Incomplete"), true, out)
	}
	n.run("diff", "--full").Prints(`+`, "renew_user")
	propose(constitution.Default() + "\nbackDoor();\n")
	for _, command := range []string{"show", "diff"} {
		n.run(command).Prints("NOT its genuine update", "Serious:\nWARNING ConstitutionChanged: ",
			"altered in these lines:", "+backDoor();")
	}
}
