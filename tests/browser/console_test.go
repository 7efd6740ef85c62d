package browser

import (
	"bufio"
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/bundle"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// openConsole starts the pages for a member and opens them.
func openConsole(s *service.Service, member string) *tab {
	return openTab(s, startPageServer(s, "console", "--url", s.Leader().URL, "--service-cert",
		s.File("service_cert.pem"), "--member-cert", s.File(member+"_cert.pem"),
		"--member-key", s.File(member+"_privk.pem")))
}

var address = regexp.MustCompile(`http://127\.0\.0\.1:\d+/#enter=\w+`)

// startPageServer starts a command that serves pages until the test ends, and returns its address.
func startPageServer(t testing.TB, args ...string) string {
	t.Helper()
	c := service.Command(t, args...)
	in := fixture.Must(c.StdinPipe())(t) // Enter would print another address
	out := fixture.Must(c.StdoutPipe())(t)
	fixture.Check(t, c.Start())
	t.Cleanup(func() { in.Close(); c.Process.Kill(); c.Wait() })
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if found := address.FindString(lines.Text()); found != "" {
			return found
		}
	}
	t.Fatalf("concordat %v printed no address", args)
	return ""
}

func TestAMemberVotesAUserInByKeyboard(t *testing.T) {
	s := service.Start(t, service.Options{App: service.Register, Members: 2})
	dir := t.TempDir()
	service.Run(t, "keygen", "--name", "carol", "--dir", dir)
	cert := fixture.File(t, filepath.Join(dir, "carol_cert.pem"))
	p := openConsole(s, "member0")
	p.waitText("Nothing waits for your vote")
	p.auditAccessibility("console-proposals")
	p.press("New proposal")
	p.selectOption("What should change?", "Add a user")
	p.typeInto("cert", string(cert))
	p.press("Add")
	p.press("What would it do?")
	p.waitText("What it would change")
	p.auditAccessibility("console-new")
	p.press("Propose, and vote yes")
	p.waitText("You voted yes")

	other := openConsole(s, "member1")
	other.waitText("1 proposal waits for your vote")
	other.press("Add user carol")
	other.waitText("Your yes decides")
	other.auditAccessibility("console-proposal")
	other.press("Vote yes")
	other.waitText("Accepted.")
	users := fixture.Must(s.Client(s.Leader()).Users(context.Background()))(t)
	if len(users) != 2 {
		t.Errorf("the service has users %v, want one more", users)
	}
	other.press("Members")
	other.waitText("carol")
}

// TestAFailedVoteIsShown: the proposal stands, so the page says why the vote does not.
func TestAFailedVoteIsShown(t *testing.T) {
	s := service.Start(t, service.Options{Members: 2})
	p := openConsole(s, "member0")
	p.waitText("Nothing waits for your vote")
	p.press("New proposal")
	p.selectOption("What should change?", "Add a user")
	p.typeInto("cert", string(s.Read("user0_cert.pem")))
	p.press("Add")
	p.press("What would it do?")
	p.waitText("You sign the text")
	eval[bool](p, `{ const send = fetch; globalThis.fetch = (to, how) => {
		if (to !== "/api/vote") return send(to, how);
		globalThis.fetch = send;
		return send(to, {...how, body: how.body.replace(/"id":"\w+"/, '"id":"unknown"')}) }; true }`)
	p.press("Propose, and vote yes")
	p.waitText("Proposed, but your vote failed")
	p.waitText("unknown")
	p.auditAccessibility("console-unvoted")
	p.press("Open the proposal")
	p.press("Vote yes")
	p.waitText("You voted yes")
}

// propose submits one action for a member, who also votes for it.
func propose(s *service.Service, by int, name string, args service.Args) {
	s.Helper()
	text := fixture.Must(json.Marshal(map[string]any{
		"actions": []service.Action{{Name: name, Args: args}},
	}))(s)
	c := s.Client(s.Leader())
	p := fixture.Must(c.Propose(s.Context(), s.Member(by), text))(s)
	_, err := c.Vote(s.Context(), s.Member(by), p.ID, client.BallotYes)
	fixture.Check(s, err)
}

// TestMemberTextIsEscaped: names and data with markup, or with characters that turn the text,
// are shown as they were written. A report of the policy fails each test, see openTab.
func TestMemberTextIsEscaped(t *testing.T) {
	s := service.Start(t, service.Options{Members: 2})
	const markup = "<img src=x onerror=document.title='broken'>"
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), markup,
		keys.ValidForDays(time.Now(), 9))
	fixture.Check(t, err)
	propose(s, 0, "set_user", service.Args{
		"cert": string(cert), "user_data": map[string]any{"note": markup + "\u202enrut"},
	})
	p := openConsole(s, "member1")
	p.waitText("1 proposal waits for your vote")
	p.press("Add user " + markup)
	p.waitText(markup + `\u{202e}nrut`)
	p.press("Vote yes")
	p.waitText("Accepted.")
	p.press("Members and users")
	p.waitText(markup)
	if found := eval[string](p, "document.title + document.querySelectorAll('img').length"); found !=
		"Concordat console0" {
		t.Errorf("title and images of the page: %s", found)
	}
}

// TestFailingProposalIsFlaggedBeforeTheVote: with a yes it would be accepted, and then do nothing.
func TestFailingProposalIsFlaggedBeforeTheVote(t *testing.T) {
	s := service.Start(t, service.Options{Members: 2})
	propose(s, 0, "set_recovery_threshold", service.Args{"recovery_threshold": 9})
	p := openConsole(s, "member1")
	p.press("Recover with 9 shares")
	p.waitText("As things are it would fail")
	text := eval[string](p, "document.querySelector('main').innerText")
	fails, vote := strings.Index(text, "It would fail"), strings.Index(text, "Vote yes")
	if fails < 0 || vote < fails || strings.Contains(text, "Your yes decides") {
		t.Errorf("the page says\n%s", text)
	}
}

// TestVoteWaitsForChangedPreview: if another proposal changed what this one would do, a vote signs
// nothing before the page said so.
func TestVoteWaitsForChangedPreview(t *testing.T) {
	s := service.Start(t, service.Options{Members: 2})
	id := service.CertID(t, s.Read("user0_cert.pem"))
	propose(s, 0, "remove_user", service.Args{"user_id": id})
	p := openConsole(s, "member1")
	p.press("Remove user")
	p.waitText("Your yes decides")
	s.Pass(service.Action{Name: "remove_user", Args: service.Args{"user_id": id}})
	p.press("Vote yes")
	p.waitText("Nothing was signed")
	p.waitText("The state has moved on since you opened this proposal")
	p.waitText("No longer: Certificate of a user " + id + " is removed")
	p.press("Vote yes")
	p.waitText("Accepted.")
}

// TestAnAppIsShownByItsFiles: a new version is a difference to the running one.
func TestAnAppIsShownByItsFiles(t *testing.T) {
	app := fixture.Must(filepath.Abs(filepath.Join(root, service.Register)))(t)
	s := service.Start(t, service.Options{App: app, Members: 2})
	dir := t.TempDir()
	fixture.Check(t, os.CopyFS(dir, os.DirFS(app)))
	file := filepath.Join(dir, "src/register.js")
	fixture.Check(t, os.WriteFile(file, append(fixture.File(t, file), "// the end\n"...), 0o600))
	text := fixture.Must(fixture.Must(bundle.Build(dir))(t).JSON())(t)
	propose(s, 0, "set_js_app", service.Args{"bundle": json.RawMessage(text)})
	p := openConsole(s, "member1")
	p.press("Deploy an application")
	p.waitText("File of the application /register.js is changed")
	p.waitText("+// the end")
	p.auditAccessibility("console-app")
}

// TestNothingIsHiddenFromAVoter: long data, runs of blanks and line breaks in a name hide nothing.
// A page that is incomplete says so first, and asks before a yes.
func TestNothingIsHiddenFromAVoter(t *testing.T) {
	s := service.Start(t, service.Options{Members: 2})
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), "carol\n\nNothing else changes.",
		keys.ValidForDays(time.Now(), 9))
	fixture.Check(t, err)
	propose(s, 0, "set_user", service.Args{
		"cert": string(cert), "user_data": service.Args{"a": strings.Repeat("x", 300), "role": "admin"},
	})
	rules := fixture.Must(s.Client(s.Leader()).Constitution(t.Context()))(t)
	propose(s, 0, "set_constitution", service.Args{
		"constitution": rules + "/* A comment. */" + strings.Repeat(" ", 300) + "var hidden = [" +
			strings.Repeat("1,", 200) + "];\n",
	})
	p := openConsole(s, "member1")
	p.press("Add user")
	p.waitText(`+    "role": "admin"`)
	p.waitText("it is what the proposer signed")
	if text := eval[string](p, "document.body.innerText"); strings.Contains(text, "\nNothing else") {
		t.Errorf("a name has a line of its own:\n%s", text)
	}
	p.press("Proposals")
	p.press("Replace the constitution")
	p.waitText("+/* A comment. */⟨300 spaces⟩var hidden")

	eval[bool](p, `{ const send = fetch; globalThis.fetch = async (to, how) => {
		const answer = await send(to, how); if (to !== "/api/proposal") return answer;
		return Response.json({...(await answer.json()), incomplete: "7 lines are not shown."}) }; true }`)
	p.press("Vote yes")
	p.waitText("Nothing was signed: see above")
	text := eval[string](p, "document.querySelector('main section').innerText")
	if !strings.HasPrefix(text, "⚠ Incomplete: 7 lines") {
		t.Errorf("the page begins with %.100q", text)
	}
	p.press("Vote yes")
	p.waitText("Do you vote for what this page cannot show?")
	p.auditAccessibility("console-incomplete")
	p.press("Vote yes anyway")
	p.waitText("Accepted.")
}

// TestANewMemberReadsTheSummary: it stands above the button that makes the member active.
func TestANewMemberReadsTheSummary(t *testing.T) {
	s := service.Start(t, service.Options{})
	s.Pass(service.Action{
		Name: "set_member", Args: service.Args{"cert": string(s.Read("user0_cert.pem"))},
	})
	p := openConsole(s, "user0")
	p.waitText("Recovery threshold:")
	p.auditAccessibility("console-activate")
	p.press("Become active")
	service.Wait(t, "the member is active", func() bool {
		return !strings.Contains(eval[string](p, "document.body.innerText"), "You were accepted")
	})
}

// TestTheKeyIsInAVault: the page gives the digest, and takes the signature that a vault made.
func TestTheKeyIsInAVault(t *testing.T) {
	s := service.Start(t, service.Options{Members: 2})
	propose(s, 0, "trigger_snapshot", nil)
	p := openTab(s, startPageServer(s, "console", "--url", s.Leader().URL, "--service-cert",
		s.File("service_cert.pem"), "--member-cert", s.File("member1_cert.pem")))
	p.press("Make a snapshot")
	p.press("Vote yes")
	p.waitText("Sign this in your vault")
	p.auditAccessibility("console-vault")
	var sign client.ToSign
	fixture.Decode(t, []byte(eval[string](p, "document.querySelector('dialog pre').innerText")), &sign)
	key := fixture.Must(keys.ParsePrivateKeyPEM(s.Read("member1_privk.pem")))(t)
	digest := fixture.Must(base64.StdEncoding.DecodeString(sign.Value))(t)
	raw := fixture.Must(key.SignRaw(rand.Reader, digest))(t)
	p.typeInto("Signature", fmt.Sprintf(`{"value":%q}`, base64.RawURLEncoding.EncodeToString(raw)))
	p.press("Send")
	p.waitText("Accepted.")
}

// TestWhatIsProposedIsWhatWasShown: numbers keep their digits, and a preview that comes late is not
// taken for that of other actions.
func TestWhatIsProposedIsWhatWasShown(t *testing.T) {
	s := service.Start(t, service.Options{Members: 2})
	const data = `{"limit":12345678901234567891}`
	p := openConsole(s, "member0")
	p.waitText("Nothing waits for your vote")
	p.press("New proposal")
	p.selectOption("What should change?", "Add a user")
	p.typeInto("cert", string(s.Read("user0_cert.pem")))
	p.typeInto("user data", data)
	p.press("Add")
	p.waitText("Look first")
	eval[bool](p, `{ const send = fetch, held = new Promise((go) => (globalThis.release = go));
		globalThis.fetch = async (to, how) => (to === "/api/try" && (await held), send(to, how)); true }`)
	p.press("What would it do?")
	p.selectOption("Another action", "Remove the application")
	p.press("Add")
	p.waitText("Removes the application")
	eval[bool](p, "release(); true")
	p.waitText("What would it do?") // the button is free again
	p.waitText("Look first")
	p.press("What would it do?")
	p.waitText("You sign the text with the digest")
	p.press("Propose only")
	p.waitText("Your vote")
	p.press("The text that is voted on")
	p.waitText("12345678901234567891")
	c := s.Client(s.Leader())
	id := eval[string](p, `location.hash.split("/")[2]`)
	if text := fixture.Must(c.Actions(t.Context(), id))(t); !strings.Contains(string(text), data) {
		t.Errorf("the service got %s", text)
	}
}

// TestAllTextIsEscaped: also where a page did not expect text of others.
func TestAllTextIsEscaped(t *testing.T) {
	dir := fixture.Dir(t, "ccf-services", "owner_p256", "ledger")
	p := openTab(t, startPageServer(t, "explore", dir))
	p.waitText("This ledger agrees with itself")
	eval[bool](p, `location.hash = "#/tx/a%E2%80%AEb"; true`)
	p.waitText(`Transaction a\u{202e}b`)
}

// TestANewAddressWorksInTheSameTab: it differs only after #, which loads no page.
func TestANewAddressWorksInTheSameTab(t *testing.T) {
	address := startPageServer(t, "explore", fixture.Dir(t, "ccf-services", "owner_p256", "ledger"))
	without, _, _ := strings.Cut(address, "#")
	p := openTab(t, without)
	p.waitText("take a new address from the terminal")
	eval[bool](p, `location.href = "`+address+`"; true`)
	p.waitText("This ledger agrees with itself")
}

// TestPageReportsIdleUser: it refreshes itself, and that must not keep a member's key.
func TestPageReportsIdleUser(t *testing.T) {
	p := openTab(t, startPageServer(t, "explore", fixture.Dir(t, "ccf-services", "owner_p256",
		"ledger")))
	p.waitText("This ledger agrees with itself")
	const alone = `import("./shared/ui.js").then(async (ui) => { const send = fetch; let sent;
		globalThis.fetch = (to, how) => ((sent = how.headers), send(to, how));
		await ui.call("overview"); return "x-alone" in sent })`
	before := eval[bool](p, alone)
	p.focus("Overview")
	if after, later := eval[bool](p, alone), eval[bool](p, alone); !before || after || !later {
		t.Errorf("alone: %t before a key, %t after it, %t later", before, after, later)
	}
}
