package follow

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/internal/ledgercopy"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/macstore"
	"concordat/tests/fixture"
)

// The stall timeout grows while the service is idle. The read of a stalling node ends all the same
// once another node has more.
func TestAStallingNodeAfterAQuietHour(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	synctest.Test(t, func(t *testing.T) {
		honest := r.node("honest").upTo(1)
		f := openFollower(t, r.options(t, honest, faultyNode(t, r, "hangs")))
		runInBackground(t, f.Run)
		for i := 1; i < 4; i++ {
			time.Sleep(time.Hour)
			honest.upTo(i + 1)
			awaitHead(t, f, r.signs[i], 10*time.Second)
		}
	})
}

// Only another node is read. The fault of a forgery clears with the true entries, not before.
func TestAForgeryFaultClearsWithTheTrueEntries(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	honest, joined := r.node("honest"), r.node("joined")
	joined.respond = func(ctx context.Context, from ledger.Seqno) ([]byte, error) {
		if from < r.end().Seqno {
			return nil, errors.New("it began with a snapshot")
		}
		return honest.Entries(ctx, from, 0)
	}
	altered := r.altered(r.signs[2].Seqno+1, ledger.HeaderSize, 1)
	shaky, fails := r.node("errs now and then"), false
	shaky.respond = func(ctx context.Context, from ledger.Seqno) ([]byte, error) {
		if from < r.end().Seqno {
			if fails = !fails; fails {
				return nil, errors.New("connection reset")
			}
		}
		return altered.Entries(ctx, from, 0)
	}
	for then, want := range map[*mockNode]FaultKind{
		honest: "", joined: "", altered: Lies, shaky: Lies, faultyNode(t, r, "garbage"): Lies,
		faultyNode(t, r, "empty"): Lies, faultyNode(t, r, "fails"): Lies,
	} {
		synctest.Test(t, func(t *testing.T) {
			node, now := r.node("node"), atomic.Pointer[mockNode]{}
			node.respond = func(ctx context.Context, from ledger.Seqno) ([]byte, error) {
				return now.Load().Entries(ctx, from, 0)
			}
			now.Store(altered)
			f := openFollower(t, r.options(t, node, honest))
			fixture.Fails(t, f.CatchUp(t.Context()), ErrRefused)
			now.Store(then)
			// a transient fault does not replace the forgery
			f.sources[0].recordFault(f, sourceplan.StallFault(1))
			for range 2 * sourceplan.MaxMisses {
				time.Sleep(sourceplan.CompareInterval)
				f.probeSource(t.Context(), f.sources[0])
			}
			fixture.Equal(t, cmp.Or(f.sources[0].loadState().ReadFault, &Fault{}).Kind, want,
				then.name)
		})
	}
}

// Members open a recovery, and the follower reads it from one node. The other one is in order too.
func TestUndecidedClearsWithoutARead(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	last := slices.IndexFunc(r.signs, func(id ledger.TxID) bool { return id.Seqno == 43 })
	a, b := r.node("a").upTo(last+2), r.node("b").upTo(last+2)
	o := r.options(t, a, b)
	o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), newReplayer(t)
	f := openFollower(t, o)
	fixture.Fails(t, f.CatchUp(t.Context()), "b: it has a recovery that members have not opened")
	a.upTo(len(r.signs))
	b.upTo(len(r.signs))
	f.sources[1].prober.ComparedAt = time.Time{}
	fixture.Check(t, f.CatchUp(t.Context()))
}

// A backup or a node of the old service does not bring back what the organisation gave up. Nor do
// the follower's own files, if it was killed before it had set them aside.
func TestLostTransactionsStayLost(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	kept := r.signs[2]
	for _, killed := range []bool{false, true} {
		o := r.options(t, r.node("old"))
		f, aside := caughtUp(t, o), filepath.Join(o.Dir, ledgercopy.AsideFolder)
		if killed {
			fixture.Write(t, aside, "in the way")
		}
		fixture.Equal(t, f.applyLoss(t.Context(), kept.Seqno+1) != nil, killed)
		if killed {
			f.crash()
			fixture.Check(t, os.Remove(aside))
			f = openFollower(t, o)
		}
		fixture.Equal(t, f.Head().ID, kept, killed)
		fixture.Fails(t, f.CatchUp(t.Context()), "gave up", killed)
		request := parseFeed(t, printFeed(t, f, feed.Request{After: r.end()}), r.end().String())
		if len(request) != 1 || request[0].Kind != "loss" {
			t.Errorf("%d lines after the loss", len(request))
		}
	}
}

// Removing the state is the remedy for damage. It must not bring lost transactions back.
func TestALossOutlastsTheState(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	o := r.options(t, r.node("old"))
	f := caughtUp(t, o)
	fixture.Check(t, errors.Join(f.applyLoss(t.Context(), r.signs[2].Seqno+1), f.Close()))
	fixture.Check(t, os.Remove(filepath.Join(o.Dir, macstore.Folder, macstore.StateName)))
	f = openFollower(t, o)
	fixture.Fails(t, f.CatchUp(t.Context()), "gave up")
	fixture.Equal(t, f.Head().ID, r.signs[2])
}

// The recovery for which a loss was accepted is given up, and members open one from a whole copy.
func TestALaterRecoveryBringsALossBack(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	last := slices.IndexFunc(r.signs, func(id ledger.TxID) bool { return id.Seqno == 43 })
	node := r.node("node").upTo(last + 1)
	o := r.options(t, node)
	o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), newReplayer(t)
	f := caughtUp(t, o)
	fixture.Check(t, f.applyLoss(t.Context(), r.signs[last-2].Seqno+1))
	node.upTo(len(r.signs))
	fixture.Check(t, f.CatchUp(t.Context()))
	r.checkCopy(t, f)
	f.crash()
	fixture.Check(t, os.Remove(filepath.Join(o.Dir, macstore.Folder, macstore.StateName)))
	r.checkCopy(t, openFollower(t, o))
}

// A follower that stops within a recovery cannot check the members' votes again. It stops there if
// the recovery is too long for one batch.
func TestANodeFailsWithinAProvenRecovery(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	last := slices.IndexFunc(r.signs, func(id ledger.TxID) bool { return id.Seqno == 43 })
	for _, limit := range []int{1 << 20, 48 << 10} {
		node, honest := r.node("fails").upTo(last+1), r.node("honest")
		honest.entriesPerResponse = 1
		o := r.options(t, node)
		o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), newReplayer(t)
		fixture.Check(t, caughtUp(t, o).Close())
		o.MaxUnsigned = limit
		f := openFollower(t, o)
		node.upTo(len(r.signs)).respond = func(ctx context.Context, from uint64) ([]byte, error) {
			if f.Progress().Head.Seqno > 43 {
				return nil, errors.New("gone")
			}
			return honest.Entries(ctx, from, 0)
		}
		fixture.Fails(t, f.CatchUp(t.Context()), "gone")
		fixture.Equal(t, f.verifier.knowsService(f.Head().Service), limit == 1<<20,
			"it was one step")
		fixture.Check(t, f.Close())
		o.Sources = []Source{honest}
		r.checkCopy(t, caughtUp(t, o))
	}
}

// The lost transactions are of three services. The ledger of the second one stays lost too.
func TestALossOfSeveralServices(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	last := slices.IndexFunc(r.signs, func(id ledger.TxID) bool { return id.Seqno == 43 })
	node, kept := r.node("node"), r.signs[last-2]
	o := r.options(t, node)
	o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), newReplayer(t)
	f := caughtUp(t, o)
	fixture.Check(t, f.applyLoss(t.Context(), kept.Seqno+1))
	fixture.Fails(t, f.CatchUp(t.Context()), "gave up")
	fixture.Equal(t, f.Head().ID, kept)
}

func entryWithWrite(table, key, value string) *ledger.Entry {
	e := &ledger.Entry{Raw: []byte(value)}
	e.Public.Writes = ledger.WriteSet{
		{Name: table, Writes: []ledger.Write{{Key: []byte(key), Value: []byte(value)}}},
	}
	return e
}

// A lookahead counts all that stays in memory, and not the rows that replace each other.
func TestLookaheadCountsRetainedRows(t *testing.T) {
	const rows, internal = 100, tables.FrameworkPublicPrefix + "internal.x"
	value := strings.Repeat("v", 1000)
	for _, c := range []struct {
		table, key string // # is another number in each entry
		stays      bool
	}{
		{tables.NodesInfo, "#", true}, {internal, "#", true}, {internal + "#", ledger.SingleKey, true},
		{tables.HistoricalSecretTable, ledger.SingleKey, true},
		{tables.SnapshotEvidenceTable, ledger.SingleKey, false}, {"public:app", "#", false},
	} {
		s := fixture.Must((&verifier{}).newLookahead(Claim{}))(t)
		for i := range rows {
			number := strings.NewReplacer("#", strconv.Itoa(i)).Replace
			fixture.Check(t, s.observeEntry([]ledger.Entry{
				*entryWithWrite(number(c.table), number(c.key), value),
			}))
		}
		fixture.Equal(t, s.governanceBytes >= rows*len(value), c.stays, c.table)
	}
}

// A service that reopened without members is not opened by a vote that renews its certificate. A
// stranger can copy such ballots from the true service.
func TestOnlyTheVoteThatOpensCounts(t *testing.T) {
	status := func(s tables.ServiceStatus) *ledger.Entry {
		return entryWithWrite(tables.ServiceInfoTable, ledger.SingleKey,
			`{"cert":"","status":"`+string(s)+`"}`)
	}
	vote := &history.Event{Kind: history.Ballot, State: string(tables.Accepted), Replayed: true}
	for _, unattended := range []bool{false, true} {
		s := &lookahead{}
		s.observeEvent(&history.Event{Kind: history.Recovery}, status(tables.ServiceRecovering))
		if unattended {
			s.observeEvent(&history.Event{Kind: history.Service}, status(tables.ServiceWaiting))
		}
		s.observeEvent(vote, status(tables.ServiceWaiting))
		fixture.Equal(t, s.openedByVote, !unattended)
	}
}
