package follow

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

// approveOnce does what --once does with a member's key.
func approveOnce(t *testing.T, o Options, member *client.Member, sources ...Source) *memdir.Status {
	t.Helper()
	o.Sources = sources
	f := fixture.Must(Open(t.Context(), o))(t)
	if err := f.CatchUp(t.Context()); !errors.As(err, new(*Fault)) {
		fixture.Check(t, err)
	}
	w := fixture.Must(NewWatcher(o.Dir, WatchOptions{
		Member: member, Registry: memdir.Registry(t.TempDir()), Interval: time.Hour,
		AlertTimeout: time.Hour,
	}))(t)
	w.follower = f
	for _, step := range []func(context.Context){
		w.rootWriter.updateMemory, w.approver.approveRecovery, w.reporter.updateStatus,
	} {
		step(t.Context())
	}
	fixture.Check(t, f.Close())
	return fixture.Must(memdir.In(o.Dir).Status())(t)
}

// followed returns a service, and the options of a follower that has verified it.
func followed(t *testing.T) (*ruledService, Options) {
	s := foundRuledService(t).write()
	o := s.followerOptions()
	fixture.Equal(t, describeAlerts(approveOnce(t, o, s.members[0], s)), "")
	return s, o
}

// describeAlerts leaves out those about certificates, which depend on the date.
func describeAlerts(s *memdir.Status) string {
	var list []string
	for _, a := range s.Alerts {
		if a.Kind != alert.Certificate {
			list = append(list, fmt.Sprint(a.Kind, ": ", a.Text))
		}
	}
	return strings.Join(list, "\n")
}

func checkApproved(t *testing.T, s *memdir.Status, next *ruledService) {
	t.Helper()
	fixture.Equal(t, s.Recovery, "approved the recovered service "+next.Service.ID()[:8], s.Sources)
	fixture.Equal(t, slices.Contains(next.tally().Approved, next.members[0].ID), true)
	fixture.Equal(t, describeAlerts(s), "")
}

// checkRefused checks the reason in the status, and in an alert of a kind unless that is "".
func checkRefused(t *testing.T, s *memdir.Status, next *ruledService, kind alert.Kind,
	reason string) {
	t.Helper()
	fixture.Equal(t, next.posts, 0, reason)
	fixture.Equal(t, strings.Contains(s.Recovery, reason), true, s.Recovery, s.Sources)
	if kind == "" {
		fixture.Equal(t, describeAlerts(s), "", reason)
		return
	}
	fixture.Equal(t, slices.ContainsFunc(s.Alerts, func(a alert.Alert) bool {
		return a.Kind == kind && strings.Contains(a.Text, reason)
	}), true, reason, s.Alerts)
}

func rememberedCheckpoints(t *testing.T, o Options) []witness.Checkpoint {
	return fixture.Must(memdir.In(o.Dir).RootWithCheckpoints())(t).Checkpoints()
}

// The follower has missed the end of the first service, and all of the second.
func TestAFollowerThatIsBehindCatchesUpAndApproves(t *testing.T) {
	s, o := followed(t)
	second := s.write().recovered().open(1, 2).write()
	third := second.recovered()
	status := approveOnce(t, o, s.members[0], third)
	checkApproved(t, status, third)
	fixture.Equal(t, status.Verified+" "+status.Remembered, fmt.Sprint(second.last, " ", second.last))

	status = approveOnce(t, o, s.members[0], third.open(1))
	fixture.Equal(t, status.Remembered+status.Recovery+describeAlerts(status), third.last.String())
	fixture.Equal(t, len(rememberedCheckpoints(t, o)), 0)
}

// A busy machine or a slow link can keep a follower behind an opening for many seconds.
func TestAFollowerMayLagBehindAnOpeningUntilTheAlertTimeout(t *testing.T) {
	s, o := followed(t)
	o.Sources = []Source{s}
	f := fixture.Must(Open(t.Context(), o))(t)
	defer f.Close()
	root := fixture.Must(memdir.In(o.Dir).Root())(t).WithCheckpoints([]witness.Checkpoint{
		{Service: strings.Repeat("0", 64), Began: s.last.Seqno + 1, ID: s.last},
	})
	for behind, want := range map[time.Duration]bool{10 * time.Minute: true, 2 * time.Hour: false} {
		w := rootWriter{
			Watcher:    &Watcher{follower: f, opts: WatchOptions{AlertTimeout: time.Hour}},
			aheadSince: time.Now().Add(-behind),
		}
		fixture.Equal(t, w.isCatchingUp(root), want, behind)
	}
}

func TestAnOpeningWithTooFewApprovalsIsNotFollowed(t *testing.T) {
	s, o := followed(t)
	status := approveOnce(t, o, s.members[0], s.recovered().open(1))
	fixture.Equal(t, status.Verified, s.last.String())
	fixture.Equal(t, len(alertSubjects(status, alert.Trouble)) > 0, true)
}

func TestOnlyOneOfTwoSuccessorsIsApproved(t *testing.T) {
	s, o := followed(t)
	one, other := s.recovered(), s.recovered()
	checkApproved(t, approveOnce(t, o, s.members[0], one, other), one)
	fixture.Equal(t, other.posts, 0)
	checkRefused(t, approveOnce(t, o, s.members[0], other), other, alert.Trouble,
		fmt.Sprintf("service %.8s got the member's help", one.Service.ID()))

	// The other followers chose the other one, which has ended too by now.
	third := other.open(1, 2).recovered()
	checkApproved(t, approveOnce(t, o, s.members[0], third), third)
	known := rememberedCheckpoints(t, o)
	fixture.Equal(t, len(known) == 1 && known[0].Service == third.Service.ID(), true, known)
}

func TestAnOlderCopyIsNotApproved(t *testing.T) {
	s, o := followed(t)
	short, first := s.recovered(), ledger.TxID{View: s.last.View, Seqno: s.last.Seqno + 1}
	backup := s.followerOptions()
	fixture.Check(t, os.CopyFS(backup.Dir, os.DirFS(o.Dir)))
	approveOnce(t, o, s.members[0], s.write().write())
	checkRefused(t, approveOnce(t, o, s.members[0], short), short, alert.TurnedBack,
		fmt.Sprintf("lacks the transactions %v to %v", first, s.last))

	// A copy that is restored from a backup does not know better. Its newer root does.
	fixture.Write(t, memdir.In(backup.Dir).File(), fixture.File(t, memdir.In(o.Dir).File()))
	checkRefused(t, approveOnce(t, backup, s.members[0], short), short, alert.TurnedBack,
		"to "+s.last.String()+", which this follower verified")
	whole := s.recovered()
	checkApproved(t, approveOnce(t, backup, s.members[0], whole), whole)
}

func TestARefusalLeavesNoCheckpoint(t *testing.T) {
	s, o := followed(t)
	for reason, c := range map[string]struct {
		change func(next *ruledService) *ruledService
		kind   alert.Kind
	}{
		"its node says: ": {func(n *ruledService) *ruledService { n.notReady = true; return n }, ""},
		"is not trusted on its ledger": {
			func(n *ruledService) *ruledService { n.speaker = s.Node.ID(); return n }, "",
		},
		"speaks of another service": {
			func(n *ruledService) *ruledService { n.speaksOf = s.Service.ID(); return n }, "",
		},
		"code that members had listed": {
			func(*ruledService) *ruledService { return s.recoveredOn("22") }, alert.Trouble,
		},
		"contradicts the members": {
			func(n *ruledService) *ruledService { return n.commit(listHost("22")) }, alert.Trouble,
		},
		"is open and has a primary, at " + s.String(): {
			func(n *ruledService) *ruledService { s.hasPrimary = true; return n }, alert.Trouble,
		},
	} {
		s.hasPrimary = false
		next := c.change(s.recovered())
		checkRefused(t, approveOnce(t, o, s.members[0], s, next), next, c.kind, reason)
		fixture.Equal(t, len(rememberedCheckpoints(t, o)), 0, reason)
	}
}

// vaultOf returns a member whose vault calls a function, and then fails.
func vaultOf(t *testing.T, m *client.Member, call func()) *client.Member {
	return fixture.Must(client.VaultMember(m.Cert,
		func(context.Context, *client.ToSign) ([]byte, error) {
			call()
			return nil, errors.New("the vault is down")
		}))(t)
}

func TestTheCheckpointComesBeforeTheSignature(t *testing.T) {
	s, o := followed(t)
	one, other := s.recovered(), s.recovered()
	noted := 0
	vault := vaultOf(t, s.members[0], func() { noted = len(rememberedCheckpoints(t, o)) })
	checkRefused(t, approveOnce(t, o, vault, one), one, alert.Trouble, "the vault is down")
	fixture.Equal(t, noted, 1)
	checkRefused(t, approveOnce(t, o, s.members[0], other), other, alert.Trouble,
		"the member's help")
	checkApproved(t, approveOnce(t, o, s.members[0], one), one)
}

func TestAMemoryThatCannotNoteASuccessorApprovesNone(t *testing.T) {
	s, o := followed(t)
	next, m := s.recovered(), memdir.In(o.Dir)
	inTheWay := filepath.Join(filepath.Dir(m.File()), memdir.CheckpointsFolder,
		next.Service.ID()+"-voted.json")
	fixture.Check(t, os.MkdirAll(inTheWay, 0o755))
	checkRefused(t, approveOnce(t, o, s.members[0], next), next, alert.Trouble, "cannot note it")
	fixture.Check(t, os.Remove(inTheWay))
	checkApproved(t, approveOnce(t, o, s.members[0], next), next)
}

func TestACheckpointWithoutRoomKeepsItsFile(t *testing.T) {
	s, o := followed(t)
	m := memdir.In(o.Dir)
	for i := range witness.MaxCheckpoints + 1 {
		fixture.Check(t, m.AddCheckpoint(witness.Checkpoint{
			Service: ledger.Digest{byte(i)}.Hex(), Began: 99, ID: ledger.TxID{View: 4, Seqno: 99},
			Voted: true,
		}))
	}
	approveOnce(t, o, s.members[0], s)
	loose, _, err := m.LooseCheckpoints()
	fixture.Equal(t, len(loose), 1, err)
}

func TestAVoteAndAnApprovalNoticeEachOther(t *testing.T) {
	s, o := followed(t)
	approved, voted, m := s.recovered(), s.recovered(), memdir.In(o.Dir)
	edges := (&Follower{}).sourceEdges(t.Context(), newTrackedSource(voted))
	first := fixture.Must(edges.At(voted.began.Seqno))(t)
	successor := witness.AuditedSuccessor(voted.began, first, edges)
	examined := &guard.Examined{Successor: successor, Service: voted.Service.ID()}
	g := &guard.Guard{Notify: func(string) {}}
	fixture.Must(g.CheckMemory(t.Context(), m, examined))(t)
	checkApproved(t, approveOnce(t, o, s.members[0], approved), approved)
	fixture.Fails(t, g.NoteHelp(m, examined), guard.ErrTurnedBack)

	approved.posts = 0
	checkRefused(t, approveOnce(t, o, s.members[0], approved), approved, alert.Trouble,
		voted.Service.ID()[:8])
}

// seat is an address at which one node follows another.
type seat struct{ node atomic.Pointer[ruledService] }

func (s *seat) String() string                           { return "seat" }
func (s *seat) Claim(ctx context.Context) (Claim, error) { return s.node.Load().Claim(ctx) }

func (s *seat) Entries(ctx context.Context, from ledger.Seqno, limit int) ([]byte, error) {
	return s.node.Load().Entries(ctx, from, limit)
}

func (s *seat) fetchApprovals(ctx context.Context,
	id string) (*witness.ApprovalStatus, []string, error) {
	return s.node.Load().fetchApprovals(ctx, id)
}

func (s *seat) sendApproval(ctx context.Context, id, member string, message []byte) error {
	return s.node.Load().sendApproval(ctx, id, member, message)
}

// alertLog collects the lines of a log that raise alerts.
type alertLog struct {
	sync.Mutex
	lines []string
}

func (l *alertLog) Write(line []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	if text := string(line); strings.Contains(text, "msg=alert") && !strings.Contains(text, "kind=certificate") {
		l.lines = append(l.lines, text)
	}
	return len(line), nil
}

// The clock is that of synctest. Each recovery begins with a longer successor that is given up.
func TestFiveRecoveriesInARowAreApprovedQuicklyAndRaiseNoOtherAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, at, log := foundRuledService(t), new(seat), new(alertLog)
		at.node.Store(s)
		o := s.followerOptions()
		o.Sources, o.Log = []Source{at}, slog.New(slog.NewTextHandler(log, nil))
		f := openFollower(t, o)
		w := fixture.Must(NewWatcher(o.Dir, WatchOptions{
			Member: s.members[0], Registry: memdir.Registry(t.TempDir()), Interval: time.Second,
			AlertTimeout: time.Hour,
		}))(t)
		runInBackground(t, f.Run)
		runInBackground(t, func(ctx context.Context) error { return w.Run(ctx, f) })
		for round := range 5 {
			awaitHead(t, f, s.write().last, 3*time.Second)
			aborted, next := s.recovered().write().write(), s.recovered()
			aborted.notReady = true
			at.node.Store(aborted)
			time.Sleep(5*time.Second + time.Duration(round)*210*time.Millisecond)
			at.node.Store(next)
			time.Sleep(2500 * time.Millisecond)
			synctest.Wait()
			fixture.Equal(t, fmt.Sprint(aborted.posts, next.posts), "0 1", round)
			fixture.Equal(t, f.Head().ID, s.last, round)
			s = next.open(1)
			time.Sleep(3 * time.Second)
		}
		synctest.Wait()
		fixture.Equal(t, f.Head().ID, s.last)
		fixture.Equal(t, len(rememberedCheckpoints(t, o)), 0)
		fixture.Equal(t, len(log.lines), 5, log.lines)
		fixture.Equal(t, strings.Count(strings.Join(log.lines, ""), "kind=recovered"), 5)
	})
}
