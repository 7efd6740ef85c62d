package recoveryplan

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
	"concordat/tests/fixture/pki"
)

// recordedService returns the folder and the last certificate of a recorded service.
func recordedService(t *testing.T, name string) (dir string, o Options) {
	t.Helper()
	dir = fixture.Dir(t, "ccf-services", name)
	text := fixture.File(t, dir, "common", "service_cert.pem")
	return dir, Options{Service: pki.Parse(t, text), ServiceText: string(text)}
}

// notTheLast leaves out the last file of rollback_trio.
func notTheLast(name string) bool { return name != "ledger_13-28.committed" }

// damagedCopy copies the ledger of a service, and flips a bit in the middle of one file.
func damagedCopy(t *testing.T, dir, name string) string {
	bad := copyLedger(t, dir, nil)
	b := fixture.File(t, bad, name)
	b[len(b)/2] ^= 4
	fixture.Write(t, filepath.Join(bad, name), b)
	return bad
}

// hasWarning reports whether a warning has these words.
func hasWarning(p *Plan, words string) bool {
	return strings.Contains(strings.Join(p.Warnings, "\n"), words)
}

// copyLedger copies the ledger files of a service for which keep returns true.
func copyLedger(t *testing.T, dir string, keep func(name string) bool) string {
	t.Helper()
	from, to := filepath.Join(dir, "ledger"), t.TempDir()
	list := fixture.Must(os.ReadDir(from))(t)
	for _, e := range list {
		if keep == nil || keep(e.Name()) {
			fixture.Write(t, filepath.Join(to, e.Name()), fixture.File(t, from, e.Name()))
		}
	}
	return to
}

func mustSurvey(t *testing.T, o Options, dirs ...string) *Plan {
	t.Helper()
	before := listDigests(t, dirs)
	p := fixture.Must(Survey(context.Background(), dirs, o))(t)
	fixture.Equal(t, listDigests(t, dirs), before, "the survey changed a copy")
	return p
}

// listDigests lists the files of some folders with their sizes and digests.
func listDigests(t *testing.T, dirs []string) string {
	t.Helper()
	var all strings.Builder
	for _, dir := range dirs {
		fixture.Check(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			b, err := os.ReadFile(path)
			fmt.Fprintf(&all, "%s %d %x\n", path, len(b), sha256.Sum256(b))
			return err
		}))
	}
	return all.String()
}

func TestEveryRecordedServiceHasAPlan(t *testing.T) {
	for _, name := range []string{
		"solo_js", "trio_log", "recover_twice_log", "aborted_recovery",
		"owner_p256", "rollback_trio",
	} {
		t.Run(name, func(t *testing.T) {
			dir, o := recordedService(t, name)
			p := mustSurvey(t, o, dir)
			if !p.Safe || p.Best == nil || len(p.Warnings) != 0 {
				t.Fatalf("best %v, warnings %q", p.Best, p.Warnings)
			}
			c := p.Best
			if c.Service.Status != "Open" || c.Service.Other || c.Shares.Threshold < 1 ||
				len(c.Shares.Holders) < c.Shares.Threshold {
				t.Errorf("%+v, %+v", c.Service, c.Shares)
			}
			for _, s := range c.Snapshots[:min(1, len(c.Snapshots))] {
				if !s.Usable || !s.proven {
					t.Errorf("%s: %s", s.Path, s.Reason)
				}
			}
		})
	}
}

// TestPrimaryThatWasVotedOut: such a primary signed entries that no other node has. The other copy
// is shorter, but has a newer view, so it is the best one.
func TestPrimaryThatWasVotedOut(t *testing.T) {
	dir, o := recordedService(t, "rollback_trio")
	old := copyLedger(t, dir, notTheLast)
	fixture.Write(t, filepath.Join(old, "ledger_13"),
		fixture.File(t, dir, "ledger_old_primary", "ledger_13"))
	p := mustSurvey(t, o, old, filepath.Join(dir, "ledger"))
	voted := p.Copies[0]
	if p.Best != p.Copies[1] || voted.Relation != Diverged || !voted.Usable {
		t.Fatalf("%+v", voted)
	}
	if d := voted.Divergence; d.Seqno != 19 || d.Here != "2.19" || d.Best != "3.19" {
		t.Errorf("%+v", d)
	}
	if !p.Safe || len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "never committed") {
		t.Errorf("%v %q", p.Safe, p.Warnings)
	}
}

// A copy without the last files is usable, and the survey counts the missing transactions.
func TestCopyThatIsBehind(t *testing.T) {
	dir, o := recordedService(t, "rollback_trio")
	short := copyLedger(t, dir, notTheLast)
	p := mustSurvey(t, o, short, dir)
	if c := p.Copies[0]; c.Relation != Behind || c.Missing != 16 || c.LastSigned.Seqno != 12 ||
		p.Best != p.Copies[1] || !p.Safe {
		t.Errorf("%+v", c)
	}
	o.AtLeast = ledger.TxID{View: 3, Seqno: 27}
	if p := mustSurvey(t, o, short); p.Safe ||
		!hasWarning(p, "3.27 was committed") {
		t.Errorf("%v %q", p.Safe, p.Warnings)
	}
	if p := mustSurvey(t, o, short, dir); !p.Safe {
		t.Errorf("%q", p.Warnings)
	}
}

// The survey names the place of a flipped bit, and the good file of the other copy.
func TestDamagedCopy(t *testing.T) {
	dir, o := recordedService(t, "rollback_trio")
	bad := damagedCopy(t, dir, "ledger_8-12.committed")
	file := filepath.Join(bad, "ledger_8-12.committed")
	p := mustSurvey(t, o, bad, dir)
	c := p.Copies[0]
	if c.Usable || c.File != file || c.Offset <= 0 || c.LastSigned.Seqno < 7 ||
		c.LastSigned.Seqno > 12 || !strings.Contains(c.Reason, "ledger_8-12.committed") {
		t.Fatalf("%+v", c)
	}
	if want := filepath.Join(dir, "ledger", "ledger_8-12.committed"); !strings.Contains(c.Repair,
		want) || !p.Safe {
		t.Errorf("repair %q, safe %v", c.Repair, p.Safe)
	}
	if p := mustSurvey(t, o, bad); p.Safe || p.Best != nil {
		t.Errorf("a damaged copy alone: %+v", p)
	}
}

// A damaged copy has committed entries that the best one lacks. The plan must warn before they are
// lost.
func TestDamagedCopyGoesFurther(t *testing.T) {
	dir, o := recordedService(t, "rollback_trio")
	short := copyLedger(t, dir, notTheLast)
	bad := damagedCopy(t, dir, "ledger_3-7.committed")
	p := mustSurvey(t, o, short, bad)
	if p.Best != p.Copies[0] || p.Safe || !hasWarning(p, "committed up to 28") ||
		p.Copies[1].Repair == "" {
		t.Errorf("%+v %q", p.Copies[1], p.Warnings)
	}
}

// The unsigned end of an open file is dropped, and files of a recovery that did not end do not
// count.
func TestUnsignedEndAndUnfinishedRecovery(t *testing.T) {
	dir, _ := recordedService(t, "aborted_recovery")
	before := func(name string) bool {
		n, _ := chunk.ParseName(name)
		return n.First < 26
	}
	torn := copyLedger(t, dir, before)
	fixture.Write(t, filepath.Join(torn, "ledger_26"),
		fixture.File(t, dir, "midway", "0_torn_before_recovery", "ledger_26"))
	aborted := copyLedger(t, dir, before)
	fixture.Write(t, filepath.Join(aborted, "ledger_26-31.committed.recovery"),
		fixture.File(t, dir, "midway", "1_after_aborted_attempt",
			"ledger_26-31.committed.recovery"))
	p := mustSurvey(t, Options{}, torn, aborted)
	c, d := p.Copies[0], p.Copies[1]
	if !c.Usable || c.LastSigned.Seqno != 25 || c.Dropped != 4 ||
		!strings.Contains(c.Torn, "ledger_26, offset ") {
		t.Errorf("%+v", c)
	}
	if !d.Usable || d.LastSigned != c.LastSigned || d.Dropped != 0 || d.Torn != "" ||
		len(d.Unfinished) != 1 || d.Relation != Same {
		t.Errorf("%+v", d)
	}
	if !p.Safe || c.Service.Status != "Open" {
		t.Errorf("%q", p.Warnings)
	}
}

func TestForeignLedger(t *testing.T) {
	dir, _ := recordedService(t, "solo_js")
	_, o := recordedService(t, "trio_log")
	p := mustSurvey(t, o, dir)
	if p.Safe || p.Best != nil || !strings.Contains(p.Copies[0].Reason, "another service") ||
		!p.Copies[0].Service.Other {
		t.Errorf("%+v", p.Copies[0])
	}
}

func TestSnapshotNewerThanTheLedger(t *testing.T) {
	dir, o := recordedService(t, "solo_js")
	newest := ledger.Seqno(170)
	short := copyLedger(t, dir, func(name string) bool {
		return strings.HasSuffix(name, ".committed") && !strings.Contains(name, "-17")
	})
	o.Snapshots = []string{filepath.Join(dir, "snapshots")}
	p := mustSurvey(t, o, short)
	c := p.Copies[0]
	if !c.Usable || c.Last >= newest {
		t.Fatalf("%+v", c)
	}
	if s := c.Snapshots[0]; s.Usable || s.Seqno != newest ||
		!strings.Contains(s.Reason, "newer than this copy") {
		t.Errorf("%+v", s)
	}
	if p.Safe || !hasWarning(p, "look for a copy that goes further") {
		t.Errorf("%q", p.Warnings)
	}
}

// TestLedgerThatBeginsBehindASnapshot: such a ledger needs a snapshot, and is checked from there.
func TestLedgerThatBeginsBehindASnapshot(t *testing.T) {
	dir, o := recordedService(t, "solo_js")
	tail := copyLedger(t, dir, func(name string) bool {
		n, _ := chunk.ParseName(name)
		return n.First > 60
	})
	p := mustSurvey(t, o, tail)
	if p.Safe || p.Best != nil {
		t.Errorf("without a snapshot: %+v", p.Copies[0])
	}
	o.Snapshots = []string{filepath.Join(dir, "snapshots")}
	p = mustSurvey(t, o, tail, dir)
	c := p.Copies[0]
	if !p.Safe || !c.Usable || c.Relation != Same || c.First != 61 || c.Shares == nil ||
		p.Best != p.Copies[1] {
		t.Errorf("%+v %q", c, p.Warnings)
	}
}

func TestNamedTwiceAndEmpty(t *testing.T) {
	dir, o := recordedService(t, "solo_js")
	fixture.Fails(t,
		fixture.Err(Survey(t.Context(), []string{dir, filepath.Join(dir, "ledger")}, o)),
		"named twice")
	fixture.Fails(t, fixture.Err(Survey(t.Context(), []string{t.TempDir()}, o)),
		"holds no ledger files")
	if _, err := Survey(t.Context(), nil, o); err == nil {
		t.Error("no copy at all was accepted")
	}
}

// A ledger that was written without the service's key is never the best copy.
func TestForgedCopies(t *testing.T) {
	for _, f := range fixture.ForgedLedgers(t) {
		dir, _ := f.Folders(t)
		cert := pki.Parse(t, f.ServiceCert)
		o := Options{Service: cert, ServiceText: string(f.ServiceCert)}
		if p := mustSurvey(t, o, dir); p.Safe || len(p.Warnings) == 0 {
			t.Errorf("%s: safe with warnings %q", f.Name, p.Warnings)
		}
	}
}

// An old ledger that only nodes signed is accepted if the operator says so, with a note on what its
// signatures prove.
func TestLedgersThatNodesSigned(t *testing.T) {
	dir := fixture.Dir(t, "ccf-ledgers", "cose_flipflop_service")
	cert := pki.Parse(t, fixture.File(t, dir, "common", "service_cert.pem"))
	for _, accepted := range []bool{false, true} {
		p := mustSurvey(t, Options{Service: cert, NodeSignatures: accepted},
			filepath.Join(dir, "ledger"))
		if p.Best == nil || p.Safe != accepted ||
			!hasWarning(p, "signed the best copy up to 2.44 only") {
			t.Errorf("accepted %t: safe %t, warnings %q", accepted, p.Safe, p.Warnings)
		}
	}
}

// The files of another ledger may have the same names.
func TestNoRepairFromAnotherLedger(t *testing.T) {
	mine, other := notary.New(t), notary.New(t)
	for _, name := range []string{"ledger_5-7.committed", "ledger_1-2.committed"} {
		bad := damagedCopy(t, mine.Dir, name)
		o := Options{Service: mine.Cert, ServiceText: string(mine.PEM), NodeSignatures: true}
		if c := mustSurvey(t, o, bad, other.Dir).Copies[0]; c.File == "" || c.Repair != "" {
			t.Errorf("%s is damaged (%s), and the plan says: %s", name, c.Reason, c.Repair)
		}
		if c := mustSurvey(t, o, bad, other.Dir, mine.Dir).Copies[0]; !strings.Contains(c.Repair,
			filepath.Join(mine.Dir, "ledger", name)) {
			t.Errorf("%s is damaged, and the plan says: %s", name, c.Repair)
		}
	}
}

// A client registered the digest of a forged snapshot, and so got a receipt for it. A copy that
// needs a snapshot is not read from that one.
func TestASnapshotThatTheLedgerDoesNotKnow(t *testing.T) {
	s := notary.New(t)
	o := Options{Service: s.Cert, ServiceText: string(s.PEM), NodeSignatures: true}
	s.Forged.Put(t, filepath.Join(s.Dir, "snapshots"))
	// from the snapshot on
	late := copyLedger(t, s.Dir, func(name string) bool {
		n, _ := chunk.ParseName(name)
		return n.First > s.True.Name.Seqno
	})
	s.Forged.Put(t, late)
	for _, dir := range []string{s.Dir, late} {
		p := mustSurvey(t, o, dir)
		if c := p.Copies[0]; c.Snapshots[0].Usable ||
			!strings.Contains(c.Snapshots[0].Reason, "about no snapshot") ||
			c.Usable != (dir == s.Dir) || p.Safe != c.Usable {
			t.Errorf("%s: %+v, %+v, %q", dir, c, c.Snapshots[0], p.Warnings)
		}
	}
	s.True.Put(t, late)
	if p := mustSurvey(t, o, late); p.Best == nil || !p.Safe ||
		p.Best.newestSnapshot().Evidence != s.True.Name.Evidence {
		t.Errorf("%+v, %q", p.Copies[0], p.Warnings)
	}
}

// Without any ledger, a service can be recovered from a snapshot. The plan names the loss. Any
// ledger is better.
func TestASnapshotAlone(t *testing.T) {
	dir, o := recordedService(t, "solo_js")
	left := t.TempDir()
	fixture.Check(t, os.CopyFS(filepath.Join(left, "snapshots"),
		os.DirFS(filepath.Join(dir, "snapshots"))))
	p := mustSurvey(t, o, left)
	c := p.Copies[0]
	if p.Best != c || !c.SnapshotOnly || c.LastSigned.Seqno != 170 || c.Shares == nil ||
		c.Service.Other {
		t.Fatalf("%+v", c)
	}
	if p.Safe || len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0],
		"the snapshot of 170, and everything after it is lost") {
		t.Errorf("%q", p.Warnings)
	}
	if p := mustSurvey(t, o, left, dir); p.Best != p.Copies[1] || !p.Safe {
		t.Errorf("with a ledger: %+v, %q", p.Best, p.Warnings)
	}
}

// An attacker with a node's key writes a row to the table of the service's signatures, under
// another key. No verifier reads that row, so it does not count.
func TestAStrayRowIsNoSignature(t *testing.T) {
	dir := fixture.Dir(t, "ccf-ledgers", "cose_flipflop_service") // its end is signed by a node
	cert := pki.Parse(t, fixture.File(t, dir, "common", "service_cert.pem"))
	d := fixture.Must(chunk.OpenDir(filepath.Join(dir, "ledger")))(t)
	raw := fixture.Must(d.ReadEntry(46))(t)
	e := fixture.Must(ledger.ParseEntry(raw))(t)
	covering := fixture.Must(receipt.ParseCovering(e.Public.Writes))(t)
	stray := ledger.MapWrites{
		Name: receipt.COSESignaturesTable, Writes: []ledger.Write{{
			Key: []byte("stray"), Value: []byte("row"),
		}},
	}
	var c Copy
	v := signatureVerifier{o: &Options{Service: cert}, copy: &c}
	if err := v.VerifyPast(e.ID(), covering.Node.Root,
		append(e.Public.Writes, stray)); err != nil || !c.NodeSigned {
		t.Errorf("signed by a node alone: %t, %v", c.NodeSigned, err)
	}
}
