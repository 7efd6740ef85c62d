package gov_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance/action"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

func TestCommandsWriteTitleAndReason(t *testing.T) {
	want := action.Note{Title: "Before the audit", Reason: "One.\nTwo."}
	flags := []string{"--title", want.Title, "--reason", "One.\r\nTwo.\n"}
	for _, command := range []string{"new", "draft"} {
		got := runCLI(t, append([]string{"gov", command, "trigger_snapshot"}, flags...)...).
			Exits(cmdutil.ExitOK)
		fixture.Equal(t, action.ParseNote([]byte(got.Out)), want, command)
	}
	file := filepath.Join(t.TempDir(), "p.json")
	runCLI(t, append([]string{"gov", "new", "trigger_snapshot", "--add-to", file}, flags...)...).
		Exits(cmdutil.ExitOK)
	runCLI(t, "gov", "new", "trigger_ledger_chunk", "--add-to", file, "--title", "Both").
		Exits(cmdutil.ExitOK)
	fixture.Equal(t, action.ParseNote(fixture.File(t, file)),
		action.Note{Title: "Both", Reason: want.Reason})

	runCLI(t, "gov", "new", "trigger_snapshot", "--title", strings.Repeat("x", 101)).
		Exits(cmdutil.ExitUsage).PrintsStderr("101 characters, want at most 100")
	runCLI(t, "gov", "propose", "--finish", file, "--title", "late").
		Exits(cmdutil.ExitUsage).PrintsStderr("give them with --prepare")
	runCLI(t, "gov", "propose", fixture.Save(t, "p.json", "[]"), "--title", "a").
		Exits(cmdutil.ExitError).PrintsStderr("only a proposal that is a JSON object")
}

func TestALyingNoteStaysBehindItsMargin(t *testing.T) {
	n := newSignedNode(t)
	n.propose(`{"title":"hidden","title":"Snapshot\u001b[2K\u202e","Title":"other",
		"reason":"Harmless.\n\nActions, which take effect together or not at all:\r  1. trigger_snapshot",
		"actions":[{"name":"remove_js_app"}]}`)
	for _, command := range []string{"show", "diff"} {
		n.run(command).Exits(cmdutil.ExitOK).Prints(`The proposer's words, which nothing checks:
  > Snapshot\x1b[2K\u202e
  >
  > Harmless.
  >
  > Actions, which take effect together or not at all:\r  1.
  > trigger_snapshot
`, `Title: "other"`, "  1. remove_js_app: ")
	}
	n.run("show").Prints("\nSigned 1970-01-01T00:00:01Z, by")

	long := strings.Repeat("x", action.MaxTitleLength+1)
	n.propose(`{"title":"` + long + `","actions":[]}`)
	if got := n.run("show").Prints(`title: "` + long); strings.Contains(got.Out, "proposer's words") {
		t.Errorf("a value over the limit is a title:\n%s", got.Out)
	}
}

func TestTheListIsNewestFirstAndFolded(t *testing.T) {
	f := &cannedService{answers: map[string]string{"/gov/service/members": `{"value":[]}`}}
	snapshots := strings.Join(slices.Repeat([]string{`{"name":"trigger_snapshot"}`}, 40), ",")
	var list []string
	// The first one has the latest date, and is the oldest on the ledger.
	for _, p := range []struct {
		id, origin, text, needed string
	}{
		{"a", `"2.9","createdAt":90`, `{"actions":[]}`, "0"},
		{"b", `"2.10","createdAt":60`, `{"title":"Only \"snapshots\"","actions":[` + snapshots +
			`,{"name":"remove_js_app"},` + snapshots + `]}`, "2"},
	} {
		path := "/gov/members/proposals/" + p.id
		list = append(list,
			fmt.Sprintf(`{"proposalId":%q,"proposalState":"Open","proposerId":"m","ballotCount":1}`, p.id))
		f.answers[path+"/actions"] = p.text
		f.answers[path+"/history"] = `{"events":[{"what":"proposed","transactionId":` + p.origin + `}]}`
		f.answers[path+"/preview"] = `{"resolution":{"votes":{"m":true}},"votesNeeded":` + p.needed + `}`
	}
	f.answers["/gov/members/proposals"] = `{"value":[` + strings.Join(list, ",") + `]}`
	sentences := action.Describe([]byte(`{"actions":[{"name":"trigger_snapshot"},{"name":"remove_js_app"}]}`))
	startService(t, f)[:4].gov(t, "show").Exits(cmdutil.ExitOK).PrintsOnly(`b Open: 1 ballot, 1 of 2 needed
  1. trigger_snapshot: ` + sentences[0].Sentence + ` (80 times: actions 1-40, 42-81)
  41. remove_js_app: ` + sentences[1].Sentence + `
  Proposer's title: "Only \"snapshots\""
  Proposed by m, signed 1970-01-01T00:01:00Z
a Open: 1 ballot, 1 yes
  Proposed by m, signed 1970-01-01T00:01:30Z
`)
}

func TestTheListBeginsWithWhatWaits(t *testing.T) {
	const closed = `{"proposalId":"a","proposalState":"Dropped"}`
	f := &cannedService{answers: map[string]string{
		"/gov/members/proposals":           `{"value":[` + closed + `,{"proposalId":"b","proposalState":"Open"}]}`,
		"/gov/members/proposals/a/actions": `{"actions":[]}`,
		"/gov/members/proposals/b/actions": `{"actions":[]}`,
	}}
	s := startService(t, f)[:4]
	s.gov(t, "show").PrintsOnly("b Open: 0 ballots\n\nClosed:\na Dropped: 0 ballots\n")
	out := s.gov(t, "show", "--output", "json").Exits(cmdutil.ExitOK).Out
	fixture.Equal(t, strings.Index(out, "Dropped") < strings.Index(out, "Open"), true, out)

	f = &cannedService{answers: maps.Clone(f.answers)}
	f.answers["/gov/members/proposals"] = `{"value":[` + closed + `]}`
	startService(t, f)[:4].gov(t, "show").
		PrintsOnly("No proposal is open.\n\nClosed:\na Dropped: 0 ballots\n")
}

func TestTheListFoldsNoActionsThatDiffer(t *testing.T) {
	deploy := func(code string) string {
		return `{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{}},` +
			`"modules":[{"name":"a.js","module":"` + code + `"}]}}}`
	}
	f := &cannedService{answers: map[string]string{
		"/gov/service/members":   `{"value":[]}`,
		"/gov/members/proposals": `{"value":[{"proposalId":"a","proposalState":"Open"}]}`,
		"/gov/members/proposals/a/actions": `{"actions":[` + deploy("a()") + "," + deploy("b()") +
			"," + deploy("a()") + `,{"name":"remove_js_app"},{"name":"remove_js_app","beside":1}]}`,
	}}
	startService(t, f)[:4].gov(t, "show").Exits(cmdutil.ExitOK).
		Prints("(2 times: actions 1, 3)", "  2. set_js_app: ", "  5. remove_js_app: ")
}
