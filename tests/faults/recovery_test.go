package faults

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
	"concordat/tests/sim/simfs"
)

// recoveryPhase is how far the recovered service got.
type recoveryPhase int

const (
	closed  recoveryPhase = iota // every file still has its mark
	opening                      // marks are being removed
	open
)

// recoveredRun is a service that continues a recovered ledger, opens, and works.
type recoveredRun struct {
	who  *notary.Identity
	book *ledgerBuilder
	recoveryPhase
	told ledger.Seqno
}

// runRecovered recovers a disk and runs the recovered service on it until the disk fails.
func (s *script) runRecovered(t *testing.T, disk *simfs.FS,
	before, who *notary.Identity) (*recoveredRun, error) {
	l := &recoveredRun{who: who}
	a, err := recoverFrom(t, disk, before)
	if err != nil {
		return l, err
	}
	w := a.Files
	l.book = s.book.next(t, who, a.Result)
	commit := func() error {
		err := w.Sync()
		if err == nil {
			l.told = l.book.id.Seqno
			err = w.Commit(l.told)
		}
		return err
	}
	for n := range 12 {
		switch b := l.book; {
		case n == 0:
			err = w.Append(append(b.create("Recovering", ledger.FlagChunkBefore), b.sign()...))
		case n == 6:
			err = w.Append(append(b.add(0, ledger.Digest{}, b.info("Open")), b.sign()...))
		default:
			err = w.Append(b.segment(5))
		}
		if err == nil && n%2 == 0 {
			err = commit()
		}
		if err == nil && n == 6 {
			l.recoveryPhase = opening
			if err = w.EndRecovery(); err == nil {
				l.recoveryPhase = open
			}
		}
		if err != nil {
			return l, err
		}
	}
	return l, w.Close()
}

// checkRecovered recovers the files once more after a crash of the recovered service. They must
// have all of its entries if it was open, and in any case all entries of the first service.
func (s *script) checkRecovered(t *testing.T, disk *simfs.FS, l *recoveredRun, first ledger.Seqno) {
	t.Helper()
	var a *recoveryAttempt
	var err error
	truth, told := s.book.truth, first
	before := diskFiles(disk)
	if l.book != nil {
		a, err = recoverFrom(t, disk, l.who)
	}
	second := l.book != nil && err == nil
	if err != nil && !maps.Equal(diskFiles(disk), before) {
		t.Error("a recovery that failed changed files")
	}
	if !second {
		if err != nil && (l.recoveryPhase == open ||
			!strings.Contains(err.Error(), "another service")) {
			t.Fatalf("%d were committed, phase %d: %v", l.told, l.recoveryPhase, err)
		}
		if a, err = recoverFrom(t, disk, s.book.who); err != nil {
			t.Fatalf("%d were committed before: %v", first, err)
		}
	} else {
		truth, told = l.book.truth, l.told
		if l.recoveryPhase == closed {
			t.Error("files count although their service never opened")
		}
	}
	last := a.Origin.Last.Seqno
	if last < told || !second && last != first {
		t.Errorf("recovered up to %d: %d are of the first life, %d were committed, second %v", last,
			first, told, second)
	}
	for n := ledger.Seqno(1); n <= last; n++ {
		raw, err := a.Files.ReadEntry(n)
		if err != nil || !bytes.Equal(raw, truth[entry(t, raw).ID()]) {
			t.Fatalf("entry %d of %d: %v", n, last, err)
		}
	}
	for name := range diskFiles(disk) {
		n, ok := chunk.ParseName(name[len(ledgerDir)+1:])
		if !ok || !n.Ignored && (!n.Committed || n.Recovery) {
			t.Errorf("%s is left", name)
		}
	}
}

// crashedDisks returns disks after crashes of the first service, with their last committed seqnos.
func (s *script) crashedDisks(t *testing.T, want int) map[string]*simfs.FS {
	list := map[string]*simfs.FS{}
	operations := simfs.New()
	fixture.Must(s.run(operations))(t)
	for n := range want {
		at := operations.Ops/3 + n*operations.Ops*2/3/want
		disk := simfs.New()
		disk.FailIn = at
		_, _ = s.run(disk)
		for kind, lose := range losses {
			if strings.HasSuffix(kind, "chance") == (n%2 == 0) && n%4/2 == len(kind)%2 {
				list[fmt.Sprintf("died at %d, %s", at, kind)] =
					lose(disk, rand.New(rand.NewPCG(uint64(n), 1)))
			}
		}
	}
	list["stopped in order"] = operations.AfterKill()
	return list
}

// The crash happens while the files are taken over, while new files have marks, while the marks are
// removed, or after that.
func TestCrashAtEveryOperationOfARecovery(t *testing.T) {
	s, who := newScript(t, 90), notary.NewIdentity(t)
	phases := map[recoveryPhase]int{}
	for name, base := range s.crashedDisks(t, 5) {
		a := fixture.Must(recoverFrom(t, base.AfterKill(), s.book.who))(t, name)
		first := a.Origin.Last.Seqno
		for at := range fixture.Rounds(t) {
			disk := base.AfterKill()
			disk.FailIn = at
			l, err := s.runRecovered(t, disk, s.book.who, who)
			if disk.FailIn > 0 {
				fixture.Check(t, err, name)
				t.Logf("%s: up to %d, %d operations", name, first, at-1)
				break
			}
			for kind, lose := range losses {
				phases[l.recoveryPhase]++
				t.Run(fmt.Sprintf("%s, operation %d, %s", name, at, kind), func(t *testing.T) {
					s.checkRecovered(t, lose(disk, rand.New(rand.NewPCG(uint64(at), 9))), l, first)
				})
			}
		}
	}
	t.Logf("crashes by phase: %v", phases)
	for p := closed; p <= open; p++ {
		if phases[p] < 30 {
			t.Errorf("only %d crashes in phase %d", phases[p], p)
		}
	}
}

// Each service dies somewhere, and the next one recovers its files.
func TestRecoveringAgainAndAgain(t *testing.T) {
	s := newScript(t, 60)
	disk := simfs.New()
	fixture.Must(s.run(disk))(t)
	rng := rand.New(rand.NewPCG(2, 3))
	opened := 0
	for n := range 25 {
		if n%2 == 0 {
			disk.FailIn = 5 + rng.IntN(90)
		}
		l, err := s.runRecovered(t, disk, s.book.who, notary.NewIdentity(t))
		if disk.FailIn != 0 && err != nil {
			t.Fatalf("life %d: %v", n, err)
		}
		disk = disk.AfterTornWrites(rng)
		if _, err := recoverFrom(t, disk.AfterKill(), l.who); l.book != nil && err == nil {
			s.book = l.book
			opened++
		} else if l.recoveryPhase == open {
			t.Fatalf("life %d was open: %v", n, err)
		}
	}
	if opened < 10 {
		t.Errorf("only %d lives opened", opened)
	}
}
