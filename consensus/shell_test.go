package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/merkle"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// tree returns the tree over the ledger up to a seqno, from ReadEntry.
func (n *node) tree(t *testing.T, to ledger.Seqno) merkle.Frontier {
	t.Helper()
	f := merkle.New()
	for s := ledger.Seqno(1); s <= to; s++ {
		raw := fixture.Must(n.ReadEntry(s))(t)
		e, err := ledger.ParseEntry(raw)
		if err != nil || e.Seqno != s {
			t.Fatalf("entry %d: %v", s, err)
		}
		f.Append(e.Leaf())
	}
	return f
}

func TestBeginWithRootIsExact(t *testing.T) {
	n := start(t, nil)
	var wg sync.WaitGroup
	stop := make(chan struct{})
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
				n.put(t, "m", fmt.Sprint(i), "v")
			}
		}
	})
	type told struct {
		seqno ledger.Seqno
		root  ledger.Digest
	}
	var all []told
	for range 50 {
		tx, root, err := n.BeginWithRoot(context.Background())
		fixture.Check(t, err)
		all = append(all, told{tx.Snapshot(), root})
		tx.Release()
	}
	close(stop)
	wg.Wait()
	n.wait(t, n.put(t, "m", "end", "v"))
	for _, x := range all {
		tree := n.tree(t, x.seqno)
		if tree.Root() != x.root {
			t.Errorf("the root told at %d is not the root over entries up to there", x.seqno)
		}
	}
}

func TestConflictsAreTheCallersToRetry(t *testing.T) {
	n := start(t, nil)
	n.put(t, "m", "k", "1")
	tx := n.Begin()
	tx.Map("m").Get([]byte("k"))
	tx.Map("m").Put([]byte("other"), []byte("x"))
	n.put(t, "m", "k", "2")
	fixture.Fails(t, fixture.Err(n.Submit(tx, consensus.SubmitOptions{})), consensus.ErrConflict)
	empty := n.Begin()
	empty.Map("m").Get([]byte("k"))
	fixture.Fails(t, fixture.Err(n.Submit(empty, consensus.SubmitOptions{})), consensus.ErrNoWrites)
}

func TestCommitsAreReportedInOrder(t *testing.T) {
	n := start(t, func(c *consensus.Config) { c.SigRate = -1 })
	var told []ledger.TxID
	var mu sync.Mutex
	n.OnCommit(func(to ledger.TxID) {
		mu.Lock()
		defer mu.Unlock()
		told = append(told, to)
	})
	var last ledger.TxID
	for i := range 40 {
		last = n.put(t, "m", fmt.Sprint(i), "v")
		n.wait(t, last)
	}
	fixture.Check(t, n.Stop(context.Background()))
	mu.Lock()
	defer mu.Unlock()
	for i := 1; i < len(told); i++ {
		if told[i].Seqno <= told[i-1].Seqno {
			t.Errorf("%v was told after %v", told[i], told[i-1])
		}
	}
	if len(told) == 0 {
		t.Error("nothing was told")
	}
}

func TestThousandsWaitForOneSegment(t *testing.T) {
	s := newSigner(t)
	gate := make(chan struct{})
	n := start(t, func(c *consensus.Config) { c.Signer = gatedSigner{s, gate} })
	id := n.put(t, "m", "k", "v")
	var wg sync.WaitGroup
	var woken atomic.Int64
	for range 5000 {
		wg.Go(func() {
			if n.WaitCommitted(context.Background(), id) == nil {
				woken.Add(1)
			}
		})
	}
	fixture.Fails(t, n.WaitCommitted(timeoutContext(t, time.Millisecond), id),
		context.DeadlineExceeded,
		"with the signer stuck")
	close(gate)
	wg.Wait()
	fixture.Equal(t, woken.Load(), 5000, "were told")
}

// gatedSigner signs when the gate is open.
type gatedSigner struct {
	*signer
	gate chan struct{}
}

func (g gatedSigner) SignNode(root ledger.Digest,
	id ledger.TxID) (consensus.NodeSignature, error) {
	<-g.gate
	return g.signer.SignNode(root, id)
}

// lateFailingSigner fails once the gate opens. It closes entered when it begins to wait.
type lateFailingSigner struct {
	*signer
	entered, gate chan struct{}
}

func (s lateFailingSigner) SignNode(ledger.Digest, ledger.TxID) (consensus.NodeSignature, error) {
	close(s.entered)
	<-s.gate
	return consensus.NodeSignature{}, errors.New("the key is gone")
}

// logLines passes on each line of a log.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestFatalErrorAfterStopIsLogged(t *testing.T) {
	s := lateFailingSigner{newSigner(t), make(chan struct{}), make(chan struct{})}
	lines := make(logLines, 1)
	n := start(t, func(c *consensus.Config) {
		c.Signer = s
		c.Log = slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelError}))
	})
	n.put(t, "m", "k", "v")
	<-s.entered
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	fixture.Fails(t, n.Stop(ended), context.Canceled)
	close(s.gate)
	select {
	case line := <-lines:
		fixture.Equal(t, strings.Contains(line, "the key is gone"), true, line)
	case <-timeoutContext(t, 10*time.Second).Done():
		t.Error("nothing was logged")
	}
}

func TestTooMuchPendingIsRefused(t *testing.T) {
	gate := make(chan struct{})
	n := start(t, func(c *consensus.Config) {
		c.MaxUncommittedTx, c.Signer = 10, gatedSigner{newSigner(t), gate}
	})
	var err error
	for i := 0; err == nil && i < 20; i++ {
		err = n.writeError("m", fmt.Sprint(i), "")
	}
	fixture.Fails(t, err, consensus.ErrTooManyPending)
	close(gate)
	n.wait(t, n.Last())
	n.put(t, "m", "again", "v")
}

func TestOldEntriesAreReadFromFiles(t *testing.T) {
	n := start(t, func(c *consensus.Config) { c.TailBytes, c.ChunkSize, c.SigRate = 1, 4000, -1 })
	for i := range 20 {
		n.wait(t, n.put(t, "public:m", fmt.Sprint(i), strings.Repeat("v", 500)))
	}
	last := n.Committed().Seqno
	raw := fixture.Must(n.ReadEntry(last))(t)
	e := fixture.Must(ledger.ParseEntry(raw))(t)
	var row struct{ Root string }
	fixture.Decode(t, e.Public.Writes[1].Writes[0].Value, &row)
	if tree := n.tree(t, last-1); tree.Root().Hex() != row.Root {
		t.Error("what is read back does not give the signed root")
	}
	fixture.Fails(t, fixture.Err(n.ReadEntry(last+1)), chunk.ErrNotFound)
}

// startFailing starts a node that is expected to fail, and returns the reason.
func startFailing(t *testing.T, change func(*consensus.Config), do func(*node)) string {
	t.Helper()
	why := make(chan error, 1)
	n := start(t, func(c *consensus.Config) {
		change(c)
		c.OnFatal = func(err error) { why <- err }
	})
	do(n)
	select {
	case err := <-why:
		if n.CanReplicate() || n.Wait() == nil {
			t.Error("it goes on")
		}
		fixture.Fails(t, n.writeError("m", "after", ""), consensus.ErrStopped,
			"a submission is answered")
		return err.Error()
	case <-time.After(10 * time.Second):
		t.Fatal("it does not stop")
		return ""
	}
}

// brokenDisk fails every sync of a file.
type brokenDisk struct{ chunk.FS }

type brokenFile struct{ chunk.File }

func (brokenFile) Sync() error { return errors.New("input/output error") }

func (b brokenDisk) Create(name string) (chunk.File, error) {
	f, err := b.FS.Create(name)
	return brokenFile{f}, err
}

func TestADiskErrorStopsTheNode(t *testing.T) {
	var id ledger.TxID
	why := startFailing(t, func(c *consensus.Config) { c.FS = brokenDisk{chunk.OS} },
		func(n *node) {
			id = n.put(t, "m", "k", "v")
			fixture.Fails(t, n.WaitCommitted(context.Background(), id), consensus.ErrStopped,
				"who waits is told")
			if !n.Committed().IsZero() {
				t.Errorf("%v is committed", n.Committed())
			}
		})
	fixture.Contains(t, why, "write the ledger", "input/output error")
}

func TestASignerThatFailsStopsTheNode(t *testing.T) {
	why := startFailing(t, func(c *consensus.Config) {
		s := newSigner(t)
		s.err = errors.New("the key store is gone")
		c.Signer = s
	}, func(n *node) { n.put(t, "m", "k", "v") })
	fixture.Contains(t, why, "sign the root at 2.2", "the key store is gone")
}

func TestABrokenInvariantStopsTheNode(t *testing.T) {
	why := startFailing(t, func(c *consensus.Config) { c.Secrets = &secret.Chain{} },
		func(n *node) {
			fixture.Fails(t, n.writeError("m", "k", ""), consensus.ErrStopped)
		})
	fixture.Contains(t, why, "no ledger secret is valid at 2.1")
}

func TestStopGivesUpWithItsContext(t *testing.T) {
	gate := make(chan struct{})
	n := start(t, func(c *consensus.Config) { c.Signer = gatedSigner{newSigner(t), gate} })
	n.put(t, "m", "k", "v")
	fixture.Fails(t, n.Stop(timeoutContext(t, 10*time.Millisecond)), context.DeadlineExceeded)
	close(gate)
}

func TestSyncModesAllCommit(t *testing.T) {
	for _, mode := range []consensus.SyncMode{
		consensus.SyncCommit, consensus.SyncAsync, consensus.SyncNone,
	} {
		n := start(t, func(c *consensus.Config) { c.Sync = mode })
		n.wait(t, n.put(t, "m", "k", "v"))
	}
}

// A backup that saw the evidence of a snapshot before it got the state would fetch the snapshot.
func TestNotifiedWaitsForDueSnapshots(t *testing.T) {
	due, resume := make(chan ledger.TxID), make(chan struct{})
	n := start(t, func(c *consensus.Config) {
		c.OnSnapshotDue = func(d consensus.SnapshotDue) {
			d.State.Release()
			due <- d.ID
			<-resume
		}
	})
	fixture.Must(n.try("m", "k", "", consensus.SubmitOptions{ForceSnapshot: true}))(t)
	at := <-due
	evidence := n.put(t, "m", "k", "v")
	n.wait(t, evidence)
	fixture.Equal(t, n.Notified() < at.Seqno, true, "notified", n.Notified(), "due", at)
	close(resume)
	fixture.Eventually(t, "the evidence", func() bool { return n.Notified() >= evidence.Seqno })
}

func TestForcedChunkAndSnapshot(t *testing.T) {
	due := make(chan ledger.TxID, 1)
	n := start(t, func(c *consensus.Config) {
		c.OnSnapshotDue = func(d consensus.SnapshotDue) {
			if _, ok := d.State.Map("m").Get([]byte("k")); !ok ||
				d.State.SnapshotID() != d.ID || !d.Forced {
				t.Errorf("what comes with %v is the state of %v, forced: %t", d.ID,
					d.State.SnapshotID(), d.Forced)
			}
			d.State.Release()
			due <- d.ID
		}
	})
	id := fixture.Must(n.try("m", "k", "", consensus.SubmitOptions{ForceSnapshot: true}))(t)
	n.wait(t, id)
	if got := <-due; got.Seqno != 2 {
		t.Errorf("a snapshot is due at %v", got)
	}
	fixture.Check(t, n.Stop(context.Background()))
	d := fixture.Must(chunk.OpenDir(n.dir))(t)
	if c := d.Chunks(); len(c) != 1 || c[0].Name.String() != "ledger_1-2.committed" {
		t.Errorf("%v", c)
	}
}
