package faults

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/cluster/recovery/public"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
	"concordat/tests/sim/simfs"
)

// losses are the ways in which a loss of power treats data that was not synced. All of it stays
// (only the process died), none, the first part, or a mixture of sectors.
var losses = map[string]func(*simfs.FS, *rand.Rand) *simfs.FS{
	"nothing is lost": func(d *simfs.FS, _ *rand.Rand) *simfs.FS { return d.AfterKill() },
	"all unsynced is lost": func(d *simfs.FS, _ *rand.Rand) *simfs.FS {
		return d.SyncedOnly()
	},
	"the end is lost": func(d *simfs.FS, rng *rand.Rand) *simfs.FS {
		return d.AfterPowerLoss(rng)
	},
	"sectors survive by chance": func(d *simfs.FS, rng *rand.Rand) *simfs.FS {
		return d.AfterTornWrites(rng)
	},
}

// step is one operation of a node on its files.
type step struct {
	do     func(w *chunk.Writer) error
	commit ledger.Seqno // what clients know to be committed if it succeeds
}

// script is a run of a node: its operations, and the resulting ledger.
type script struct {
	steps  []step
	book   *ledgerBuilder
	ledger map[ledger.Seqno][]byte // the entries that were not rolled back
}

func (s *script) append(b []byte) {
	s.steps = append(s.steps, step{do: func(w *chunk.Writer) error { return w.Append(b) }})
}

// commit completes files up to a signature that is on the disk.
func (s *script) commit(to ledger.Seqno) {
	s.steps = append(s.steps, step{do: func(w *chunk.Writer) error {
		return w.Commit(to)
	}, commit: to})
}

func (s *script) sync() {
	s.steps = append(s.steps, step{do: func(w *chunk.Writer) error { return w.Sync() }})
}

// newScript makes a run of 200 transactions and more: segments of one to nine, some of them synced
// two at a time, late commits, and five changes of view with a rollback.
func newScript(t testing.TB, entries ledger.Seqno) *script {
	s := &script{ledger: map[ledger.Seqno][]byte{}}
	rng := rand.New(rand.NewPCG(1, 1))
	s.book = newLedgerBuilder(t, notary.NewIdentity(t))
	s.append(append(s.book.create("Opening", 0), s.book.sign()...))
	s.sync()
	s.commit(2)
	var synced, committed ledger.Seqno = 2, 2
	for n := 0; s.book.id.Seqno < entries; n++ {
		if n%9 == 8 {
			s.changeView(synced, rng)
			synced = s.book.id.Seqno
			continue
		}
		s.append(s.book.segment(1 + rng.IntN(9)))
		if n%3 == 0 {
			s.append(s.book.segment(1 + rng.IntN(3)))
		}
		if n%4 == 1 {
			continue // a batch
		}
		s.sync()
		if n%2 == 0 {
			s.commit(synced)
			committed = synced
		}
		synced = s.book.id.Seqno
	}
	s.sync()
	s.commit(s.book.id.Seqno)
	for id, raw := range s.book.truth {
		if old, ok := s.ledger[id.Seqno]; !ok || entry(t, old).View < id.View {
			s.ledger[id.Seqno] = raw
		}
	}
	if committed < entries*3/4 {
		t.Fatalf("only %d are committed before the end", committed)
	}
	return s
}

// changeView writes entries that are rolled back, and continues in the next view.
func (s *script) changeView(to ledger.Seqno, rng *rand.Rand) {
	other := s.book.branch()
	s.append(other.segment(20 + rng.IntN(20)))
	s.append(other.data())
	if rng.IntN(2) == 0 {
		s.sync()
	}
	last := s.book.id.Seqno
	s.steps = append(s.steps, step{do: func(w *chunk.Writer) error { return w.Truncate(last) }})
	s.book.id.View++
	s.append(s.book.sign())
	s.sync()
}

// run runs the script until the disk fails, and returns what clients know to be committed.
func (s *script) run(disk *simfs.FS) (told ledger.Seqno, err error) {
	w, err := chunk.Open(ledgerDir, chunk.Options{FS: disk})
	if err != nil {
		return 0, err
	}
	for _, step := range s.steps {
		if step.commit > 0 {
			told = step.commit // before the file is completed, because that takes time
		}
		if err := step.do(w); err != nil {
			return told, err
		}
	}
	return told, w.Close()
}

func entry(t testing.TB, raw []byte) *ledger.Entry {
	t.Helper()
	return fixture.Must(ledger.ParseEntry(raw))(t)
}

// check recovers the ledger after a crash. It must have at least what clients know to be committed,
// and nothing that was not written. Then it continues with the recovered service.
func (s *script) check(t *testing.T, disk *simfs.FS, told ledger.Seqno) *recoveryAttempt {
	t.Helper()
	before := diskFiles(disk)
	a, err := recoverFrom(t, disk, s.book.who)
	if err != nil {
		if told > 0 || !errors.Is(err, public.ErrUnusable) {
			t.Errorf("%d were committed: %v", told, err)
		}
		if !maps.Equal(diskFiles(disk), before) {
			t.Errorf("a recovery that failed changed files")
		}
		return nil
	}
	last := a.Origin.Last
	if last.Seqno < told || a.state.Head() != last {
		t.Errorf("%d were committed, recovered up to %v", told, last)
	}
	for n := ledger.Seqno(1); n <= last.Seqno; n++ {
		raw, err := a.Files.ReadEntry(n)
		if err != nil {
			t.Errorf("entry %d: %v", n, err)
			return nil
		}
		if !bytes.Equal(raw, s.book.truth[entry(t, raw).ID()]) ||
			n <= told && !bytes.Equal(raw, s.ledger[n]) {
			t.Errorf("entry %d is another one", n)
		}
	}
	for name := range diskFiles(disk) {
		if n, ok := chunk.ParseName(name[len(ledgerDir)+1:]); !ok || !n.Committed || n.Recovery {
			t.Errorf("%s is left", name)
		}
	}
	fixture.Fails(t, fixture.Err(a.Files.ReadEntry(last.Seqno+1)), chunk.ErrNotFound, "entry",
		last.Seqno+1)
	return a
}

// The node dies at each operation on its files, with and without a loss of power, and another one
// recovers its files.
func TestCrashAtEveryOperation(t *testing.T) {
	s := newScript(t, 260)
	crashes, midway := 0, 0
	for at := range fixture.Rounds(t) {
		disk := simfs.New()
		disk.FailIn = at
		told, err := s.run(disk)
		if disk.FailIn > 0 {
			fixture.Check(t, err)
			t.Logf("%d operations, %d crashes, %d of them after something was committed",
				at-1, crashes, midway)
			break
		}
		for kind, lose := range losses {
			crashes++
			if told > 0 {
				midway++
			}
			t.Run(fmt.Sprintf("operation %d, %s", at, kind), func(t *testing.T) {
				s.check(t, lose(disk, rand.New(rand.NewPCG(uint64(at), 7))), told)
			})
		}
	}
	if midway < 500 {
		t.Errorf("only %d crashes after a commit", midway)
	}
}
