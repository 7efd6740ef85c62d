package transfer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/cluster/transfer"
	"concordat/tests/fixture"
	"concordat/tests/sim"
)

// gap has a node that started from a snapshot in the middle of a simulated ledger. The other nodes
// fail, send wrong entries, or started from a snapshot, too.
type gap struct {
	*rand.Rand
	t       *testing.T
	sim     sim.Blackout
	dir     string
	calm    bool // the other nodes have no faults
	adopted ledger.Seqno
	spoiled int
}

func (g *gap) read(first, last ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
	if !g.calm && g.IntN(4) == 0 {
		return nil, 0, errors.New("nobody who answers has it")
	}
	to := min(last, first+g.Uint64N(50))
	raw := bytes.Join(g.sim.Ledger[first-1:to], nil)
	if last := g.sim.Snapshot.Last.Seqno; !g.calm && to == last && g.IntN(2) == 0 {
		// No signed root up to the snapshot covers the last entry.
		g.spoiled++
		raw[len(raw)-1-g.IntN(len(g.sim.Ledger[last-1]))] ^= 1 << g.IntN(8)
		return raw, to, nil
	}
	if !g.calm && g.IntN(8) == 0 {
		g.spoiled++
		switch at := g.IntN(len(raw)); g.IntN(3) {
		case 0:
			raw = raw[:at]
		case 1:
			raw[at] ^= 1 << g.IntN(8)
		default: // of a later place
			raw = bytes.Join(g.sim.Ledger[first:to], nil)
		}
	}
	return raw, to, nil
}

// run simulates one process, which may end in the middle of the work.
func (g *gap) run() error {
	ctx, cancel := context.WithCancel(g.t.Context())
	defer cancel()
	if !g.calm {
		time.AfterFunc(time.Duration(g.IntN(2000))*time.Millisecond, cancel)
	}
	return transfer.Backfill{
		Dir: g.dir, NoSync: true, To: g.sim.Snapshot, Read: g.read, Fetch: g.read,
		Log:          fixture.Quiet,
		ViewAt:       viewAt(g.sim.Snapshot.Views),
		RotateSource: func() {}, Adopt: func(upTo ledger.Seqno) error {
			g.adopted = upTo
			return nil
		},
	}.Run(ctx)
}

// harm changes or removes a file that is here already.
func (g *gap) harm() {
	files, err := filepath.Glob(filepath.Join(g.dir, "ledger_*.committed"))
	if err != nil || len(files) == 0 {
		return
	}
	name := files[g.IntN(len(files))]
	b, err := os.ReadFile(name)
	if err == nil && g.IntN(2) == 0 {
		b[g.IntN(len(b))] ^= 1 << g.IntN(8)
		err = os.WriteFile(name, b, 0o600)
	} else {
		err = errors.Join(err, os.Remove(name))
	}
	fixture.Check(g.t, err)
}

// whole compares the files here with the committed ledger.
func (g *gap) whole() error {
	d, err := chunk.DirOptions{CommittedOnly: true}.Open(g.dir)
	if err != nil {
		return err
	}
	next := ledger.Seqno(1)
	err = d.Entries(func(s ledger.Seqno, raw []byte) error {
		if s != next || !bytes.Equal(raw, g.sim.Ledger[s-1]) {
			return fmt.Errorf("entry %d is another one", s)
		}
		next++
		return nil
	})
	if at := g.sim.Snapshot.Last.Seqno; err == nil && (next != at+1 || g.adopted != at) {
		err = fmt.Errorf("the files end before %d, adopted is %d, the snapshot is at %d",
			next, g.adopted, at)
	}
	return err
}

// In the end, the ledger before the snapshot is whole. Meanwhile other nodes send wrong entries,
// the process ends at any moment, and files are damaged or removed.
func TestSeeds(t *testing.T) {
	filled, spoiled, ended := 0, 0, 0
	for seed := uint64(1); seed <= 60; seed++ {
		left, ok, err := sim.LosePower(seed)
		fixture.Check(t, err, "seed", seed)
		if !ok || left.Snapshot.Last.IsZero() {
			continue
		}
		filled++
		synctest.Test(t, func(t *testing.T) {
			g := &gap{Rand: rand.New(rand.NewPCG(seed, 5)), t: t, sim: left, dir: t.TempDir()}
			for range g.IntN(6) {
				if g.run() != nil {
					ended++
				}
				g.harm()
			}
			g.calm = true
			fixture.NoError(t, errors.Join(g.run(), g.whole()), "seed", seed)
			spoiled += g.spoiled
		})
	}
	t.Logf("%d ledgers, %d pieces spoiled, %d processes ended", filled, spoiled, ended)
	if filled < 20 || spoiled < 50 || ended < 10 {
		t.Errorf("%d ledgers, %d spoiled pieces and %d ends prove little", filled, spoiled, ended)
	}
}
