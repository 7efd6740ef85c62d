package public_test

import (
	"context"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/public"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// testEnv has a copy of a recorded ledger and an empty state.
type testEnv struct {
	t      *testing.T
	dir    string
	state  *kv.Store
	config public.Config
}

func recorded(t *testing.T, service string) *testEnv {
	w := open(t, fixture.Dir(t, service, "ledger"))
	w.previous(certificate(t, service, "service_cert.pem"))
	return w
}

func certificate(t *testing.T, service, name string) *x509.Certificate {
	return pki.Parse(t, fixture.Read(t, service, "common", name))
}

// open makes a world without a service certificate.
func open(t *testing.T, ledgerDir string) *testEnv {
	t.Helper()
	w := &testEnv{t: t, dir: t.TempDir(), state: kv.NewMemory()}
	w.state.Start()
	t.Cleanup(func() { _ = w.state.Close() })
	fixture.Check(t, os.CopyFS(w.dir, os.DirFS(ledgerDir)))
	w.config = public.Config{
		Dir: w.dir, State: w.state, ServiceCert: w.serviceCert,
		Log: fixture.Quiet, Now: time.Now,
	}
	return w
}

func (w *testEnv) previous(cert *x509.Certificate) {
	w.config.Service, w.config.Verifier = cert, &membership.Signatures{Service: cert}
}

func (w *testEnv) serviceCert() string {
	tx := w.state.Begin()
	defer tx.Release()
	info, _, err := tables.Service.Get(tx)
	fixture.NoError(w.t, err)
	return info.Cert
}

// recover runs Recover, and closes the files.
func (w *testEnv) recover() (*public.Result, error) {
	r, err := public.Recover(context.Background(), w.config)
	if err == nil {
		w.t.Cleanup(func() { _ = r.Files.Close() })
	}
	return r, err
}

// files returns the names and contents of the files in a folder.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	list := map[string]string{}
	fixture.Check(t, fs.WalkDir(os.DirFS(dir),
		".", func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				list[path] = string(fixture.File(t, dir, path))
			}
			return err
		}))
	return list
}

// Each recorded ledger ends where the recorded facts say. CCF's folders from the middle of a
// recovery get the same files that CCF made of them.
func TestRecordedLedgersAreTakenOver(t *testing.T) {
	for _, c := range []struct {
		service, last, view string
	}{
		{"ccf-ledgers/acme_containing_service", "2.22", "4"},
		{"ccf-ledgers/cose_flipflop_service", "2.46", "4"},
		{"ccf-ledgers/double_sealed_service", "5.509", "7"},
		{"ccf-ledgers/expired_service", "4.74", "6"},
		{"ccf-services/recover_twice_log", "6.89", "8"},
		{"ccf-services/aborted_recovery", "", ""},
		{"ccf-services/solo_js", "", ""},
		{"ccf-services/trio_log", "", ""},
		{"ccf-services/rollback_trio", "", ""},
		{"ccf-services/owner_p256", "", ""},
	} {
		t.Run(filepath.Base(c.service), func(t *testing.T) {
			w := recorded(t, c.service)
			r := fixture.Must(w.recover())(t)
			t.Logf("%v, dropped %+v", r.Origin.Last, r.Dropped)
			if c.last != "" && r.Origin.Last.String() != c.last ||
				r.Origin.View != r.Origin.Last.View+2 || w.state.Head() != r.Origin.Last {
				t.Errorf("ends at %v (state %v), goes on in view %d", r.Origin.Last,
					w.state.Head(), r.Origin.View)
			}
			fixture.Equal(t, r.Files.Next(), r.Origin.Last.Seqno+1, "the files go on with")
			for name := range files(t, w.dir) {
				if n, ok := chunk.ParseName(name); ok && !n.Committed {
					t.Errorf("%s is not complete", name)
				}
			}
		})
	}
}

// Reads the recorded file of a node that was killed. It ends with four entries without a signature
// and a piece of a fifth.
func TestTornTail(t *testing.T) {
	const service = "ccf-services/aborted_recovery"
	w := recorded(t, service)
	for name := range files(t, w.dir) { // back to before the recovery
		if n, _ := chunk.ParseName(name); n.First >= 26 {
			_ = os.Remove(filepath.Join(w.dir, name))
		}
	}
	torn := fixture.Read(t, service, "midway", "0_torn_before_recovery", "ledger_26")
	fixture.Write(t, filepath.Join(w.dir, "ledger_26"), torn)
	w.previous(certificate(t, service, "service_cert_0.pem"))
	r := fixture.Must(w.recover())(t)
	if r.Origin.Last != (ledger.TxID{View: 2, Seqno: 25}) || r.Dropped.Entries != 4 ||
		r.Dropped.Torn == nil {
		t.Errorf("ends at %v, dropped %+v", r.Origin.Last, r.Dropped)
	}
	if _, ok := files(t, w.dir)["ledger_26"]; ok {
		t.Error("the file behind the last signature is still there")
	}
}

// The error names the position and a remedy, and the folder stays as it was.
func TestWhatCannotBeRecoveredIsRefused(t *testing.T) {
	const service, middle = "ccf-services/recover_twice_log", "ledger_13-34.committed"
	remove := func(name string) func(*testing.T, *testEnv) {
		return func(t *testing.T, w *testEnv) {
			fixture.Check(t, os.Remove(filepath.Join(w.dir, name)))
		}
	}
	write := func(name string, content func(old []byte) []byte) func(*testing.T, *testEnv) {
		return func(t *testing.T, w *testEnv) {
			path := filepath.Join(w.dir, name)
			fixture.Write(t, path, content(fixture.File(t, path)))
		}
	}
	flip := func(name string, at int) func(*testing.T, *testEnv) {
		return write(name, func(b []byte) []byte {
			b[at] ^= 4
			return b
		})
	}
	foreign := fixture.Read(t, "ccf-services/solo_js", "ledger", "ledger_1-2.committed")
	for name, c := range map[string]struct {
		harm func(*testing.T, *testEnv)
		says string
	}{
		"a chunk cut short": {write(middle, func(b []byte) []byte { return b[:len(b)-9] }), middle},
		"two chunks swapped": {func(t *testing.T, w *testEnv) {
			a, b := filepath.Join(w.dir, middle),
				filepath.Join(w.dir, "ledger_35-39.committed")
			x, y := fixture.File(t, a), fixture.File(t, b)
			fixture.Check(t, errors.Join(os.WriteFile(a, y, 0o644), os.WriteFile(b, x, 0o644)))
		}, middle},
		"a chunk of another service": {write("ledger_1-2.committed", func([]byte) []byte { return foreign }), "ledger_"},
		"an entry of 10 GiB": {write(middle, func(b []byte) []byte {
			// its size, after version and flags
			binary.LittleEndian.PutUint64(b[8:],
				10<<30<<16|uint64(binary.LittleEndian.Uint16(b[8:])))
			return b
		}), middle},
		"a table at 10 GiB": {write(middle, func(b []byte) []byte {
			binary.LittleEndian.PutUint64(b, 10<<30)
			return b
		}), middle},
		"another service": {func(t *testing.T, w *testEnv) {
			w.previous(certificate(t, "ccf-services/solo_js", "service_cert.pem"))
		}, "another service"},
		"the service before": {func(t *testing.T, w *testEnv) {
			w.previous(certificate(t, service, "service_cert_0.pem"))
		}, "another service"},
		"a missing chunk":          {remove(middle), "ledger_35-39.committed"},
		"the first chunk missing":  {remove("ledger_1-2.committed"), "begins with 3"},
		"a bit in a chunk":         {flip(middle, 2000), middle},
		"a bit in the open chunk":  {flip("ledger_78", 3000), "ledger_78"},
		"a bit in a table":         {flip(middle, 3), middle},
		"an empty folder":          {func(t *testing.T, w *testEnv) { w.config.Dir = t.TempDir() }, "holds no ledger"},
		"a folder that is missing": {func(t *testing.T, w *testEnv) { w.config.Dir = filepath.Join(w.dir, "none") }, "ledger.directory"},
	} {
		t.Run(name, func(t *testing.T) {
			w := recorded(t, service)
			c.harm(t, w)
			before := files(t, w.dir)
			_, err := w.recover()
			if !errors.Is(err, public.ErrUnusable) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v", err)
			}
			t.Log(err)
			if !maps.Equal(files(t, w.dir), before) {
				t.Error("the files have changed")
			}
		})
	}
}

// A primary without connection to the others wrote more entries. What the service committed without
// it is in a read-only folder. Both folders together are the ledger of the service, also after the
// recovery.
func TestAnOldPrimaryWithAnArchive(t *testing.T) {
	const service = "ccf-services/rollback_trio"
	w := recorded(t, service)
	fixture.Check(t, errors.Join(os.Remove(filepath.Join(w.dir, "ledger_13-28.committed")),
		os.WriteFile(filepath.Join(w.dir, "ledger_13"),
			fixture.Read(t, service, "ledger_old_primary", "ledger_13"), 0o644)))
	archive := fixture.Dir(t, service, "ledger")
	w.config.Archives = []string{archive}
	r := fixture.Must(w.recover())(t)
	whole, err := chunk.OpenDir(archive)
	if err != nil || r.Origin.Last.Seqno != whole.Last() {
		t.Fatalf("ends at %v, the service's at %d, %v", r.Origin.Last, whole.Last(), err)
	}
	err = whole.Entries(func(seqno ledger.Seqno, raw []byte) error {
		if got, err := r.Files.ReadEntry(seqno); err != nil || string(got) != string(raw) {
			t.Errorf("entry %d is not what the service committed: %v", seqno, err)
		}
		return nil
	})
	fixture.NoError(t, err)
}
