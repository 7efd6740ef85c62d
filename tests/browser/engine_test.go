package browser

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"concordat/node/tools/audit/explorer"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// TestABadSignatureIsRefused changes the last signatures of a ledger. No root covers them, so only
// their verification can find that. Pages without https have no WebCrypto, and must say the same.
func TestABadSignatureIsRefused(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "solo_js")
	cert := fixture.File(t, from+"/common/service_cert.pem")
	ledgers := map[string]string{
		"nothing":                 from + "/ledger",
		"the node's signature":    corruptedCopy(t, from+"/ledger", `"sig":"`),
		"the service's signature": corruptedCopy(t, from+"/ledger", `"0oR`), // COSE_Sign1 in base64
	}
	dir := buildSite(t)
	worker := filepath.Join(dir, "worker.js")
	script := fixture.File(t, worker)
	p := openHostedSite(t, dir)
	for _, more := range []string{"", `Object.defineProperty(crypto, "subtle", {});`} {
		if more != "" {
			fixture.Check(t, os.WriteFile(worker, slices.Concat(script, []byte(more)), 0o644))
			p = openHostedSite(t, dir)
		}
		for what, ledger := range ledgers {
			got, want := p.verifyInPage(ledger, cert), nativeOverview(t, ledger, cert)
			if !reflect.DeepEqual(got, want) || (got["verdict"] == "valid") != (what == "nothing") {
				t.Errorf("%s is changed: %s the page says %v, this process %v", what, more, got, want)
			}
		}
	}
}

// TestEveryWayToReadAFile: the file is larger than what the page fetches at once.
func TestEveryWayToReadAFile(t *testing.T) {
	s := service.Start(t, service.Options{App: service.Register, ChunkSize: "3MB"})
	for range 12 {
		s.Put(s.Leader(), "key", strings.Repeat("v", 300_000))
	}
	ledger, cert := filepath.Join(s.Leader().Dir, "ledger"), s.Read("service_cert.pem")
	s.Stop()
	dir, want := buildSite(t, ledger), nativeOverview(t, ledger, cert)
	if got := openHostedSite(t, dir).verifyInPage(ledger, cert); got["verdict"] != "valid" ||
		!reflect.DeepEqual(got, want) {
		t.Errorf("a visitor's files: the page says %v, this process %v", got, want)
	}
	files := http.FileServer(http.Dir(dir))
	for what, serve := range map[string]http.HandlerFunc{
		"ranges": files.ServeHTTP,
		"no ranges": func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del("Range")
			files.ServeHTTP(w, r)
		},
	} {
		t.Run(what, func(t *testing.T) {
			server := httptest.NewServer(serve)
			t.Cleanup(server.Close)
			p := openTab(t, server.URL)
			p.waitText("is published here")
			p.typeInto("The service's certificate", string(cert))
			p.press("Verify")
			p.waitText(verifiedVirtual)
			if got := p.pageOverview(); !reflect.DeepEqual(got, want) {
				t.Errorf("the page says %v, this process %v", got, want)
			}
			p.press("Transactions")
			p.waitText("folded")
		})
	}
}

// corruptedCopy returns a copy of a ledger with a change near the end of the last JSON string that
// comes with a mark.
func corruptedCopy(t *testing.T, ledger, mark string) string {
	t.Helper()
	dir := t.TempDir()
	fixture.Check(t, os.CopyFS(dir, os.DirFS(ledger)))
	files := fixture.Must(explorer.Chunks([]string{dir}))(t)
	last := files[len(files)-1]
	b := fixture.File(t, last)
	begin := bytes.LastIndex(b, []byte(mark))
	if begin < 0 {
		t.Fatalf("%s has no %s", last, mark)
	}
	rest := b[begin+len(mark):]
	if c := &rest[bytes.IndexByte(rest, '"')-20]; *c == 'A' {
		*c = 'B'
	} else {
		*c = 'A'
	}
	fixture.Check(t, os.WriteFile(last, b, 0o644))
	return dir
}
