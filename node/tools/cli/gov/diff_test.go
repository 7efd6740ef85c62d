package gov_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// cannedService answers paths with fixed texts, and notes the requests.
type cannedService struct {
	answers map[string]string
	asked   []string
}

func (f *cannedService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.asked = append(f.asked, r.Method+" "+r.URL.Path)
	text, ok := f.answers[r.URL.Path]
	if !ok {
		w.WriteHeader(http.StatusNotFound)
		text = `{"error":{"code":"ResourceNotFound","message":"no such thing"}}`
	}
	fmt.Fprint(w, text)
}

// open adds an open proposal p1, as a node tells it that gives no signatures.
func (f *cannedService) open(text, preview string) {
	const p1 = "/gov/members/proposals/p1"
	f.answers[p1] = `{"proposalId":"p1","proposalState":"Open","proposerId":"m"}`
	f.answers[p1+"/actions"], f.answers[p1+"/preview"] = text, preview
	f.answers["/gov/service/members"] = `{"value":[]}`
}

const codeUnverified = "WARNING Unverified: The text was not checked against the proposer's signature. This node does not give it: no such thing\n"

const previewed = `{"proposalId":"p1","proposerId":"m","transactionId":"2.9","valid":true,"applies":true,
"resolution":{"now":{"state":"Open"},"afterYesOf":[{"memberId":"aaaaaaaaaaaa","state":"Accepted"}],"votes":{},"voteFailures":{}},
"warnings":[{"code":"MemberDemoted","text":"Member x would be demoted."}],"effects":[{"name":"triggerSnapshot","text":"A snapshot."}],"drops":["p2"],
"changes":[{"table":"public:ccf.gov.users.info","rows":[{"key":"k","change":"changed","lines":["-old","+new\u001b[31m"]}]}],"truncated":false}`

// TestDiff: warnings come first, lines are unchanged, and no text can steer a terminal.
func TestDiff(t *testing.T) {
	f := &cannedService{answers: map[string]string{}}
	f.open(`{"actions":[]}`, previewed)
	flags := startService(t, f)[:4]
	got := flags.gov(t, "diff", "p1")
	want := codeUnverified + "\nTo check:\nWARNING MemberDemoted: Member x would be demoted.\n\nIf proposal p1 were accepted, on the state of transaction 2.9:\n\nWith today's votes: Open\n" +
		"  and one more yes, of aaaaaaaa…: Accepted\n\nA snapshot.\n\nOpen proposals that would be dropped: p2\n\npublic:ccf.gov.users.info\n  k is changed\n  -old\n  +new⟨U+001B⟩[31m\n"
	got.Exits(cmdutil.ExitOK).PrintsOnly(want)
	var p struct{ Warnings []struct{ Code string } }
	flags.gov(t, "diff", "p1", "--output", "json").Exits(cmdutil.ExitOK).Decode(&p)
	fixture.Equal(t, p.Warnings[1].Code, "MemberDemoted", p)
	flags.gov(t, "diff", "p9").Exits(cmdutil.ExitError).PrintsStderr("no such thing")
}

// TestDryRun: a proposal that would be refused, or would fail, gives exit code 4 and the reason.
// The command only asks for a preview.
func TestDryRun(t *testing.T) {
	for answer, want := range map[string]struct {
		code      int
		out, errs string
	}{
		previewed: {cmdutil.ExitOK, "WARNING MemberDemoted", ""},
		`{"transactionId":"2.9","valid":false,"refusal":"no such action","applies":false}`: {cmdutil.ExitRefused, "Not valid: no such action", "would be refused"},
		`{"transactionId":"2.9","valid":true,"applies":false,"failure":"Error: no"}`:       {cmdutil.ExitRefused, "It would fail: Error: no", "could not be carried out"},
	} {
		f := &cannedService{answers: map[string]string{"/gov/members/proposals:preview": answer}}
		flags := startService(t, f)
		text := fixture.Save(t, "p.json", `{"actions":[]}`)
		flags.gov(t, "propose", text, "--dry-run").Exits(want.code).Prints(want.out).
			PrintsStderr(want.errs)
		fixture.SlicesEqual(t, f.asked, []string{
			"POST /gov/members/proposals:preview", "GET /gov/service/members",
			"GET /gov/service/former-members",
		})
	}
}

// TestBundleIsCheckedHere: an application that cannot work is not sent, except on request.
func TestBundleIsCheckedHere(t *testing.T) {
	f := &cannedService{answers: map[string]string{"/gov/members/proposals:preview": previewed}}
	flags := startService(t, f)
	text := filepath.Join(t.TempDir(), "p.json")
	proposal := `{"actions":[{"name":"trigger_snapshot"},{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{"/a":{"get":{"js_module":"nosuch.js"}}}},"modules":[]}}}]}`
	fixture.Write(t, text, proposal)
	flags.gov(t, "propose", text, "--dry-run").Exits(cmdutil.ExitError).
		PrintsStderr("the application in action 1: ", "--unchecked")
	fixture.Equal(t, len(f.asked), 0, f.asked)
	flags.gov(t, "propose", text, "--dry-run", "--unchecked").Exits(cmdutil.ExitOK)
}

// The bundle that is checked is the one that the constitution reads, whatever is beside it.
func TestBundleCheckReadsNamesAsJavaScriptDoes(t *testing.T) {
	const broken = `{"metadata":{"endpoints":{"/a":{"get":{"js_module":"nosuch.js"}}}},"modules":[]}`
	const deploy = `{"name":"set_js_app","args":{"bundle":` + broken + `}}`
	f := &cannedService{answers: map[string]string{"/gov/members/proposals:preview": previewed}}
	flags := startService(t, f)
	for _, proposal := range []string{
		`{"actions":[` + deploy + `],"Actions":[]}`,
		`{"actions":[{"name":"set_js_app","NAME":"other","args":{"bundle":` + broken + `}}]}`,
		`{"actions":[` + deploy + `,{"name":"ours","args":[]}]}`,
	} {
		flags.gov(t, "propose", fixture.Save(t, "p.json", proposal), "--dry-run").
			Exits(cmdutil.ExitError).PrintsStderr("the application in action 0: ")
	}
	ignored := fixture.Save(t, "p.json", `{"actions":[],"Actions":[`+deploy+`]}`)
	flags.gov(t, "propose", ignored, "--dry-run").Exits(cmdutil.ExitOK)
}

// TestShowReadsLikeASentence: actions, ballots and history of a proposal, also from a service that
// has no history.
func TestShowReadsLikeASentence(t *testing.T) {
	f := &cannedService{answers: map[string]string{
		"/gov/members/proposals/p1":            `{"ballotCount":4,"proposalId":"p1","proposalState":"Open","proposerId":"aaaaaaaaaaaa"}`,
		"/gov/members/proposals/p1/actions":    `{"actions":[{"name":"remove_user","args":{"user_id":"u1"}},{"name":"add_snp_measurement","args":{"measurement":"ab"}},{"name":"ours","args":{"n":1.0}}]}`,
		"/gov/service/members":                 `{"value":[{"memberId":"aaaaaaaaaaaa","status":"Active"},{"memberId":"b","status":"Active"},{"memberId":"c","status":"Active"},{"memberId":"d","status":"Accepted"}]}`,
		"/gov/members/proposals/p1/ballots/b":  "export function vote (proposal, proposerId) { return false }",
		"/gov/members/proposals/p1/ballots/c":  "export function vote(p) {\n  return p.length > 5;\n}\n",
		"/gov/members/proposals/p1/ballots/d":  "export function vote(p, i) { return true; }",
		"/gov/members/proposals/p1/history":    `{"proposalId":"p1","events":[{"what":"proposed","memberId":"aaaaaaaaaaaa","transactionId":"2.7","createdAt":0}]}`,
		"/gov/members/proposals/p1/ballots/no": "",
	}}
	flags := startService(t, f)[:4]
	got := flags.gov(t, "show", "p1")
	want := codeUnverified + `p1 Open: 4 ballots
Proposed by aaaaaaaa…

Actions, which take effect together or not at all:
  1. remove_user: Removes user u1, if there is such a user.
  2. add_snp_measurement: Lets nodes join that show this snp measurement: {"measurement":"ab"}. All other open proposals are dropped.
  3. ours: An action that the default constitution does not have, with {"n":1.0}: read the service's constitution.

Ballots:
  b: no
  c: decides by a script
    | export function vote(p) {
    |   return p.length > 5;
    | }
  d: yes (not counted: not an active member)
  1 of members who were removed since: not counted

History:
  2.7 proposed by aaaaaaaa…, signed at 1970-01-01T00:00:00Z by its clock
`
	got.Exits(cmdutil.ExitOK).PrintsOnly(want)
	delete(f.answers, "/gov/members/proposals/p1/history")
	var d struct {
		ProposalState string
		Actions       []struct{ Name, Sentence string }
		Ballots       []struct{ Vote, Source string }
		History       []any
	}
	flags.gov(t, "show", "p1", "--output", "json").Exits(cmdutil.ExitOK).Decode(&d)
	if d.ProposalState != "Open" || len(d.Actions) != 3 || len(d.Ballots) != 3 || d.History == nil {
		t.Errorf("%+v", d)
	}
}

// TestVoteThatEndsTheSession: a vote that counted is not reported as failed because of a new
// primary.
func TestVoteThatEndsTheSession(t *testing.T) {
	lost := 3
	p := &fakeService{status: "Committed"}
	flags := startService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/node/tx" && lost > 0 {
			lost--
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprint(w,
				`{"error":{"code":"SessionConsistencyLost","message":"Potential loss of session consistency."}}`)
			return
		}
		p.ServeHTTP(w, r)
	}))
	got := flags.gov(t, "vote", "p1", "--no").Exits(cmdutil.ExitOK).PrintsNoStderr().
		Prints("transaction 2.9, committed")
	fixture.Equal(t, lost, 0, got)
}

// If no node can be asked any more, the recorded vote is still printed, with exit code 3.
func TestVoteOnANodeThatStops(t *testing.T) {
	p := &fakeService{status: "Committed"}
	flags := startService(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/node/tx" {
			panic(http.ErrAbortHandler)
		}
		p.ServeHTTP(w, r)
	}))
	flags.gov(t, "vote", "p1", "--no").Exits(cmdutil.ExitNotReady).Prints("not committed yet").
		PrintsStderr("the service recorded it as transaction 2.9", "--url")
}

// A name with another spelling is another name.
func TestShowReadsWhatTheConstitutionReads(t *testing.T) {
	for name, text := range map[string]string{
		"outer": `{"actions":[{"name":"remove_member","args":{"member_id":"victim"}}],"Actions":[{"name":"trigger_snapshot"}]}`,
		"inner": `{"actions":[{"name":"remove_member","args":{"member_id":"victim"},"Name":"trigger_snapshot"}]}`,
	} {
		f := &cannedService{answers: map[string]string{
			"/gov/members/proposals/p1":         `{"ballotCount":0,"proposalId":"p1","proposalState":"Open","proposerId":"m"}`,
			"/gov/members/proposals/p1/actions": text,
			"/gov/service/members":              `{"value":[]}`,
		}}
		t.Run(name, func(t *testing.T) {
			startService(t, f)[:4].gov(t, "show", "p1").Prints("Removes member victim")
		})
	}
}

// The text of a proposer or voter cannot steer the terminal of its readers.
func TestControlCharactersAreEscaped(t *testing.T) {
	const evil = `\u001b[2J`
	f := &cannedService{answers: map[string]string{}}
	f.open(`{"actions":[]}`, `{"proposalId":"p1","proposerId":"m","transactionId":"2.9","valid":false,"refusal":"r`+evil+`","applies":false,"failure":"f`+evil+`",
"resolution":{"now":{"failure":"n`+evil+`"},"afterYesOf":[],"votes":{},"voteFailures":{"m":{"reason":"v`+evil+`"}}},
"warnings":[{"code":"NoLongerValid","text":"w`+evil+`"}],"effects":[],"drops":[],"changes":[],"truncated":false}`)
	got := startService(t, f)[:4].gov(t, "diff", "p1").Prints("Not valid: r")
	for _, where := range []string{"r", "f", "n", "v", "w"} {
		if strings.Contains(got.Out, where+"\x1b[2J") {
			t.Errorf("an escape sequence passes at %q", where)
		}
	}
}
