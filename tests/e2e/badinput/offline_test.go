//go:build integration

package badinput

import (
	"bytes"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/tools/cli"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// runOffline runs a command in process, because thousands of damaged files are checked. A panic
// ends the test.
func runOffline(args ...string) (stdout, stderr string, code int) {
	var out, errs bytes.Buffer
	code = cli.Main(args, cli.Stdio{In: strings.NewReader(""), Out: &out, Err: &errs},
		func(string) string {
			return ""
		})
	return out.String(), errs.String(), code
}

// auditFiles has the files that a service left for its auditors.
type auditFiles struct {
	ledger, cert string // folder and file
	receipts     map[string][]byte
	sent         []string // receipts in responses to writes
	url          string   // of the node, which has stopped
}

func collectAuditFiles(t *testing.T) *auditFiles {
	t.Helper()
	r := startService(t)
	write := fixture.Must(r.client.Do(t.Context(), http.MethodPost, "/app/log/private", nil,
		[]byte(`{"id":1,"msg":"x"}`)))(t)
	fixture.Check(t, write.Err())
	id := write.TxID()
	r.waitCommitted()
	e := &auditFiles{
		ledger:   testcluster.LedgerDir(r.node),
		cert:     r.File("service_cert.pem"),
		receipts: map[string][]byte{},
		sent:     collectSentReceipts(t, r),
		url:      r.node.URL,
	}
	for form, path := range map[string]string{
		"json": "/app/receipt?transaction_id=", "cose": "/app/receipt?format=cose&transaction_id=",
	} {
		service.Wait(t, "a receipt", func() bool {
			a := fixture.Must(r.client.Do(t.Context(), http.MethodGet,
				path+id.String(), nil, nil))(t)
			if a.Status == http.StatusOK {
				e.receipts[form] = a.Body
			}
			return a.Status == http.StatusOK
		})
	}
	r.Stop()
	return e
}

// Gives ledger verify, ledger show and receipt verify files that they must refuse. They say so, and
// never crash.
func TestOfflineTools(t *testing.T) {
	e := collectAuditFiles(t)
	t.Run("receipts", e.badReceipts)
	t.Run("forms of receipts", e.receiptForms)
	t.Run("false envelopes", e.falseEnvelopes)
	t.Run("malformed receipts", e.malformedReceipts)
	t.Run("malformed files", e.malformedFiles)
	t.Run("strange files", e.foreignFiles)
	t.Run("damaged ledgers", e.damagedLedgers)
}

func (e *auditFiles) badReceipts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "receipt")
	verify := func(b []byte) (string, int) {
		fixture.Check(t, os.WriteFile(file, b, 0o644))
		_, errs, code := runOffline("receipt", "verify", file, "--service-cert", e.cert)
		return errs, code
	}
	causes := map[int]string{2: "malformed receipt", 4: "is not valid"}
	for form, good := range e.receipts {
		if errs, code := verify(good); code != 0 {
			t.Fatalf("%s: the receipt itself: %s", form, errs)
		}
		for n := 0; n < len(good); n += 1 + len(good)/200 {
			if errs, code := verify(good[:n]); code != 2 ||
				!strings.HasPrefix(errs, "concordat: "+file) {
				t.Errorf("%s cut to %d bytes: exit code %d, %s", form, n, code, errs)
			}
		}
		for n := 0; n < len(good); n += 1 + len(good)/400 {
			bad := bytes.Clone(good)
			bad[n] ^= 0x10
			errs, code := verify(bad)
			if cause, ok := causes[code]; !ok || !strings.Contains(errs, cause) {
				t.Errorf("%s with byte %d changed: exit code %d, %s", form, n, code, errs)
			}
		}
	}
	for name, text := range map[string]string{
		"nothing": "", "words": "believe me", "null": "null", "a number": "7", "a list": "[]",
		"no members":      "{}",
		"strange members": `{"cert":7,"leaf_components":[],"proof":{},"signature":true}`,
		"nested":          strings.Repeat("[", 1<<20),
		"nested CBOR":     "\xd2\x84" + strings.Repeat("\x81", 1<<20),
		"huge claims":     "\xd2\x84\x5b\x7f\xff\xff\xff\xff\xff\xff\xff",
	} {
		if errs, code := verify([]byte(text)); code != 2 || len(errs) > 1000 {
			t.Errorf("%s: exit code %d, %.300s", name, code, errs)
		}
	}
}

// foreignFiles have names of chunks, but other content.
func (e *auditFiles) foreignFiles(t *testing.T) {
	header := func(table uint64) string {
		var b [8]byte
		for i := range b {
			b[i] = byte(table >> (8 * i))
		}
		return string(b[:])
	}
	for name, files := range map[string]map[string]string{
		"no files":           {},
		"an empty file":      {"ledger_1": ""},
		"half a header":      {"ledger_1": "\x00\x00\x00"},
		"only a header":      {"ledger_1": header(0)},
		"words":              {"ledger_1": "this is not a ledger at all, but it is long enough to look at"},
		"table beyond":       {"ledger_1-5.committed": header(1 << 40)},
		"table: all ones":    {"ledger_1-5.committed": header(^uint64(0))},
		"table in header":    {"ledger_1-5.committed": header(3)},
		"huge entry":         {"ledger_1": header(0) + "\x01\x00\xff\xff\xff\xff\xff\xff" + strings.Repeat("x", 100)},
		"empty entry":        {"ledger_1": header(0) + "\x01\x00\x00\x00\x00\x00\x00\x00"},
		"backward name":      {"ledger_9-2.committed": header(0)},
		"name of zero":       {"ledger_0-0.committed": header(0)},
		"huge name":          {"ledger_99999999999999999999-99999999999999999999.committed": header(0)},
		"two of a kind":      {"ledger_1": header(0), "ledger_1-2": header(0), "ledger_1-2.committed": header(0)},
		"not from the start": {"ledger_7-9.committed": header(0)},
	} {
		dir := t.TempDir()
		for file, text := range files {
			writeFile(t, dir, file, text)
		}
		for _, args := range [][]string{
			{"ledger", "verify", dir, "--untrusted"}, {"ledger", "verify", dir, "--service-cert", e.cert, "--output", "json"}, {"ledger", "show", dir}, {"ledger", "show", dir, "--values", "--output", "json"},
		} {
			_, errs, code := runOffline(args...)
			if code != 0 && (errs == "" || len(errs) > 2000) {
				t.Errorf("%s: %v: exit code %d, %.300q", name, args[:2], code, errs)
			}
			if args[1] == "verify" && code != 4 && code != 1 {
				t.Errorf("%s: %v: exit code %d", name, args, code)
			}
		}
	}
}

// damagedLedgers changes the true ledger as a disk or a forger could.
func (e *auditFiles) damagedLedgers(t *testing.T) {
	chunks, err := filepath.Glob(filepath.Join(e.ledger, "ledger_*"))
	if err != nil || len(chunks) == 0 {
		t.Fatalf("no chunks: %v", err)
	}
	good := fixture.File(t, chunks[0])
	dir := t.TempDir()
	file := filepath.Join(dir, filepath.Base(chunks[0]))
	check := func(what string, b []byte) {
		fixture.Check(t, os.WriteFile(file, b, 0o644))
		out, errs, code := runOffline("ledger", "verify", dir, "--service-cert", e.cert)
		if code != 4 && code != 1 || !strings.Contains(out+errs, filepath.Base(file)) {
			t.Errorf("%s: exit code %d\n%s%s", what, code, out, errs)
		}
		_, _, code = runOffline("ledger", "show", dir, "--values")
		if code != 0 && code != 1 {
			t.Errorf("%s: ledger show: exit code %d", what, code)
		}
	}
	random := rand.New(rand.NewPCG(7, 7))
	committed := strings.HasSuffix(file, ".committed")
	for i := range 30 {
		b := bytes.Clone(good)
		n := 8 + random.IntN(len(b)-8)
		switch i % 3 {
		case 0:
			copy(b[n:], "\xff\xff\xff\xff\xff\xff\xff\xff")
		case 1:
			b = append(b[:n], b[min(len(b), n+1+random.IntN(64)):]...)
		case 2:
			if !committed {
				continue // a file in use may end anywhere
			}
			b = b[:n]
		}
		if !bytes.Equal(b, good) {
			check([]string{"overwritten", "shortened", "cut"}[i%3], b)
		}
	}
}

// Each command that verifies a ledger refuses one that was written without the key of the service
// in the given certificate, with exit code 4 and the cause.
func TestForgedLedgers(t *testing.T) {
	for _, f := range fixture.ForgedLedgers(t) {
		dir, cert := f.Folders(t)
		for _, c := range []struct {
			args []string
			want string
		}{
			{[]string{"ledger", "verify", dir, "--service-cert", cert}, f.Cause},
			{[]string{"ledger", "verify", dir, "--service-cert", cert, "--output", "json"}, `"valid":false`},
			{[]string{"recover", "plan", dir, "--service-cert", cert}, "WARNING"},
			{[]string{"backup", "run", t.TempDir(), "--ledger", dir, "--service-cert", cert}, ""},
		} {
			out, errs, code := runOffline(c.args...)
			if all := strings.ReplaceAll(out, `": `, `":`) + errs; code != 4 ||
				!strings.Contains(all, c.want) {
				t.Errorf("%s: %s: exit code %d, want 4 and %q in\n%s", f.Name,
					strings.Join(c.args[:2], " "), code, c.want, all)
			}
		}
	}
}
