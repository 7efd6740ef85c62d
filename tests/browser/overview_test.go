package browser

import (
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// startWithOperators starts three nodes, which these operators run in turn. Each belongs to a
// member, whose data also has the note. The operators are users too.
func startWithOperators(t *testing.T, note string, names ...string) *service.Service {
	dir := t.TempDir()
	var operators []map[string]any
	var actions []service.Action
	var ids []string
	for i, name := range names {
		key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), name,
			keys.ValidForDays(time.Now(), 90))
		fixture.Check(t, err)
		file := filepath.Join(dir, fmt.Sprint(i))
		fixture.Write(t, file+".crt", cert)
		fixture.Write(t, file+".key", fixture.Must(key.PEM())(t))
		operators = append(operators,
			map[string]any{"certificate_file": file + ".crt", "private_key_file": file + ".key"})
		actions = append(actions,
			service.Action{Name: "set_user", Args: service.Args{"cert": string(cert)}})
		ids = append(ids, keys.CertID(fixture.Must(keys.ParseCertPEM(cert))(t).Raw))
	}
	s := service.Start(t, service.Options{
		App: service.Register, Nodes: 3, Members: len(names),
		Adjust: func(node int, config map[string]any) {
			config["operator"] = operators[node%len(operators)]
		},
	})
	for i, id := range ids {
		actions = append(actions, service.Action{Name: "set_member_data", Args: service.Args{
			"member_id": s.Member(i).ID,
			"member_data": service.Args{
				"name": fmt.Sprint("member", i), "operator_id": id,
				"note": note, "long": strings.Repeat("x", 200),
			},
		}})
	}
	s.Pass(actions...)
	return s
}

func (p *tab) text() string { return eval[string](p, "document.body.innerText") }

// patchVerdict changes each verdict that the page gets from now on, by a statement about v.
func (p *tab) patchVerdict(statement string) {
	eval[bool](p, `{ const send = (globalThis.unpatched ??= fetch);
		globalThis.fetch = async (to, how) => { const answer = await send(to, how);
			if (to !== "/api/verdict") return answer;
			const v = await answer.json(); `+statement+`; return Response.json(v) }; true }`)
}

// waitFailedCall waits until a further call of the page to a path has failed.
func waitFailedCall(p *tab, path string) {
	p.Helper()
	eval[bool](p, `{ const send = fetch; globalThis.failed = false;
		globalThis.fetch = async (to, how) => { const answer = await send(to, how);
			failed ||= to === "`+path+`" && !answer.ok; return answer } } true`)
	service.Wait(p, "a call to "+path+" fails", func() bool { return eval[bool](p, "failed") })
}

// TestTheConsoleFollowsAServiceIntoAnOutage: from healthy over a dead node to no node at all.
func TestTheConsoleFollowsAServiceIntoAnOutage(t *testing.T) {
	const markup = "<img src=x onerror=alert(1)>"
	const hostile, shown = markup + "\u202enrut", markup + `\u{202e}nrut`
	s := startWithOperators(t, hostile, hostile)
	p := openConsole(s, "member0")
	p.waitText("Healthy")
	p.waitText("Nothing waits for your vote")
	fixture.Contains(t, p.text(), "3 of 3", "the quorum is 2 nodes", "if 1 node fails", "✓ Primary",
		"✓ Backup", "member0's node", "not\u00a0confidential", "B free", "Service fingerprint")
	p.waitText("Latency p99 (ms)")
	p.auditAccessibility("console-overview")

	p.press("Members and users")
	p.waitText("A recovery needs 1 of 1 shares")
	fixture.Contains(t, p.text(), "Holds a share", `"note": "`+shown)
	if strings.Count(p.text(), shown) < 2 {
		t.Errorf("the page lacks the name of the user:\n%s", p.text())
	}
	p.auditAccessibility("console-people")
	fixture.Equal(t, eval[int](p, "document.images.length"), 0)

	pending := s.AddPending()
	p.press("Nodes")
	p.waitText("Propose to trust")
	p.waitText("Memory (MB)")
	checkPlotValues(p)
	p.auditAccessibility("console-nodes")
	eval[bool](p, "document.querySelector('header a').focus(); true")
	p.press("Propose to trust " + pending.ID[:8])
	p.press("Add")
	p.waitText("Lets node " + pending.ID[:8])

	// No hardware is here, so the verdict is given such a node.
	p.press("Overview")
	p.patchVerdict(`Object.assign(v.seen.nodes[0], {platform: "SEV-SNP", firmwareOnly: true})`)
	p.waitText("covers only a cloud's firmware")
	p.waitText("firmware\u00a0only")
	// The warning about the platform outlasts a failure to fetch the quotes.
	eval[bool](p, `{ const send = unpatched; unpatched = async (to, how) => {
		const answer = await send(to, how);
		if (to !== "/api/service" || !answer.ok) return answer;
		return Response.json({ ...await answer.json(), virtual: false, fingerprint: "without quotes" }) }
		} true`)
	p.patchVerdict("")
	p.waitText("without quotes")
	fixture.Contains(t, p.text(), "runs on the virtual platform")
	p.patchVerdict(`throw new Error()`)
	p.waitText("Status unknown")
	if text := p.text(); strings.Contains(text, "Healthy") || strings.Contains(text, "✓") {
		t.Errorf("without a verdict the page says\n%s", text)
	}
	p.patchVerdict("")
	p.waitText("1 more asks to join")
	// A minute passes, and the call does not return.
	p.patchVerdict(`const now = Date.now; Date.now = () => now() + 60000;
		await new Promise((go) => (globalThis.release = go)); Date.now = now`)
	p.waitText("Status unknown")
	p.patchVerdict("")
	eval[bool](p, "release(); true")

	reader := openTab(s, startPageServer(s, "console", "--url", s.Leader().URL, "--service-cert",
		s.File("service_cert.pem")))
	reader.waitText("Read-only")
	reader.waitText("Pending")
	if text := reader.text(); strings.Contains(text, "Propose to trust") {
		t.Errorf("without a member the page says\n%s", text)
	}

	s.Kill(s.Backups()[0])
	p.waitText("loses its quorum")
	fixture.Contains(t, p.text(), "Needs attention", "2 of 3", "✗ Silent",
		"concordat node replace")
	for _, n := range s.Nodes() {
		s.Kill(n)
	}
	p.waitText("Service unreachable")
	waitFailedCall(p, "/api/service")
	text := p.text()
	fixture.Contains(t, text, "Last seen", "of 3 nodes alive", "was primary", "concordat recover plan",
		"You are member0")
	for _, word := range []string{"Healthy", "✓", "EOF", "dial tcp"} {
		if strings.Contains(text, word) {
			t.Errorf("in an outage the page says %q:\n%s", word, text)
		}
	}
	p.auditAccessibility("console-outage")
}

// checkPlotValues: the keys and the pointer choose a time, and a table has the values as text.
func checkPlotValues(p *tab) {
	p.Helper()
	const plot = `document.querySelector("[role=slider]")`
	waitPoint := func(what, point string) {
		service.Wait(p, what, func() bool { return eval[bool](p, plot+".ariaValueNow === "+point) })
	}
	p.focus("Throughput (tx/s)")
	p.do(chromedp.KeyEvent(kb.Home))
	waitPoint("Home chooses the first point", `"0"`)
	p.do(chromedp.KeyEvent(kb.ArrowRight))
	waitPoint("an arrow chooses the next point", `"1"`)
	at := eval[[]float64](p, plot+`.scrollIntoView();
		((r) => [r.left + 1, r.top + 9])(document.querySelector(".u-over").getBoundingClientRect())`)
	p.movePointer(at[0], at[1])
	waitPoint("the pointer chooses the first point", `"0"`)
	p.press("Values as a table")
	p.waitText("/node/metrics/history")
}
