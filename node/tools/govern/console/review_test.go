package console

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// TestAYesForAnIncompletePageIsAskedFor: the page says what it lacks, and so does the terminal.
// A no needs no question.
func TestAYesForAnIncompletePageIsAskedFor(t *testing.T) {
	const rows = `"valid":true,"applies":true,"changes":[{"table":"t","rows":[{"key":"k",%s}]}]`
	for preview, want := range map[string]string{
		`{"omitted":{},` + fmt.Sprintf(rows, `"omitted":7`) + `}`: "7 lines are not shown",
		``: "did not try the proposal",
	} {
		s, c := newFakeService(t)
		var said string
		c.Member, c.ConfirmSigning = member(t), func(_ context.Context, what string) error {
			said = what
			return nil
		}
		if s.texts["proposals/p/preview"] = preview; preview == "" {
			delete(s.texts, "proposals/p/preview")
		}
		var d proposalDetail
		fixture.Check(t, callConsole(t, c, "proposal", `{"id":"p"}`, &d))
		fixture.Contains(t, d.Incomplete, want)
		fixture.Contains(t, d.Unverified, "not checked against the proposer's signature")
		cast := `{"id":"p","digest":"` + d.Digest + `",`
		fixture.Fails(t, callConsole(t, c, "vote", cast+`"yes":true}`, nil), want)
		fixture.Equal(t, len(s.signed), 0)
		fixture.Check(t, callConsole(t, c, "vote", cast+`"yes":false}`, &submitResult{}))
		fixture.Check(t, callConsole(t, c, "vote", cast+`"yes":true,"anyway":true}`,
			&submitResult{}))
		fixture.Equal(t, len(s.signed), 2)
		fixture.Contains(t, said, "vote yes", want)
	}
}

// TestThePageGetsCodeFromTheSignedText: also if the node's preview leaves it out, and with marks
// for what would hide it.
func TestThePageGetsCodeFromTheSignedText(t *testing.T) {
	s, c := newFakeService(t)
	c.Member = member(t)
	text := `{"actions":[{"name":"set_constitution","args":{"constitution":"/**/` +
		strings.Repeat(" ", 300) + `a();//\u2028b();\n","extra":"unread"}}]}`
	s.texts["proposals/p/actions"] = text
	var d proposalDetail
	fixture.Check(t, callConsole(t, c, "proposal", `{"id":"p"}`, &d))
	var draft draftPreview
	fixture.Check(t, callConsole(t, c, "try", fmt.Sprintf(`{"text":%q}`, text), &draft))
	for _, diffs := range [][]rowDiff{d.Diffs, draft.Diffs} {
		fixture.Equal(t, fmt.Sprint(diffs[0].Lines[len(diffs[0].Lines)-2:]),
			"[{0 1 +/**/⟨300 spaces⟩a();//⟨U+2028⟩} {0 0 +⟨continued⟩ b();}]")
	}
	fixture.Contains(t, d.Unverified, "disagree about public:ccf.gov.constitution")
	fixture.Contains(t, d.Text, "/**/⟨300 spaces⟩a();")
	if len(d.Arguments) != 1 || d.Arguments[0].Name != "extra" {
		t.Errorf("arguments: %+v", d.Arguments)
	}
}

func TestAProposalThatCannotPassSaysSo(t *testing.T) {
	s, c := newFakeService(t)
	const open = `{"proposalId":"p","proposalState":"Open","proposerId":"m","ballotCount":3}`
	s.texts["proposals/p"], s.texts["proposals"] = open, `{"value":[`+open+`]}`
	s.texts["proposals/p/preview"] = `{"warnings":[{"code":"CannotPass",
		"text":"It cannot pass: 1 yes, 2 no, 2 needed."}]}`
	var list []proposalSummary
	fixture.Check(t, callConsole(t, c, "proposals", "null", &list))
	var d proposalDetail
	fixture.Check(t, callConsole(t, c, "proposal", `{"id":"p"}`, &d))
	fixture.Equal(t, list[0].CannotPass, "cannot pass: 1 yes, 2 no, 2 needed")
	fixture.Equal(t, d.CannotPass, list[0].CannotPass)
}

func TestTheOpeningComesWithASummary(t *testing.T) {
	s, c := newFakeService(t)
	var summary string
	fixture.Check(t, callConsole(t, c, "summary", "null", &summary))
	fixture.Contains(t, summary, "Members:", "Recovery threshold:", "Constitution:")
	for text, want := range map[string]string{
		`{"actions":[{"name":"transition_service_to_open"}]}`: summary, proposal: "",
	} {
		s.texts["proposals/p/actions"] = text
		var d proposalDetail
		fixture.Check(t, callConsole(t, c, "proposal", `{"id":"p"}`, &d))
		fixture.Equal(t, d.Opens, want)
	}
}
