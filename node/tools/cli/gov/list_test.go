package gov_test

import (
	"encoding/json"
	"encoding/pem"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// serviceWithParticipants is a service with two members whose ids have the same beginning, a user
// and a node.
func serviceWithParticipants() *cannedService {
	list := func(items ...string) string { return `{"value":[` + strings.Join(items, ",") + `]}` }
	return &cannedService{answers: map[string]string{
		"/gov/service/members": list(`{"memberId":"`+paddedID("2f1a")+`","status":"Active","recoveryRole":"Participant","memberData":{"a": 1}}`, `{"memberId":"`+paddedID("2f1b")+`","status":"Accepted","memberData":null}`),
		"/gov/service/users": list(`{"userId":"` + paddedID("77") +
			`","userData":{"user_data":{"role":"auditor\u001b[2J"}}}`),
		"/gov/service/nodes": list(`{"nodeId":"` + paddedID("99") +
			`","status":"Pending","rpcInterfaces":{"b":{"publishedAddress":"b:2"},"a":{"publishedAddress":"a:1"}}}`),
		"/gov/members/proposals": list(`{"ballotCount":0,"proposalId":"`+paddedID("ab")+`","proposalState":"Open","proposerId":"`+paddedID("2f1a")+`"}`,
			`{"ballotCount":1,"proposalId":"`+paddedID("cd")+`","proposalState":"Accepted","proposerId":"`+paddedID("2f1a")+`"}`),
		"/gov/members/proposals/" + paddedID("ab"): `{"ballotCount":0,"proposalId":"` +
			paddedID("ab") + `","proposalState":"Open","proposerId":"` + paddedID("2f1a") + `"}`,
		"/gov/members/proposals/" + paddedID("ab") +
			"/actions": `{"actions":[{"name":"remove_member","args":{"member_id":"x"}},{"name":"remove_user","args":{"user_id":"` + strings.ToUpper(paddedID("fe")) + `"}}]}`,
		"/gov/members/proposals/" + paddedID("ab") +
			"/preview": `{"valid":true,"applies":true,"warnings":[{"code":"DoesNothing","text":"Action 1 would do nothing.","action":1}]}`,
	}}
}

func paddedID(start string) string { return start + strings.Repeat("0", 64-len(start)) }

// The commands list the members, users and nodes of the service, for people and for programs.
func TestListCommands(t *testing.T) {
	flags := startService(t, serviceWithParticipants())[:4]
	for what, want := range map[string]string{
		"members": paddedID("2f1a") + "  Active          Participant  {\"a\":1}\n",
		"users":   paddedID("77") + "        {\"role\":\"auditor\\u001b[2J\"}  unknown      its id\n",
		"nodes":   paddedID("99") + "  Pending  a:1,b:2           \n",
	} {
		flags.gov(t, what).Exits(cmdutil.ExitOK).Prints(want)
		var list []map[string]any
		flags.gov(t, what, "--output", "json").Decode(&list)
		if len(list) == 0 {
			t.Errorf("%+v", what)
		}
	}
	none := startService(t, &cannedService{answers: map[string]string{
		"/gov/service/users": `{"value":[]}`, "/gov/members/proposals": `{"value":[]}`,
	}})[:4]
	none.gov(t, "users").PrintsOnly("The service has no users.\n")
	got := none.gov(t, "show")
	if !strings.HasPrefix(got.Out,
		"There are no proposals") {
		t.Errorf("%+v", got)
	}
}

// TestListCommandsEscapeText: names and data cannot break the table, steer the terminal, turn the
// direction of what follows, or hide characters.
func TestListCommandsEscapeText(t *testing.T) {
	f := serviceWithParticipants()
	for name, odd := range map[string]string{
		"escape": `\u001b[2J`, "line": `\u2028`, "new line": `\n`,
		"direction": `\u202e`, "mark": `\u200f`,
		"old mark": `\u061c`, "isolate": `\u2066`, "invisible": `\u200b`,
		"tag": `\udb40\udc01`, "C1": `\u009b`,
	} {
		f.answers["/gov/service/nodes"] = `{"value":[{"nodeId":"` + paddedID("99") +
			`","status":"Trusted","rpcInterfaces":{"a":{"publishedAddress":"a` + odd +
			`b"}},"nodeData":"Jürgen é 日本"}]}`
		got := startService(t, f)[:4].gov(t, "nodes").Prints("  a\\", "Jürgen\u00a0é 日本")
		fixture.Equal(t, strings.Count(got.Out, "\n"), 2, name, got)
	}
}

// A list describes proposals. An open one is tried, so that the text claims only what would really
// happen.
func TestShowSaysWhatWouldHappen(t *testing.T) {
	flags := startService(t, serviceWithParticipants())[:4]
	got := flags.gov(t, "show")
	if want := paddedID("ab") +
		" Open: 0 ballots\n  1. remove_member: Removes member x, if there is such a member.\n"; got.Code != cmdutil.ExitOK || !strings.HasPrefix(got.Out, want) {
		t.Errorf("%d %s %s", got.Code, got.Errs, got.Out)
	}
	flags.gov(t, "show", "AB00…").Exits(cmdutil.ExitOK).
		Prints("\nActions, which take effect together or not at all:\n" +
			"  1. remove_member: Does nothing: see the warning.\n  2. remove_user: Removes user " +
			paddedID("fe") + ".\n\nTo check:\nWARNING DoesNothing: Action 1 would do nothing.\n")
	f := serviceWithParticipants()
	f.answers["/gov/members/proposals/"+paddedID("ab")+"/preview"] =
		`{"valid":true,"applies":false,"failure":"Failed to apply(): Error: too few\nTrace:     at apply"}`
	startService(t, f)[:4].gov(t, "show", paddedID("ab")).Exits(cmdutil.ExitOK).
		Prints("since it would fail: Failed to apply(): Error: too few\n")
}

// TestShortIDs: a short id is accepted if it fits only one thing.
func TestShortIDs(t *testing.T) {
	f := serviceWithParticipants()
	flags := startService(t, f)
	f.answers["/gov/members/proposals/"+paddedID("ab")+":withdraw"] =
		f.answers["/gov/members/proposals/"+paddedID("ab")]
	flags.gov(t, "withdraw", "ab", "--wait=false").Exits(cmdutil.ExitOK)
	for line, want := range map[string]string{
		"show ee00":                         "the service has no proposal whose id begins with ee00",
		"draft remove_member member_id=2f1": "the ids of 2 members begin with 2f1: give more characters of one of " + paddedID("2f1a") + ", " + paddedID("2f1b"),
		"draft remove_member member_id=bob": "`concordat gov members`",
	} {
		flags[:4].gov(t, strings.Fields(line)...).Fails().PrintsStderr(want)
	}
}

// TestDraft: commands write proposals, without a text editor.
func TestDraft(t *testing.T) {
	dir := inputDir(t)
	file := func(name, text string) string { return fixture.Save(t, name, text) }
	read := func(name string) string { return string(fixture.File(t, dir, name)) }
	cert := read("erin_cert.pem")
	both := file("both.pem", read("erin_privk.pem")+"a comment\n"+strings.ReplaceAll(cert,
		"\n", "\r\n"))
	block, _ := pem.Decode([]byte(cert))
	der := file("erin.cer", string(block.Bytes))
	public, _ := pem.Decode([]byte(read("erin_enc_pubk.pem")))
	flags := startService(t, serviceWithParticipants())[:4]
	for _, c := range []struct {
		line []string
		want string
	}{
		{[]string{"set_member", "cert=" + der, "encryption_pub_key=" + file("enc.der", string(public.Bytes))},
			`{"actions":[{"args":{"cert":` + encodeJSON(cert) + `,"encryption_pub_key":` +
				encodeJSON(read("erin_enc_pubk.pem")) + `},"name":"set_member"}]}`},
		{[]string{"set_user", "cert=" + file("wide.pem", string(utf16Of(cert)))}, `{"actions":[{"args":{"cert":` + encodeJSON(cert) + `},"name":"set_user"}]}`},
		{[]string{"set_constitution", "constitution=" + file("wide.js", string(utf16Of("a"))), "constitution=" + file("mark.js", "\xef\xbb\xbfb")}, `{"actions":[{"args":{"constitution":"a\nb"},"name":"set_constitution"}]}`},
		{[]string{"set_user", "cert=" + both, `user_data={"role":"a=b"}`}, `{"actions":[{"args":{"cert":` + encodeJSON(cert) + `,"user_data":{"role":"a=b"}},"name":"set_user"}]}`},
		{[]string{"set_member", "cert=" + both, "encryption_pub_key=" + filepath.Join(dir, "erin_enc_pubk.pem")},
			`{"actions":[{"args":{"cert":` + encodeJSON(cert) + `,"encryption_pub_key":` +
				encodeJSON(read("erin_enc_pubk.pem")) + `},"name":"set_member"}]}`},
		{[]string{"set_node_replacement"}, `{"actions":[{"args":{},"name":"set_node_replacement"}]}`},
		{[]string{"set_constitution", "constitution=" + file("a.js", "a"), "constitution=" + file("b.js", "<b>\n")}, `{"actions":[{"args":{"constitution":"a\n<b>\n"},"name":"set_constitution"}]}`},
		{[]string{"transition_node_to_trusted", "node_id=99", "valid_from=2026-12-22", "trigger_snapshot"},
			`{"actions":[{"args":{"node_id":"` + paddedID("99") +
				`","valid_from":"2026-12-22T00:00:00Z"},"name":"transition_node_to_trusted"},{"name":"trigger_snapshot"}]}`},
		{[]string{"set_recovery_threshold", "recovery_threshold=2", "remove_member", "member_id=" + strings.ToUpper(paddedID("2f1a"))},
			`{"actions":[{"args":{"recovery_threshold":2},"name":"set_recovery_threshold"},{"args":{"member_id":"` + paddedID("2f1a") + `"},"name":"remove_member"}]}`},
	} {
		var v any
		got := flags.gov(t, append([]string{"draft"}, c.line...)...).Exits(cmdutil.ExitOK).
			Decode(&v)
		if encodeJSON(v) != c.want || strings.Contains(got.Out, `\u003c`) {
			t.Errorf("got %s\nwant %s", got.Out, c.want)
		}
	}
	for line, want := range map[string]string{
		"set_usr":                              "no action \"set_usr\"",
		"set_user":                             "set_user needs cert",
		"set_user userdata=1":                  "has no argument \"userdata\"",
		"cert=x set_user":                      "want the name of an action",
		"set_user cert=" + dir + "/nosuch.pem": "nosuch.pem",
		"set_user cert=" + dir +
			"/erin_privk.pem": "it holds a private key, not a certificate",
		"set_member cert=" + both + " encryption_pub_key=" + dir +
			"/erin_cert.pem": "erin_cert.pem: ",
		"set_recovery_threshold recovery_threshold=two":                    "is not JSON",
		"set_recovery_threshold recovery_threshold=2 recovery_threshold=3": "given twice",
	} {
		flags.gov(t, append([]string{"draft"}, strings.Fields(line)...)...).Fails().PrintsOnly("").
			PrintsStderr(want)
	}
	runCLI(t, "gov", "draft").Exits(cmdutil.ExitOK).
		Prints("\nset_user cert=CERTIFICATE [user_data=JSON]\n")
}

func encodeJSON(v any) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // it was just decoded
	return strings.TrimSpace(b.String())
}

// The error describes the file, and a private key does not leave the machine.
func TestMalformedProposalIsExplained(t *testing.T) {
	refusal := `500 InternalError "TypeError: cannot read property 'Symbol.iterator' of undefined\n    at validate"`
	flags := startService(t, &fakeService{refuse: refusal})
	path := filepath.Join(t.TempDir(), "p.json")
	for text, want := range map[string]string{
		`{"action":[]}`:                         `p.json: it has no list "actions": a proposal is {"actions":[`,
		`{"actions":[{"Name":"x"}]}`:            `action 1 has no "name"`,
		"{\"actions\":[\n  // now\n]}":          "p.json: it is not JSON: line 2, column 3: a comment",
		"{\"actions\":[\n  {\"name\":\"a\"},]}": "the comma before the closing bracket is one too many",
		``:                                      "it is not JSON: line 1, column 1: it is empty",
		`{"actions":[{"name":"x"}]}`:            "the service answered 500",
		`{"actions":[{"name":"set_user","args":{"cert":"-----BEGIN EC PRIVATE KEY-----\n"}}]}`: "cert in action 1 holds a private key",
	} {
		fixture.Write(t, path, text)
		got := flags.gov(t, "propose", path).Exits(cmdutil.ExitError).PrintsStderr(want)
		if want != "the service answered 500" && strings.Contains(got.Errs, "at validate") {
			t.Errorf("%+v %+v", text, got)
		}
	}
}

// A member who was voted in with such a key is told what to do.
func TestKeyThatGetsNoShare(t *testing.T) {
	f := &cannedService{answers: map[string]string{}}
	flags := startService(t, f)
	text := fixture.File(t, flags[5])
	cert := pki.Parse(t, text)
	flags.gov(t, "activate").Exits(cmdutil.ExitError).PrintsStderr("no such thing")
	f.answers["/gov/service/members"] = `{"value":[{"memberId":"` + keys.CertID(cert.Raw) +
		`","publicEncryptionKey":"-----BEGIN PUBLIC KEY-----"}]}`
	flags.gov(t, "activate").Exits(cmdutil.ExitError).
		PrintsStderr("`concordat keygen --enc-key` makes one")
}
