package browser

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"concordat/ledger/fixture"
	"concordat/node/explorer"
	"concordat/tests/service"
)

// TestABadSignatureIsRefused changes the last signatures of a ledger. No root covers them, so only
// their verification can find that. Pages without https have no WebCrypto, and must say the same.
func TestABadSignatureIsRefused(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "solo_js")
	cert := fixture.File(t, from+"/common/service_cert.pem")
	ledgers := map[string]string{
		"nothing":                 from + "/ledger",
		"the node's signature":    spoiled(t, from+"/ledger", `"sig":"`),
		"the service's signature": spoiled(t, from+"/ledger", `"0oR`), // COSE_Sign1 in base64
	}
	dir := site(t)
	worker := filepath.Join(dir, "worker.js")
	script := fixture.File(t, worker)
	p := hosted(t, dir)
	for _, more := range []string{"", `Object.defineProperty(crypto, "subtle", {});`} {
		if more != "" {
			service.Check(t, os.WriteFile(worker, slices.Concat(script, []byte(more)), 0o644))
			p = hosted(t, dir)
		}
		for what, ledger := range ledgers {
			got, want := p.verified(ledger, cert), native(t, ledger, cert)
			if !reflect.DeepEqual(got, want) || (got["verdict"] == "valid") != (what == "nothing") {
				t.Errorf("%s is changed: %s the page says %v, this process %v", what, more, got, want)
			}
		}
	}
}

// spoiled returns a copy of a ledger with a change near the end of the last JSON string that comes
// with a mark.
func spoiled(t *testing.T, ledger, mark string) string {
	t.Helper()
	dir := t.TempDir()
	service.Check(t, os.CopyFS(dir, os.DirFS(ledger)))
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
	service.Check(t, os.WriteFile(last, b, 0o644))
	return dir
}
