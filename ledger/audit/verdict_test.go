package audit

import (
	"encoding/binary"
	"errors"
	"math/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// TestOneChangedByteIsOneCause changes one byte of an entry at a time. That entry is not proven any
// more, and all others stay as they were. The change is the first finding, and everything else that
// is found follows from it.
func TestOneChangedByteIsOneCause(t *testing.T) { forEachSmallLedger(t, checkOneCause) }

func checkOneCause(t *testing.T, f *flipper) {
	rng, altered := rand.New(rand.NewSource(2)), 0
	for range 80 {
		at := f.clean.Files[rng.Intn(len(f.clean.Files))]
		name, seqno := filepath.Base(at.Path), at.First+uint64(rng.Intn(int(at.Entries)))
		from, to := entryBounds(f.files[name], seqno-at.First)
		i := from + ledger.HeaderSize + rng.Intn(to-from-ledger.HeaderSize)
		if f.isUncovered(name, i) {
			continue
		}
		b := slices.Clone(f.files[name])
		b[i] ^= 1 << rng.Intn(8)
		writeFile(t, filepath.Join(f.dir, name), b)
		r := mustVerify(t, f.o, f.dir)
		writeFile(t, filepath.Join(f.dir, name), f.files[name])
		want := Altered
		if seqno == f.clean.LastSigned.Seqno {
			want = Unsigned // and what only this signature covers
		}
		if want == Altered {
			altered++
		}
		for s := uint64(1); s <= f.clean.Last.Seqno; s++ {
			if v := r.Of(s); s == seqno && v != want ||
				s != seqno && (s <= r.LastSigned.Seqno) != (v == Proven) {
				t.Errorf("%d changed: %d is %v", seqno, s, v)
			}
		}
		if countCauses(r) != 1 || want == Altered && (r.Findings[0].TxID.Seqno != seqno ||
			!r.Findings[0].canBeCause()) {
			t.Errorf("byte %d of %d changed:\n%s", i-from, seqno, r.Summary())
		}
	}
	if altered < 50 {
		t.Errorf("only %d changes were told apart", altered)
	}
}

// TestNothingDamagedIsProven damages recorded ledgers in several places at once: bytes, ends of
// files, whole files. Whatever is called proven after that is what the service wrote.
func TestNothingDamagedIsProven(t *testing.T) {
	rng, proven, lost := rand.New(rand.NewSource(3)), 0, 0
	for _, name := range []string{"owner_p256", "aborted_recovery", "trio_log"} {
		service := fixture.Dir(t, "ccf-services", name)
		o := Options{ServiceCert: fullOptions(t, service).ServiceCert}
		leaves := map[uint64]ledger.Digest{}
		o.Seen = func(s Seen) { leaves[s.Seqno] = s.Leaf }
		clean := mustVerify(t, o, filepath.Join(service, "ledger"))
		for range 15 {
			dir := damagedCopy(t, rng, clean)
			got := map[uint64]ledger.Digest{}
			o.Seen = func(s Seen) { got[s.Seqno] = s.Leaf }
			r, err := Verify([]string{dir}, o)
			if errors.Is(err, ErrNoLedger) || errors.Is(err, ErrEmpty) {
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			checkStretches(t, r)
			for s := uint64(1); s <= clean.Last.Seqno; s++ {
				switch {
				case r.Of(s) != Proven:
					lost++
				case got[s] != leaves[s] && s != clean.LastSigned.Seqno:
					t.Errorf("%s: %d is said to be proven\n%s", name, s, r.Summary())
				default:
					proven++
				}
			}
		}
	}
	if proven < lost || lost == 0 {
		t.Errorf("%d entries stayed proven, %d did not", proven, lost)
	}
	t.Logf("%d entries stayed proven, %d did not", proven, lost)
}

// checkStretches compares the verdicts on stretches with those on their entries.
func checkStretches(t *testing.T, r *Report) {
	next := r.First.Seqno
	for i, x := range r.Stretches() {
		if x.First != next || x.Last < x.First ||
			i > 0 && x.Verdict == r.Stretches()[i-1].Verdict {
			t.Errorf("%+v", r.Stretches())
		}
		for next = x.First; next <= x.Last; next++ {
			if r.Of(next) != x.Verdict {
				t.Errorf("%d is %v, not %v", next, r.Of(next), x.Verdict)
			}
		}
	}
	if next != r.Last.Seqno+1 && !r.First.IsZero() {
		t.Errorf("%+v end before %v", r.Stretches(), r.Last)
	}
}

// damagedCopy returns a copy of a ledger with one to four faults.
func damagedCopy(t *testing.T, rng *rand.Rand, clean *Report) string {
	dir, faults := t.TempDir(), 1+rng.Intn(4)
	for _, f := range clean.Files {
		writeFile(t, filepath.Join(dir, filepath.Base(f.Path)), fixture.File(t, f.Path))
	}
	for range faults {
		name := filepath.Join(dir, filepath.Base(clean.Files[rng.Intn(len(clean.Files))].Path))
		b, err := os.ReadFile(name)
		if err != nil || len(b) == 0 {
			continue // removed or emptied before
		}
		switch rng.Intn(12) {
		case 0:
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
			continue
		case 1:
			b = b[:rng.Intn(len(b))]
		default:
			b[rng.Intn(len(b))] ^= 1 << rng.Intn(8)
		}
		writeFile(t, name, b)
	}
	return dir
}

// entryBounds returns where an entry is in a chunk file.
func entryBounds(b []byte, index uint64) (from, to int) {
	to = fileHeaderSize
	for range index + 1 {
		from = to
		to += ledger.HeaderSize + int(binary.LittleEndian.Uint64(b[from:])>>16)
	}
	return from, to
}

// countCauses counts what is wrong by itself.
func countCauses(r *Report) (n int) {
	for _, f := range r.Findings {
		if f.Follows == nil && f.Severity == Invalid {
			n++
		}
	}
	return n
}

// TestVerdictsAroundAGap: what the service signed before and after a missing file stays proven.
func TestVerdictsAroundAGap(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "trio_log")
	o := Options{ServiceCert: fullOptions(t, service).ServiceCert}
	full := mustVerify(t, o, filepath.Join(service, "ledger"))
	var names []string
	for _, f := range full.Files {
		names = append(names, filepath.Base(f.Path))
	}
	gap := full.Files[2]
	r := mustVerify(t, o, composeDir(t, slices.Delete(names, 2, 3),
		filepath.Join(service, "ledger")))
	for s := uint64(1); s <= full.LastSigned.Seqno; s++ {
		if missing := s >= gap.First && s <= gap.Last(); missing != (r.Of(s) == Unknown) ||
			missing != (r.Of(s) != Proven) {
			t.Errorf("%d is %v without %d to %d", s, r.Of(s), gap.First, gap.Last())
		}
	}
	if countCauses(r) != 1 || r.Findings[0].Kind != Gap {
		t.Errorf("%s", r.Summary())
	}
}

// TestForeignPastIsNotProven puts a recovered service's true entries after a made-up past.
func TestForeignPastIsNotProven(t *testing.T) {
	honest, made := newForge(t), newForge(t)
	for _, f := range []*ledgerForge{honest, made} {
		f.addDataEntry()
		f.sign(nil)
	}
	start := len(honest.out)
	honest.recoverService(nil)
	honest.sign(nil)
	whole := *honest
	honest.out = append(slices.Clone(made.out), honest.out[start:]...)
	o := Options{ServiceCert: honest.serviceCert}
	if r := whole.auditWith(o); !r.OK() || r.Of(2) != Proven || r.Of(5) != Proven {
		t.Fatalf("%v, %v\n%s", r.Of(2), r.Of(5), r.Summary())
	}
	r := honest.auditWith(o)
	for s, want := range map[uint64]Verdict{1: Unknown, 2: Unknown, 3: Altered, 5: Proven} {
		if got := r.Of(s); got != want {
			t.Errorf("%d is %v, want %v\n%s", s, got, want, r.Summary())
		}
	}
}

// TestAnotherFirstEntry exchanges the entry that names the service and its node. With the service's
// certificate everything else is still proven. Without it nothing is.
func TestAnotherFirstEntry(t *testing.T) {
	f, stranger := newForge(t), newForge(t)
	for range 2 {
		f.addDataEntry()
		f.sign(nil)
	}
	rest := f.out[f.starts[1]-fileHeaderSize:]
	f.out = append(slices.Clone(stranger.out), rest...)
	for _, c := range []struct {
		o    Options
		rest Verdict
	}{{Options{ServiceCert: f.serviceCert}, Proven}, {Options{}, Unsigned}} {
		r := f.auditWith(c.o)
		if r.Of(1) != Altered || r.Of(2) != c.rest || r.Of(5) != c.rest || countCauses(r) != 1 ||
			r.Findings[0].Kind != Changed {
			t.Errorf("%v, %v, %v\n%s", r.Of(1), r.Of(2), r.Of(5), r.Summary())
		}
	}
}

// TestVerdictsNeedTheService: entries that another service signed, or only a node, are not proven.
func TestVerdictsNeedTheService(t *testing.T) {
	f := newForge(t)
	f.addDataEntry()
	f.sign(nil) // 2.3
	f.addDataEntry()
	f.signByNode() // 2.5
	f.addDataEntry()
	dir := f.writeDir()
	for _, c := range []struct {
		o    Options
		want string
	}{
		{Options{}, "proven proven proven proven proven unsigned unknown"},
		{Options{ServiceCert: f.serviceCert}, "proven proven proven unknown unknown unsigned unknown"},
		{Options{ServiceCert: f.serviceCert, NodeSignatures: true},
			"proven proven proven proven proven unsigned unknown"},
		{Options{ServiceCert: newForge(t).serviceCert},
			"unknown unknown unknown unknown unknown unsigned unknown"},
	} {
		var got []string
		for s := range uint64(7) {
			got = append(got, mustVerify(t, c.o, dir).Of(s+1).String())
		}
		if text := strings.Join(got, " "); text != c.want {
			t.Errorf("%s, want %s", text, c.want)
		}
	}
}

// TestLateCausesAreKept: an entry that hides all members explains findings before the signature
// that shows it. It must be reported even when the list is full by then.
func TestLateCausesAreKept(t *testing.T) {
	r := &Report{maxFindings: 2}
	for _, f := range []Finding{
		{Severity: Invalid, Kind: Signer, faultSeqno: 5}, {Severity: Invalid, Kind: Signer, faultSeqno: 6},
		{Severity: Invalid, Kind: Signer, faultSeqno: 7},
		{Severity: Invalid, Kind: Changed, faultSeqno: 1, hidesState: true},
	} {
		r.addFinding(f)
	}
	r.orderFindings()
	if len(r.Findings) != 2 || r.Dropped != 2 || r.Findings[0].Kind != Changed ||
		r.Findings[1].Follows != &r.Findings[0] {
		t.Errorf("%+v", r)
	}
}
