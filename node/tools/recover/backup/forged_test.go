package backup

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
)

// A forger who has only the certificate of the service writes a consistent ledger that names it.
// Without a signature by the service it is refused, by a run and by a check of a backup.
func TestForgedLedgers(t *testing.T) {
	victim := newTestLedger(t).serviceCert
	for name, forge := range map[string]func(t *testing.T) *testLedger{
		"a node that vouches for itself": func(t *testing.T) *testLedger {
			w := newTestLedger(t)
			w.nodeCert = fixture.Must(keys.NodeSelfCert(rand.Reader, w.node,
				"CN=N", nil, w.window))(t)
			node := string(fixture.Must(json.Marshal(map[string]string{
				"status": "Trusted", "cert": string(w.nodeCert),
			}))(t))
			w.add(0, ledger.Digest{}, row(serviceInfo, ledger.SingleKey,
				w.info(victim, "Opening", "2.1", 0)), row(nodesInfo, w.node.ID(), node),
				row("public:ccf.gov.service.config", ledger.SingleKey, `{"recovery_threshold":1}`))
			w.sign(false)
			return w
		},
		"a feigned recovery": func(t *testing.T) *testLedger {
			w := startedTestLedger(t)
			w.sign(false)
			signed, before := w.peaks.Root(),
				string(fixture.Must(json.Marshal(string(w.serviceCert)))(t))
			w.id.View += 2
			create := ledger.TxID{View: w.id.View, Seqno: w.id.Seqno + 1}.String()
			w.add(0, ledger.Digest{}, row(serviceInfo, ledger.SingleKey,
				w.info(victim, "Recovering", create, 1)),
				row("public:ccf.gov.service.previous_service_identity", ledger.SingleKey, before),
				row("public:ccf.internal.previous_service_last_signed_root", ledger.SingleKey,
					`"`+signed.Hex()+`"`))
			w.data()
			w.sign(false)
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, to := forge(t).asRecorded(victim), Dir(t.TempDir())
			if r, err := s.run(t, to); !errors.Is(err, ErrRefused) {
				t.Errorf("a run takes it: %+v, %v", r, err)
			}
			if _, err := s.check(t, to).Verify(t.Context()); err == nil {
				t.Error("the backup is valid")
			}
			restored := Dir(t.TempDir())
			if _, err := s.check(t, to).Restore(t.Context(), string(restored)); err == nil {
				t.Error("it is restored")
			}
		})
	}
}

// A client had the snapshot's digest registered as a claim, so the snapshot has a receipt. With it
// the whole backup would be refused. The true snapshot is stored.
func TestForgedSnapshotIsNotStored(t *testing.T) {
	n := notary.New(t)
	from := recordedService{
		"notary", filepath.Join(n.Dir, ledgerFolder), filepath.Join(n.Dir, snapshotFolder), n.PEM,
	}
	n.True.Put(t, from.snapshots)
	n.Forged.Put(t, from.snapshots)
	to := Dir(t.TempDir())
	r, err := from.run(t, to)
	if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), n.Forged.Name.String()) ||
		r.Snapshot != n.True.Name.String() {
		t.Errorf("%+v, %v", r, err)
	}
	if v, err := from.check(t, to).Verify(t.Context()); err != nil || len(v.Snapshots) != 1 {
		t.Errorf("%+v, %v", v, err)
	}
}

// Backups work for every curve that an operator may choose for the service's keys.
func TestCurves(t *testing.T) {
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384()} {
		t.Run(curve.Params().Name, func(t *testing.T) {
			w := newTestLedgerOn(t, curve).begin()
			w.sign(true)
			s, to := w.asRecorded(w.serviceCert), Dir(t.TempDir())
			if r, err := s.run(t, to); err != nil || r.Last != w.id {
				t.Errorf("a run: %+v, %v", r, err)
			}
			if v, err := s.check(t, to).Verify(t.Context()); err != nil || v.Last != w.id {
				t.Errorf("read back: %+v, %v", v, err)
			}
		})
	}
}

// Somebody who can write to the folders of a node, but has no key of the service, puts a forged
// chunk before the newest one. The backup stays good.
func TestAForgedChunkInTheMiddle(t *testing.T) {
	w := startedTestLedger(t)
	w.data()
	w.sign(true)
	s, to := w.asRecorded(w.serviceCert), Dir(t.TempDir())
	fixture.Must(s.run(t, to))(t)
	forged := *w
	forged.dir = t.TempDir()
	fixture.Check(t, os.CopyFS(forged.dir, os.DirFS(w.dir)))
	forged.files = fixture.Must(chunk.Resume(filepath.Join(forged.dir, ledgerFolder), w.id.Seqno,
		chunk.Options{NoSync: true}))(t)
	defer forged.files.Close()
	forged.node = fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(t)
	forged.nodeCert = fixture.Must(keys.NodeSelfCert(rand.Reader, forged.node,
		"CN=N", nil, w.window))(t)
	node := string(fixture.Must(json.Marshal(map[string]string{
		"status": "Trusted", "cert": string(forged.nodeCert),
	}))(t))
	forged.add(0, ledger.Digest{}, row(nodesInfo, forged.node.ID(), node))
	forged.sign(false)
	for range 2 {
		w.data()
		w.sign(true)
	}
	const newest = "ledger_6-7.committed"
	fixture.Check(t, os.Rename(filepath.Join(w.dir, ledgerFolder, newest),
		filepath.Join(forged.dir, ledgerFolder, newest)))
	if r, err := forged.asRecorded(w.serviceCert).run(t, to); !errors.Is(err, ErrRefused) {
		t.Fatalf("a run takes it: %+v, %v", r, err)
	}
	if _, err := s.check(t, to).Verify(t.Context()); err != nil {
		t.Errorf("the backup was good before: %v", err)
	}
	fixture.Check(t, os.Rename(filepath.Join(forged.dir, ledgerFolder, newest),
		filepath.Join(w.dir, ledgerFolder, newest)))
	if r, err := s.run(t, to); err != nil || r.Last != w.id {
		t.Errorf("the next run from a good node: %+v, %v", r, err)
	}
}
