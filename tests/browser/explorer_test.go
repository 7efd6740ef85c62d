package browser

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/explorer"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// site returns a folder with the pages for any web server, and the ledgers that it publishes.
func site(t testing.TB, ledgers ...string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "site")
	if code, said := service.Run(t, append([]string{"explore", "--export", dir},
		ledgers...)...); code != 0 {
		t.Fatal(said)
	}
	return dir
}

// hosted opens a site on a plain web server.
func hosted(t testing.TB, dir string) *tab {
	t.Helper()
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	t.Cleanup(server.Close)
	p := open(t, server.URL)
	p.see("Is this ledger genuine?")
	return p
}

// overview asks the engine in the page.
func (p *tab) overview() (o map[string]any) {
	p.Helper()
	text := eval[string](p, `import("./shared/ui.js").then(async (m) => JSON.stringify(await m.call("overview")))`)
	fixture.Check(p, json.Unmarshal([]byte(text), &o))
	return o
}

// native asks the engine in this process.
func native(t *testing.T, dir string, cert []byte) (o map[string]any) {
	t.Helper()
	x := fixture.Must(explorer.Open(context.Background(),
		explorer.Options{Ledger: []string{dir}, ServiceCert: cert}))(t)
	fixture.Check(t, json.Unmarshal(fixture.Must(json.Marshal(x.Overview()))(t), &o))
	return o
}

// TestBothEnginesReportTheSame gives one page all recorded ledgers, as a visitor who brings them.
func TestBothEnginesReportTheSame(t *testing.T) {
	dirs := append(fixture.Glob(t, "ccf-services/*/ledger*"), fixture.Glob(t, "ccf-ledgers/*/ledger")...)
	p := hosted(t, site(t))
	for _, dir := range dirs {
		cert := fixture.File(t, filepath.Join(dir, "../common/service_cert.pem"))
		if got, want := p.verified(dir, cert), native(t, dir, cert); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the page says %v, this process %v", dir, got, want)
		}
	}
}

// verified brings a ledger to the page and returns its overview. It then loads the page again.
func (p *tab) verified(dir string, cert []byte) map[string]any {
	p.Helper()
	p.bring("#ledger", dir)
	p.write("The service's certificate", string(cert))
	p.press("Verify")
	p.see("Concordat explorer")
	o := p.overview()
	eval[bool](p, "document.body.innerText = ''; location.reload(); true")
	p.see("Is this ledger genuine?")
	return o
}

// TestAPublishedLedger: its visitor learns whose it is only with the service's certificate.
func TestAPublishedLedger(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "solo_js")
	dir := site(t, from+"/ledger", from+"/../solo_js/ledger") // two nodes have the same files
	p := hosted(t, dir)
	p.examine("explorer-hosted")
	p.press("Verify")
	p.see("… It agrees with itself")
	p.see("… signed, by whom is not checked: 1 to 172")

	p = hosted(t, dir)
	p.write("The service's certificate", string(fixture.File(t, from+"/common/service_cert.pem")))
	p.press("Verify")
	p.see("✓ Verified")
	p.press("Check a receipt")
	p.see("A receipt proves")
	p.bring("#file", from+"/receipts/2.15.json")
	p.see("The service committed 2.15")
	p.examine("explorer-check")
	p.press("Transactions")
	p.see("signs everything before it")
	p.write("from", "2020-03")
	p.write("member", "member3")
	p.write("table", "public:ccf.gov.constitution")
	p.focus("2.") // which leaves the field
	service.Wait(t, "one row is left", func() bool {
		return eval[int](p, `document.querySelectorAll("tbody tr").length`) == 1
	})
	p.press("2.159")
	p.see("member1 (3c9bfef9): yes")
	p.see("+// tail")
	p.examine("explorer-rules")
	eval[bool](p, `location.hash = "#/tx/2.156"; true`)
	p.see("Incomplete:")
	p.press("Show all")
	p.see("// tail")
	eval[bool](p, `location.hash = "#/tx/2.31"; true`)
	p.see("concordat ledger show opens it")

	fixture.Check(t, os.Remove(filepath.Join(dir, "engine/engine.wasm.gz")))
	p = hosted(t, dir)
	p.press("Verify")
	p.see("Nothing is verified")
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

// TestSizes: what a visitor has to load.
func TestSizes(t *testing.T) {
	size := func(patterns ...string) (n int) {
		for _, pattern := range patterns {
			for _, name := range fixture.Must(filepath.Glob(root + "/node/" + pattern))(t) {
				n += len(fixture.File(t, name))
			}
		}
		t.Log(patterns[0], n)
		return n
	}
	if n := size("explorer/web/engine/*.gz"); n == 0 || n > 2_800_000 {
		t.Errorf("the engine has %d bytes", n)
	}
	for _, app := range []string{"console", "dev", "explorer"} {
		if n := size(app+"/web/*.js", app+"/web/*/*.js", "pages/web/shared/*.js",
			"pages/web/shared/*/*.js"); n > 150_000 {
			t.Errorf("the scripts of %s have %d bytes", app, n)
		}
	}
}

var measured = flag.String("ledger", "", "folder of the ledger that BenchmarkHosted verifies")

// BenchmarkHosted reports the CPU time of the page's process for a published ledger, from the
// press of the button to the verdict.
func BenchmarkHosted(b *testing.B) {
	if *measured == "" {
		*measured = fixture.Dir(b, "ccf-services", "solo_js", "ledger")
	}
	dir, spent, entries := site(b, *measured), 0.0, 0.0
	for b.Loop() {
		p := hosted(b, dir)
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
		entries += p.overview()["entries"].(float64)
	}
	b.ReportMetric(spent/float64(b.N), "cpu-s/op")
	b.ReportMetric(entries/spent, "tx/cpu-s")
}

func TestAnAuditorFindsAChangedByte(t *testing.T) {
	s := service.Start(t, service.Options{App: service.Register, ChunkSize: "5MB"})
	for range 3 {
		s.Write(s.Leader(), 1)
	}
	changed := s.Put(s.Leader(), "key", "a value that nobody may change")
	s.Write(s.Leader(), 1)
	dir := filepath.Join(s.Leader().Dir, "ledger")
	s.Stop()
	cert := s.File("service_cert.pem")

	p := open(t, printed(t, "explore", dir, "--service-cert", cert))
	p.see("✓ Verified")
	p.examine("explorer-verdict")
	p.press("Transactions")
	p.see(changed.String())
	p.examine("explorer-transactions")
	p.press(changed.String())
	p.see("The service signed the root below")
	p.examine("explorer-transaction")
	p.press("What members did")
	p.see("What followed")
	p.examine("explorer-members")

	service.SkipAudit(t, filepath.Dir(dir), "a byte is flipped")
	flip(t, dir, changed.Seqno)
	p = open(t, printed(t, "explore", dir, "--service-cert", cert))
	p.see("✗ Altered")
	p.examine("explorer-altered")
	for id, verdict := range map[ledger.TxID]string{
		changed: "✗ altered",
		{View: changed.View, Seqno: changed.Seqno - 1}: "✓ proven",
		{View: changed.View, Seqno: changed.Seqno + 1}: "✓ proven",
	} {
		eval[bool](p, `location.hash = "#/tx/`+id.String()+`"; true`)
		p.see("Transaction " + id.String())
		p.see(verdict)
	}
}

// flip changes one byte in the middle of a transaction.
func flip(t *testing.T, dir string, at ledger.Seqno) {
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
