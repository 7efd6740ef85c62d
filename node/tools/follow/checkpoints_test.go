package follow

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
	"concordat/tests/fixture"
)

// identifiedNode is a node that says which service it is of, as real ones do.
type identifiedNode struct {
	*mockNode
	cert  []byte
	began ledger.Seqno
}

func (n identifiedNode) Claim(ctx context.Context) (Claim, error) {
	c, err := n.mockNode.Claim(ctx)
	c.Service, c.Began, c.Open = n.cert, ledger.TxID{View: c.Commit.View, Seqno: n.began}, true
	return c, err
}

// until returns a node that has the signatures up to a seqno.
func (r *recording) until(seqno ledger.Seqno) *mockNode {
	n := slices.IndexFunc(r.signs, func(id ledger.TxID) bool { return id.Seqno > seqno })
	if n < 0 {
		n = len(r.signs)
	}
	return r.node("node").upTo(n)
}

// runOnce does what --once does. It returns the status, the checkpoints in the root's file, and why
// a source was not read to its end.
func runOnce(t *testing.T, o Options, sources ...Source) (*memdir.Status, []witness.Checkpoint,
	error) {
	t.Helper()
	o.Sources = sources
	f := fixture.Must(Open(t.Context(), o))(t)
	err := f.CatchUp(t.Context())
	w := fixture.Must(NewWatcher(o.Dir, WatchOptions{
		Interval: time.Hour, AlertTimeout: time.Hour,
	}))(t)
	fixture.Check(t, errors.Join(w.Run(t.Context(), f), f.Close()))
	m := memdir.In(o.Dir)
	var known []witness.Checkpoint
	if w.root.Load() != nil {
		known = fixture.Must(m.Root())(t).Checkpoints()
	}
	return fixture.Must(m.Status())(t), known, err
}

// The last transactions of the first two services in the recording "aborted_recovery".
const firstEnd, secondEnd = 25, 40

// recoveredOnce returns these two, a node of the second, and the options of a follower
// that has verified the first one.
func recoveredOnce(t *testing.T) (*recording, identifiedNode, Options) {
	r := loadRecording(t, "aborted_recovery")
	r.signs = r.signs[:r.until(secondEnd).signatures.Load()]
	o := r.options(t)
	o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), newReplayer(t)
	_, _, err := runOnce(t, o, r.until(firstEnd))
	fixture.Check(t, err)
	return r, identifiedNode{r.node("node"), r.file(t, "service_cert_1.pem"), firstEnd + 1}, o
}

func TestAnOpenSuccessorIsRememberedUntilItIsVerified(t *testing.T) {
	for name, stuck := range map[string]func(*Options, identifiedNode) Source{
		"no vote is seen": func(o *Options, n identifiedNode) Source {
			o.Replay = nil
			return n.mockNode // as a folder, it does not tell its service
		},
		"the votes seem false": func(o *Options, n identifiedNode) Source {
			o.Replay = outvotingReplayer{o.Replay}
			return n.mockNode
		},
		"an entry is false": func(_ *Options, n identifiedNode) Source {
			n.mockNode = n.altered(firstEnd+1, ledger.HeaderSize, 1)
			return n
		},
		"entries are missing": func(_ *Options, n identifiedNode) Source {
			n.mockNode = n.from(firstEnd + 3)
			return n
		},
	} {
		r, node, o := recoveredOnce(t)
		hindered := o
		source := stuck(&hindered, node)
		_, known, err := runOnce(t, hindered, source)
		fixture.Equal(t, errors.As(err, new(*Fault)), true, name, err)
		fixture.Equal(t, len(known), 1, name)
		fixture.Equal(t, fmt.Sprint(known[0].Service, known[0].Began, known[0].ID),
			fmt.Sprint(verified.KeyID(node.cert), firstEnd+1, r.end()), name)

		s, again, err := runOnce(t, o, r.until(firstEnd)) // the successor is gone
		fixture.Check(t, err)
		fixture.Equal(t, slices.Equal(again, known), true, name)
		fixture.Equal(t, fmt.Sprint(alertSubjects(s, alert.Trouble)),
			"[service "+known[0].Service[:8]+"]", name)

		s, again, err = runOnce(t, o, node)
		fixture.Check(t, err)
		fixture.Equal(t, len(again)+len(alertSubjects(s, alert.Trouble)), 0, name)
		fixture.Equal(t, fixture.Must(known[0].On(memdir.In(o.Dir).Edges()))(t), true, name)
	}
}

func TestARecoveryThatNeverOpenedLeavesNoCheckpoint(t *testing.T) {
	r, node, o := recoveredOnce(t)
	dir := t.TempDir()
	fixture.Write(t, filepath.Join(dir, "ledger_26-31.committed"),
		fixture.File(t, filepath.Join(r.dir, "ledger", "ledger_26-31.committed.recovery.ignored")))
	aborted := &recording{entries: slices.Clone(r.entries[:firstEnd])}
	aborted.load(t, fixture.Must(chunk.OpenDir(dir))(t), firstEnd+1)
	_, known, err := runOnce(t, o, aborted.node("aborted"))
	fixture.Fails(t, err, "members have not opened")
	fixture.Equal(t, len(known), 0)
	_, _, err = runOnce(t, o, node)
	fixture.Check(t, err)
}

// The follower knows of a service that the recorded recovery lacks.
func TestASiblingIsNotFollowedInSilence(t *testing.T) {
	for name, c := range map[string]struct {
		voted, folder, follows bool
		kind                   alert.Kind
	}{
		"it was open":              {kind: alert.TurnedBack},
		"the source does not tell": {folder: true, follows: true, kind: alert.TurnedBack},
		"it may never have opened": {voted: true, follows: true, kind: alert.Trouble},
	} {
		r, node, o := recoveredOnce(t)
		m, source := memdir.In(o.Dir), Source(node)
		if c.folder {
			source = node.mockNode
		}
		lost := witness.Checkpoint{
			Service: ledger.Digest{1}.Hex(), Began: firstEnd + 1, Voted: c.voted,
			ID: ledger.TxID{View: 4, Seqno: firstEnd + 2},
		}
		fixture.Check(t, m.AddCheckpoint(lost))
		roots := fixture.Must(memdir.ReadRoots(o.Dir))(t)
		fixture.Equal(t, slices.Contains(roots[0].Checkpoints(), lost), true, name)
		for range 2 {
			s, known, err := runOnce(t, o, source)
			fixture.Equal(t, errors.Is(err, ErrRefused), !c.follows, name, err)
			fixture.Equal(t, s.Verified == r.end().String(), c.follows, name)
			fixture.Equal(t, len(alertSubjects(s, c.kind)), 1, name, s.Alerts)
			fixture.Equal(t, slices.Contains(known, lost), true, name)
		}
		loose := fixture.Must(os.ReadDir(filepath.Join(filepath.Dir(m.File()),
			memdir.CheckpointsFolder)))(t)
		fixture.Equal(t, len(loose), 0, name)

		fixture.Must(m.WriteLoss(fixture.Must(witness.NewLoss(witness.Terms{
			From: lost.Began, To: lost.ID.Seqno, Of: lost.Service,
			Service: verified.KeyID(node.cert),
		}, nil))(t)))(t)
		s, known, err := runOnce(t, o, source)
		fixture.Check(t, err)
		fixture.Equal(t, s.Verified, r.end().String(), name)
		fixture.Equal(t, len(known)+len(alertSubjects(s, c.kind)), 0, name)
	}
}

// The service goes on, and the follower cannot.
func TestAFollowerRemembersHowFarItIsBehind(t *testing.T) {
	r := loadRecording(t, "trio_log")
	cert := r.file(t, "service_cert.pem")
	o := r.options(t)
	_, _, err := runOnce(t, o, r.node("node").upTo(len(r.signs)-1))
	fixture.Check(t, err)
	liar := identifiedNode{r.altered(r.signs[len(r.signs)-2].Seqno+1, ledger.HeaderSize,
		1), cert, 1}
	_, known, err := runOnce(t, o, liar)
	fixture.Fails(t, err, ErrRefused)
	fixture.Equal(t, len(known) == 1 && known[0].ID == r.end(), true, known)
	_, known, err = runOnce(t, o, r.node("node"))
	fixture.Check(t, err)
	fixture.Equal(t, len(known), 0)

	synctest.Test(t, func(t *testing.T) {
		node := r.node("node").upTo(2)
		o := r.options(t, identifiedNode{node, cert, 1})
		f := openFollower(t, o)
		runInBackground(t, f.Run)
		awaitHead(t, f, r.signs[1], time.Second)
		time.Sleep(time.Minute)
		fixture.Equal(t, len(f.loadCheckpoints()), 0)
		o.FS.(*faultyDisk).full.Store(true)
		defer o.FS.(*faultyDisk).full.Store(false)
		node.upTo(len(r.signs))
		time.Sleep(time.Minute)
		fixture.Equal(t, slices.EqualFunc(f.loadCheckpoints(), []ledger.TxID{r.end()},
			func(c witness.Checkpoint, id ledger.TxID) bool { return c.ID == id }), true)
	})
}

// The copy was fetched again from another history, so the root stays. What the follower verified
// since then must not be forgotten either.
func TestAMemoryThatStaysKnowsOfTheHead(t *testing.T) {
	r, old := loadRecording(t, "trio_log"), loadForkProof(t).Short.Marshal()
	o := r.options(t)
	m := memdir.In(o.Dir)
	fixture.Check(t, m.Replace(memdir.RootFile, old))
	s, _, err := runOnce(t, o, r.node("node"))
	fixture.Check(t, err)
	fixture.Equal(t, len(alertSubjects(s, alert.TurnedBack)), 1)
	fixture.Equal(t, string(fixture.File(t, m.File())), string(old))
	known := fixture.Must(m.RootWithCheckpoints())(t).Checkpoints()
	fixture.Equal(t, len(known) == 1 && known[0].ID == r.end(), true, known)
}

func TestADamagedCheckpointIsNotForgotten(t *testing.T) {
	r := loadRecording(t, "trio_log")
	o := r.options(t, r.node("node"))
	runWatcherOnce(t, o)
	fixture.Check(t, memdir.In(o.Dir).Replace(memdir.CheckpointsFolder+"/a.json", []byte("{")))
	_, err := Open(t.Context(), o)
	fixture.Fails(t, err, ErrRefused)
	_, err = memdir.ReadRoots(o.Dir)
	fixture.Fails(t, err, witness.ErrInvalid)
}

// from returns a node that lacks the entries before a seqno.
func (r *recording) from(first ledger.Seqno) *mockNode {
	m, whole := r.node("node"), r.node("whole")
	m.respond = func(ctx context.Context, from ledger.Seqno) ([]byte, error) {
		if from < first {
			return nil, errors.New("it has no such entry")
		}
		return whole.Entries(ctx, from, 0)
	}
	return m
}

func TestASourceMayBeginAfterTheHead(t *testing.T) {
	r, _, o := recoveredOnce(t)
	head := r.signs[len(r.signs)-2]
	_, _, err := runOnce(t, o, loadRecording(t, "trio_log").from(firstEnd+1))
	fixture.Fails(t, err, ErrRefused, "another ledger")
	_, _, err = runOnce(t, o, r.from(firstEnd+2))
	fixture.Fails(t, err, "it has no such entry")
	recovered := r.from(firstEnd + 1)
	o.Sources = []Source{recovered}
	r.checkCopy(t, caughtUp(t, o))

	o.Dir = t.TempDir()
	o.Sources = []Source{r.until(head.Seqno), r.from(head.Seqno + 1)} // as a node that joined there
	r.checkCopy(t, caughtUp(t, o))
}

// busyReplayer is a machine that fails to finish some scripts.
type busyReplayer struct {
	history.Replayer
	atomic.Int32 // failures to come
}

func (b *busyReplayer) Replay(ctx context.Context,
	q history.ReplayRequest) (history.ReplayResult, error) {
	if b.Add(-1) >= 0 {
		return history.ReplayResult{}, history.ErrNoVerdict
	}
	return b.Replayer.Replay(ctx, q)
}

func TestAMachineThatIsBusyAccusesNoNode(t *testing.T) {
	r, node, o := recoveredOnce(t)
	machine := &busyReplayer{Replayer: o.Replay}
	o.Replay, o.Sources = machine, []Source{node}
	machine.Store(1)
	f := openFollower(t, o)
	fixture.Fails(t, f.CatchUp(t.Context()), "its recovery is not checked yet")
	fixture.Equal(t, sourceFaultKind(f, "node"), Stalls)
	fixture.Check(t, f.CatchUp(t.Context()))
	r.checkCopy(t, f)

	machine.Store(1) // now in an entry of the trusted service
	o.Dir = t.TempDir()
	f = caughtUp(t, o)
	r.checkCopy(t, f)
	p := f.Progress()
	fixture.Equal(t, machine.Load() < 0 && p.Discrepancies == 0 && p.BlockedBy == "", true, p)
}

// accusingReplayer finds that no proposal had the votes.
type accusingReplayer struct{ history.Replayer }

func (a accusingReplayer) Replay(ctx context.Context,
	q history.ReplayRequest) (history.ReplayResult, error) {
	answer, err := a.Replayer.Replay(ctx, q)
	answer.State = "Open"
	return answer, err
}

func TestDiscrepanciesAreAcknowledgedUntilThereIsANewOne(t *testing.T) {
	r := loadRecording(t, "trio_log")
	o, node := r.options(t), r.node("node")
	o.Replay = accusingReplayer{newReplayer(t)}
	m := memdir.In(o.Dir)
	alerts := func() (*memdir.Discrepancies, bool) {
		s, _, err := runOnce(t, o, node)
		fixture.Check(t, err)
		return s.Discrepancies, slices.Contains(alertSubjects(s, alert.Trouble), "governance")
	}
	var before memdir.Discrepancies
	rounds := 0
	for i := 0; i < len(r.signs) && rounds < 2; i++ {
		node.upTo(i + 1)
		found, raised := alerts()
		if fixture.Equal(t, raised, found != nil && *found != before, i); !raised {
			continue
		}
		_, err := m.Acknowledge(r.end())
		fixture.Fails(t, err, "the newest discrepancy is in transaction")
		before = *fixture.Must(m.Acknowledge(fixture.Must(ledger.ParseTxID(found.Last))(t)))(t)
		_, raised = alerts()
		fixture.Equal(t, raised, false, i)
		rounds++
	}
	fixture.Equal(t, rounds, 2)
}

func TestDiscrepanciesOfAnOlderVersionAreCountedAgain(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	o := r.options(t, r.node("node"))
	honest := newReplayer(t)
	o.Replay = accusingReplayer{honest}
	first := o
	first.ServiceCert, first.Sources = r.file(t, "service_cert_0.pem"), []Source{r.until(43)}
	fixture.Check(t, caughtUp(t, first).Close())
	f := caughtUp(t, o)
	found := f.Progress().Discrepancies
	fixture.Equal(t, found > 0, true)
	fixture.Check(t, f.Close())
	reopen := func(again history.Replayer, older bool) int {
		if older {
			var s resumeState
			past := fixture.Must(f.macFiles.Load(macstore.StateName, &s))(t)
			s.Revision, s.LastDiscrepancy = 0, ledger.TxID{}
			fixture.Check(t, f.macFiles.Save(macstore.StateName, &s, past))
		}
		o.Replay, o.Sources, o.ServiceCert = again, nil, r.file(t, "service_cert_0.pem")
		f := openFollower(t, o)
		r.checkCopy(t, f)
		fixture.Check(t, f.Close())
		return f.Progress().Discrepancies
	}
	fixture.Equal(t, reopen(honest, false), found, "the same version reads nothing again")
	fixture.Equal(t, reopen(accusingReplayer{honest}, true), found, "true ones stay")
	fixture.Equal(t, reopen(honest, true), 0)
}
