package browser

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"concordat/governance/action"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/tools/audit/explorer"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
	"concordat/tests/service"
)

// buildSite returns a folder with the pages for any web server, and the ledgers that it publishes.
func buildSite(t testing.TB, ledgers ...string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "site")
	if code, said := service.Run(t, append([]string{"explore", "--export", dir},
		ledgers...)...); code != 0 {
		t.Fatal(said)
	}
	return dir
}

// openHostedSite opens a site on a plain web server.
func openHostedSite(t testing.TB, dir string) *tab {
	t.Helper()
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	t.Cleanup(server.Close)
	p := openTab(t, server.URL)
	p.waitText("Is this ledger genuine?")
	return p
}

// pageOverview returns the ledger's overview from the engine in the page.
func (p *tab) pageOverview() (o map[string]any) {
	p.Helper()
	text := eval[string](p, `import("./shared/ui.js").then(async (m) => JSON.stringify(await m.call("overview")))`)
	fixture.Check(p, json.Unmarshal([]byte(text), &o))
	return o
}

// nativeOverview returns the ledger's overview from the engine in this process.
func nativeOverview(t *testing.T, dir string, cert []byte) (o map[string]any) {
	t.Helper()
	x := fixture.Must(explorer.Open(context.Background(),
		explorer.Options{Ledger: []string{dir}, ServiceCert: cert}))(t)
	fixture.Check(t, json.Unmarshal(fixture.Must(json.Marshal(x.Overview()))(t), &o))
	return o
}

// TestBothEnginesReportTheSame gives one page all recorded ledgers, as a visitor who brings them.
func TestBothEnginesReportTheSame(t *testing.T) {
	dirs := append(fixture.Glob(t, "ccf-services/*/ledger*"), fixture.Glob(t, "ccf-ledgers/*/ledger")...)
	p := openHostedSite(t, buildSite(t))
	for _, dir := range soak.Sample(dirs, 3) {
		cert := fixture.File(t, filepath.Join(dir, "../common/service_cert.pem"))
		if got, want := p.verifyInPage(dir, cert), nativeOverview(t, dir,
			cert); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the page says %v, this process %v", dir, got, want)
		}
	}
}

// verifyInPage brings a ledger to the page and returns its overview. It then loads the page again.
func (p *tab) verifyInPage(dir string, cert []byte) map[string]any {
	p.Helper()
	p.uploadFile("#ledger", dir)
	p.typeInto("The service's certificate", string(cert))
	p.press("Verify")
	p.waitText("Concordat explorer")
	o := p.pageOverview()
	eval[bool](p, "document.body.innerText = ''; location.reload(); true")
	p.waitText("Is this ledger genuine?")
	return o
}

// TestAPublishedLedger: its visitor learns whose it is only with the service's certificate.
func TestAPublishedLedger(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "solo_js")
	dir := buildSite(t, from+"/ledger", from+"/../solo_js/ledger") // two nodes have the same files
	p := openHostedSite(t, dir)
	p.auditAccessibility("explorer-hosted")
	p.press("Verify")
	p.waitText("Consistent, but its origin is not verified")
	p.waitText("⚠ signer not verified 1 to 172")

	p = openHostedSite(t, dir)
	p.typeInto("The service's certificate",
		string(fixture.File(t, from+"/common/service_cert.pem")))
	p.press("Verify")
	p.checkNotGreen()
	p.press("Verify a receipt")
	p.waitText("A receipt proves")
	p.uploadFile("#file", from+"/receipts/2.15.json")
	p.waitText("The service committed 2.15")
	p.waitText("protects nothing from the operator")
	p.auditAccessibility("explorer-check")
	p.press("Transactions")
	p.waitText("folded")
	p.typeInto("From", "2020-03")
	p.typeInto("Member", "member3")
	p.typeInto("Table", "public:ccf.gov.constitution")
	p.focus("2.") // which leaves the field
	service.Wait(t, "one row is left", func() bool {
		return eval[int](p, `document.querySelectorAll("tbody tr").length`) == 1
	})
	p.press("2.159")
	p.waitText("member1 (3c9bfef9): yes")
	p.waitText("+// tail")
	p.auditAccessibility("explorer-rules")
	eval[bool](p, `location.hash = "#/tx/2.156"; true`)
	p.waitText("Incomplete:")
	p.press("Show all")
	p.waitText("// tail")
	eval[bool](p, `location.hash = "#/tx/2.31"; true`)
	p.waitText("concordat ledger show opens it")
	p.waitText("Not proven by the ledger alone")
	p.press("Transactions")
	p.waitText("folded")
	p.typeInto("Table", "records")
	p.focus("Show signatures") // which leaves the field
	p.waitText("Private tables are encrypted")

	fixture.Check(t, os.Remove(filepath.Join(dir, "engine/engine.wasm.gz")))
	p = openHostedSite(t, dir)
	p.press("Verify")
	p.waitText("Nothing is verified")
}

// TestExploreTakesNoKeys: it names the command that does, and writes nothing.
func TestExploreTakesNoKeys(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "solo_js")
	key := fixture.Glob(t, "ccf-services/solo_js/common/*_enc_privk.pem")[0]
	dir := filepath.Join(t.TempDir(), "site")
	for _, more := range [][]string{nil, {"--export", dir}} {
		code, said := service.Run(t, append([]string{"explore", from + "/ledger", "--recovery-key", key},
			more...)...)
		if _, err := os.Stat(dir); code != 2 || !strings.Contains(said, "ledger show") || err == nil {
			t.Errorf("%v: exit code %d, %v: %s", more, code, err, said)
		}
	}
}

// TestDownloadSizes: what a visitor has to load. The limits are tripwires, about a fifth above the
// sizes.
func TestDownloadSizes(t *testing.T) {
	size := func(patterns ...string) (n int) {
		for _, pattern := range patterns {
			for _, name := range fixture.Must(filepath.Glob(root + "/node/tools/*/" + pattern))(t) {
				n += len(fixture.File(t, name))
			}
		}
		t.Log(patterns[0], n)
		return n
	}
	if n := size("explorer/web/engine/*.gz"); n == 0 || n > 4_200_000 {
		t.Errorf("the engine has %d bytes", n)
	}
	for _, app := range []string{"console", "dev", "explorer"} {
		if n := size(app+"/web/*.js", app+"/web/*/*.js", "webui/web/shared/*.js",
			"webui/web/shared/*/*.js"); n == 0 || n > 190_000 {
			t.Errorf("the scripts of %s have %d bytes", app, n)
		}
	}
}

var benchLedger = flag.String("ledger", "", "folder of the ledger that BenchmarkHosted verifies")

// BenchmarkHosted reports the CPU time of the page's process for a published ledger, from the
// press of the button to the verdict.
func BenchmarkHosted(b *testing.B) {
	if *benchLedger == "" {
		*benchLedger = fixture.Dir(b, "ccf-services", "solo_js", "ledger")
	}
	dir, spent, entries := buildSite(b, *benchLedger), 0.0, 0.0
	for b.Loop() {
		p := openHostedSite(b, dir)
		eval[bool](p, `import("./shared/ui.js").then((ui) => ui.call("overview")).catch(() => true)`)
		p.focus("Verify")
		before := p.cpu()
		eval[bool](p, "document.activeElement.click(); true")
		for !eval[bool](p, `!!document.querySelector("dl, .notice.bad")`) {
			time.Sleep(time.Second) // asking costs time too
		}
		most := 0.0 // the others are the browser's own, which is still starting
		for id, seconds := range p.cpu() {
			most = max(most, seconds-before[id])
		}
		spent += most
		entries += p.pageOverview()["entries"].(float64)
	}
	b.ReportMetric(spent/float64(b.N), "cpu-s/op")
	b.ReportMetric(entries/spent, "tx/cpu-s")
}

// verifiedVirtual is the verdict on a genuine ledger of virtual nodes.
const verifiedVirtual = "Verified, but written on the virtual platform"

// checkNotGreen checks the verdict on a ledger of virtual nodes.
func (p *tab) checkNotGreen() {
	p.Helper()
	p.waitText(verifiedVirtual)
	p.checkOrder(".banner.care", "protects nothing from the operator")
}

// countRows returns the number of rows in the page's table that have a text.
func (p *tab) countRows(text string) int {
	p.Helper()
	return eval[int](p, fmt.Sprintf(`[...document.querySelectorAll("tbody tr")].filter(
		(r) => r.innerText.includes(%q)).length`, text))
}

func TestAnAuditorFindsAChangedByte(t *testing.T) {
	s := service.Start(t, service.Options{App: service.Register, ChunkSize: "5MB"})
	const markup = "<img src=x onerror=document.title='broken'>"
	proposeWithNote(s, 0, action.Note{Title: markup + "\u202enrut", Reason: "✓ signed\n" + markup},
		service.Action{Name: "trigger_snapshot"}, service.Action{Name: "trigger_snapshot"},
		service.Action{Name: "remove_node_replacement"}, service.Action{Name: "trigger_snapshot"})
	for range 12 { // so that the manual's picture ends above that title
		s.Write(s.Leader(), 1)
	}
	proposeWithNote(s, 0, action.Note{
		Title: "Rotate the ledger secret", Reason: "Quarterly rotation, as the bylaws ask.",
	}, service.Action{Name: "trigger_ledger_rekey"})
	s.Write(s.Leader(), 1)
	changed := s.Put(s.Leader(), "key", "a value that nobody may change")
	s.Write(s.Leader(), 1)
	receipt := fixture.Must(s.Client(s.Leader()).Receipt(t.Context(), changed))(t)
	dir := filepath.Join(s.Leader().Dir, "ledger")
	s.Stop()
	cert := s.File("service_cert.pem")

	p := openTab(t, startPageServer(t, "explore", dir, "--service-cert", cert))
	p.checkNotGreen()
	fingerprint := keys.CertKeyID(fixture.Must(keys.ParseCertPEM(s.Cert()))(t))
	p.checkOrder("main", "Platform", "virtual", "Service fingerprint", fingerprint)
	_, said := service.Run(t, "ledger", "verify", dir, "--service-cert", cert)
	for _, line := range []string{
		"service fingerprint " + fingerprint, "platform virtual (the virtual platform protects nothing",
	} {
		fixture.Equal(t, strings.Contains(said, line), true, line, said)
	}
	p.auditAccessibility("explorer-verdict")
	p.press("Transactions")
	p.waitText(changed.String())
	p.checkOrder("main", "by the hosts' clocks", "Time", "Transaction", "trigger_ledger_rekey",
		"Proposer's title: “Rotate the ledger secret”", markup+`\u202enrut`)
	fixture.Equal(t, eval[bool](p, `[...document.querySelectorAll("tbody td:first-child")].every(
		(c) => Math.abs(Date.now() - new Date(c.querySelector("time").dateTime)) < 3600_000)`), true)
	fixture.Equal(t, p.countRows("signs everything"), 0)
	p.auditAccessibility("explorer-transactions")
	p.toggle("Show signatures")
	p.waitText("signs everything before it")
	p.press(changed.String())
	p.waitText("The service signed the root below")
	p.auditAccessibility("explorer-transaction")
	p.press("Governance")
	p.waitText("What followed")
	p.checkOrder("main", "trigger_ledger_rekey", "The proposer's words", "Quarterly rotation",
		"2 times: trigger_snapshot", "The proposer's words", markup,
		"next_service_identity: certificate of CCF Service ("+fingerprint[:8]+")")
	fixture.Equal(t, eval[int](p, `document.querySelectorAll("main img").length`), 0)
	p.auditAccessibility("explorer-members")
	checkVerdictIsOfChosenFile(p, receipt)

	service.SkipAudit(t, filepath.Dir(dir), "a byte is flipped")
	flipByte(t, dir, changed.Seqno)
	p = openTab(t, startPageServer(t, "explore", dir, "--service-cert", cert))
	p.waitText("This ledger was altered")
	p.checkOrder(".banner.bad", "Altered")
	p.auditAccessibility("explorer-altered")
	p.press("Transactions")
	p.waitText("no signed time")
	fixture.Equal(t, p.countRows("no signed time"), p.countRows("✗ altered"))
	for id, verdict := range map[ledger.TxID]string{
		changed: "✗ altered",
		{View: changed.View, Seqno: changed.Seqno - 1}: "✓ signed",
		{View: changed.View, Seqno: changed.Seqno + 1}: "✓ signed",
	} {
		eval[bool](p, `location.hash = "#/tx/`+id.String()+`"; true`)
		p.waitText("Transaction " + id.String())
		p.waitText(verdict)
	}
}

// checkVerdictIsOfChosenFile: the verdict on a genuine receipt never stands beside another file.
func checkVerdictIsOfChosenFile(p *tab, receipt []byte) {
	p.Helper()
	dir := fixture.Tree(p, p.TempDir(), map[string]string{"good": string(receipt), "bad": "{}"})
	choose := func(name string) func() {
		return func() { p.uploadFile("#file", filepath.Join(dir, name)) }
	}
	checkNotValid := func(when string) {
		if strings.Contains(p.text(), "The service committed") {
			p.Errorf("%s, the page calls the false receipt valid", when)
		}
	}
	p.press("Verify a receipt")
	p.waitText("A receipt proves")
	choose("good")()
	p.waitText("The service committed")
	p.holdNextCall("check", choose("bad"))
	checkNotValid("while it is verified")
	p.releaseCall()

	p.holdNextCall("check", choose("good"))
	choose("bad")()
	p.waitText("✗")
	p.releaseCall()
	checkNotValid("after a late verdict on another")
}

// flipByte changes one byte in the middle of a transaction.
func flipByte(t *testing.T, dir string, at ledger.Seqno) {
	t.Helper()
	raw := service.Ledger(t, dir)[at-1].Raw
	for _, name := range fixture.Must(filepath.Glob(filepath.Join(dir, "ledger_*")))(t) {
		file := fixture.File(t, name)
		if i := bytes.Index(file, raw); i >= 0 {
			file[i+len(raw)/2] ^= 1
			fixture.Check(t, os.WriteFile(name, file, 0o644))
			return
		}
	}
	t.Fatalf("no file has transaction %d", at)
}
