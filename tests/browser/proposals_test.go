package browser

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance/action"
	"concordat/js-apps/bundle"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// proposeWithNote submits actions for a member, who also votes for them.
func proposeWithNote(s *service.Service, by int, note action.Note, actions ...service.Action) {
	s.Helper()
	text := fixture.Must(note.AddTo(fixture.Encode(s, map[string]any{"actions": actions})))(s)
	c := s.Client(s.Leader())
	p := fixture.Must(c.Propose(s.Context(), s.Member(by), text))(s)
	fixture.Must(c.Vote(s.Context(), s.Member(by), p.ID, client.BallotYes))(s)
}

// changedApp returns the action that deploys an application with one more line in a file.
func changedApp(t *testing.T, app, file string, line int, text string) service.Action {
	dir := t.TempDir()
	fixture.Check(t, os.CopyFS(dir, os.DirFS(app)))
	lines := strings.Split(string(fixture.File(t, dir, file)), "\n")
	lines = slices.Insert(lines, line-1, text)
	fixture.Write(t, filepath.Join(dir, file), strings.Join(lines, "\n"))
	built := fixture.Must(fixture.Must(bundle.Build(dir))(t).JSON())(t)
	return service.Action{Name: "set_js_app", Args: service.Args{"bundle": json.RawMessage(built)}}
}

// checkOrder checks that a part of the page has texts in this order.
func (p *tab) checkOrder(selector string, texts ...string) {
	p.Helper()
	all := eval[string](p, "document.querySelector('"+selector+"').innerText")
	rest := all
	for _, text := range texts {
		var found bool
		if _, rest, found = strings.Cut(rest, text); !found {
			p.Fatalf("%q is missing or out of order in\n%s", text, all)
		}
	}
}

func TestProposalsAreReadAtAGlance(t *testing.T) {
	app := fixture.Must(filepath.Abs(filepath.Join(root, service.Register)))(t)
	s := service.Start(t, service.Options{App: app, Members: 3})
	user := service.CertID(t, s.Read("user0_cert.pem"))
	proposeWithNote(s, 2, action.Note{}, service.Action{Name: "trigger_ledger_rekey"})
	proposeWithNote(s, 2, action.Note{Title: "Auditor's role for the annual review"}, service.Action{
		Name: "set_user_data",
		Args: service.Args{"user_id": user, "user_data": service.Args{"role": "auditor"}},
	})
	proposeWithNote(s, 0, action.Note{
		Title:  "Register 1.4: say who owns this code",
		Reason: "Asked for in the December review. No endpoint changes.",
	}, changedApp(t, app, "src/register.js", 9, "// Maintained by the operations team."))

	p := openConsole(s, "member1")
	p.press("Proposals")
	p.waitText("Recently closed")
	p.checkOrder("main", "3 proposals wait for your vote", "Deploy an application",
		"Proposer's title: Register 1.4", "proposed by member0", "1 of 2 needed", "Auditor's role",
		"1 of 2 needed", "proposed by member2", "Recently closed")
	p.auditAccessibility("console-queue")
	p.press("Deploy an application")
	p.waitText("Your yes decides")
	p.checkOrder("main", "What it does", "The proposer's words", "December review", "1 of 2 needed",
		"/register.js is changed", "+// Maintained by", "Vote yes")
	fixture.Equal(t, eval[string](p, `[...document.querySelectorAll(".lines .at")].map(
		(e) => (e.dataset.old ?? "") + ":" + (e.dataset.new ?? "")).join(" ")`),
		": 6:6 7:7 8:8 :9 9:10 10:11 11:12")
	p.auditAccessibility("console-titled")

	const lie = `Snapshots <img src=x onerror=document.title='broken'>`
	snapshots := slices.Repeat([]service.Action{{Name: "trigger_snapshot"}}, 40)
	proposeWithNote(s, 0, action.Note{
		Title: lie + "\u202e\x1b[2K", Reason: "</blockquote>\nWhat it does\n" + strings.Repeat("W", 300),
	}, slices.Concat(snapshots, []service.Action{{Name: "remove_js_app"}}, snapshots)...)
	const does = "Make a snapshot (80 times); Remove the application"
	p.press("Proposals")
	p.waitText("Proposer's title: " + lie + `\u202e\x1b[2K`)
	p.auditAccessibility("console-queue-hostile")
	p.press(does)
	p.waitText("80 times: actions 1-40, 42-81")
	fixture.Equal(t, eval[string](p, "document.querySelector('h1').innerText"), does)
	p.checkOrder("blockquote", lie, "</blockquote>\nWhat it does")
	fixture.Equal(t, eval[int](p, "document.querySelectorAll('.steps > li, img').length"), 2)
	p.auditAccessibility("console-titled-hostile")
}

// TestANoteIsSignedAsItWasTyped: a change after the dry run needs another one.
func TestANoteIsSignedAsItWasTyped(t *testing.T) {
	s := service.Start(t, service.Options{Members: 2})
	user := service.CertID(t, s.Read("user0_cert.pem"))
	p := openConsole(s, "member0")
	p.waitText("Nothing waits for your vote")
	eval[bool](p, `location.hash = "#/new/remove_user/user_id=`+user+`"; true`)
	p.waitText("Add an action first")
	p.press("Add")
	p.waitText("Look first")
	p.typeInto("Title", `Offboard "user0"`)
	p.press("What would it do?")
	p.waitText("You sign the text with the digest")
	p.typeInto("Reason", "Left in May.\nAsked by HR.")
	p.waitText("Look first")
	p.press("What would it do?")
	p.waitText("You sign the text with the digest")
	p.press("Propose only")
	p.waitText("0 of 2 needed")
	id := eval[string](p, `location.hash.split("/")[2]`)
	text := fixture.Must(s.Client(s.Leader()).Actions(t.Context(), id))(t)
	fixture.Equal(t, action.ParseNote(text),
		action.Note{Title: `Offboard "user0"`, Reason: "Left in May.\nAsked by HR."})
	fixture.Contains(t, string(text), user)
}
