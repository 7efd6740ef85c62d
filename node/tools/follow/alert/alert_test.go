package alert_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/node/tools/follow/alert"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// watch is a board with its clocks, and a follower that has caught up.
type watch struct {
	*testing.T
	alert.Board
	alert.Observation
	now alert.Now
}

func newWatch(t *testing.T) *watch {
	w := &watch{T: t, now: alert.Now{Wall: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)}}
	w.AlertTimeout = 30 * time.Second
	w.Observation = alert.Observation{
		Verified: 10, Committed: 10, HasPrimary: true, Nodes: running("old"),
	}
	w.after(0, "")
	return w
}

func running(codes ...string) alert.Nodes {
	n := alert.Nodes{Code: map[string]string{}}
	for _, code := range codes {
		n.Code[code] = "node"
	}
	return n
}

// after lets time pass, and compares the kinds that begin (+) and end (-).
func (w *watch) after(d time.Duration, want string) {
	w.Helper()
	w.now.Wall, w.now.Run = w.now.Wall.Add(d), w.now.Run+d
	sight := w.Observation
	raised, ended := w.Update(&sight, w.now)
	var got []string
	for _, a := range raised {
		got = append(got, "+"+string(a.Kind))
	}
	for _, a := range ended {
		got = append(got, "-"+string(a.Kind))
	}
	fixture.Equal(w, strings.Join(got, " "), want)
}

func TestAnElectionIsNoStandstill(t *testing.T) {
	w := newWatch(t)
	w.after(time.Hour, "") // idle
	w.HasPrimary = false
	w.after(20*time.Second, "")
	w.HasPrimary = true
	w.after(time.Second, "")
	w.HasPrimary = false
	w.after(20*time.Second, "")
	w.after(20*time.Second, "+stands_still")
	w.after(time.Hour, "")
	w.HasPrimary = true
	w.after(time.Second, "-stands_still")
}

func TestABusyServiceIsNoLag(t *testing.T) {
	w := newWatch(t)
	for range 100 {
		w.Verified, w.Committed = w.Committed, w.Committed+20_000
		w.after(time.Second, "")
	}
	w.Verified++
	w.after(31*time.Second, "+lag")
	w.Committed = w.Verified // the node that named the higher commit is gone
	w.after(time.Second, "-lag")
}

func TestAClockThatJumpsChangesOnlyDates(t *testing.T) {
	w := newWatch(t)
	w.Certificates = []certs.Certificate{
		{Kind: certs.Service, Window: keys.ValidForDays(w.now.Wall, 300)},
	}
	w.HasPrimary, w.Nodes = false, running("new")
	w.after(time.Second, "+code_changed")
	w.now.Wall, w.Committed = w.now.Wall.AddDate(1, 0, 0), 99
	w.after(time.Second, "+certificate +clock")
	w.now.Wall = w.now.Wall.AddDate(-1, 0, 0)
	w.after(time.Second, "-certificate")
	w.after(30*time.Second, "+stands_still +lag")
	w.after(time.Hour, "-clock")
}

func TestAnEventStaysForADayAlsoAcrossARestart(t *testing.T) {
	w := newWatch(t)
	w.Nodes = running("old", "new")
	w.after(time.Second, "+code_changed")
	w.Nodes = running("new")
	w.after(20*time.Hour, "")
	kept := fixture.Encode(t, &w.Board)
	w.Board = alert.Board{}
	fixture.Decode(t, kept, &w.Board)
	w.Nodes.Flaws = map[string]string{"debug": "it can be debugged"} // while the follower was down
	w.after(time.Hour, "+evidence_weaker")
	w.after(5*time.Hour, "-code_changed")
}

func TestThePastOfALedgerRaisesNothing(t *testing.T) {
	w := &watch{T: t, Board: alert.Board{AlertTimeout: time.Hour}}
	for i := range uint64(5) {
		w.Observation = alert.Observation{Verified: 20 * i, Committed: 80, HasPrimary: true}
		w.Nodes = running(fmt.Sprint(i))
		w.after(time.Second, "")
	}
	w.Nodes = running("0")
	w.after(time.Second, "+code_changed")
}

func TestWhatTheTablesShow(t *testing.T) {
	store := memory.Store(t)
	tx := store.Begin()
	defer tx.Release()
	w := newWatch(t)
	var evidence []alert.Evidence
	look := func(want string) {
		t.Helper()
		w.Observation = *alert.Observe(tx, "me", evidence)
		w.Verified, w.Committed, w.HasPrimary = 10, 10, true
		w.after(time.Second, want)
	}
	node := func(id string, status tables.NodeStatus, format tables.QuoteFormat, code string) {
		fixture.Check(t, tables.Nodes.Put(tx, id,
			tables.NodeInfo{Status: status, QuoteInfo: tables.QuoteInfo{Format: format}}))
		evidence = append(evidence, alert.Evidence{Node: id, Measurement: code, Format: format})
	}
	microcode := func(v uint64) {
		fixture.Check(t, tables.SNPTCB.Put(tx, "00a00f11", tables.TCBVersion{Microcode: &v}))
	}
	node("a", tables.NodeTrusted, tables.QuoteSNP, "old")
	node("b", tables.NodePending, tables.QuoteVirtual, "other")
	microcode(5)
	look("")
	microcode(7)
	look("")
	microcode(6)
	look("+evidence_weaker")
	paravisor := func(svn string) {
		fixture.Check(t, tables.SNPUVM.Put(tx, "did", map[string]tables.UVMFeed{"own": {SVN: svn}}))
	}
	paravisor("12")
	look("")
	paravisor("9")
	look("+evidence_weaker")
	node("b", tables.NodeTrusted, tables.QuoteVirtual, "other")
	look("+evidence_weaker +code_changed")
	fixture.Check(t, tables.IntelTCB.Put(tx, "OutOfDate", tables.AcceptedTCB{}))
	look("+evidence_weaker")

	fixture.Check(t, tables.Members.Put(tx, "me", tables.MemberInfo{Status: tables.MemberActive}))
	tables.Proposals.Put(tx, "p", []byte(`{"actions":[{"name":"x\u001b[2J"}]}`))
	proposal := tables.ProposalInfo{State: tables.Open, Ballots: map[string]string{"you": ""}}
	fixture.Check(t, tables.ProposalsInfo.Put(tx, "p", proposal))
	look("+vote")
	fixture.Equal(t, strings.Contains(w.Alerts[len(w.Alerts)-1].Text, "\x1b"), false)
	proposal.Ballots["me"] = ""
	fixture.Check(t, tables.ProposalsInfo.Put(tx, "p", proposal))
	look("-vote")
}

func TestACopyThatIsAuditedAgainRaisesNothing(t *testing.T) {
	w := newWatch(t)
	w.Verified, w.Nodes = 3, running("ancient")
	w.after(time.Second, "")
	w.Verified, w.Nodes = 10, running("old")
	w.after(time.Second, "")
	w.Verified, w.Committed, w.Nodes = 8, 8, running("new") // after an accepted loss
	w.after(time.Second, "+code_changed")
}

func TestAnEventEndsForAFollowerThatCronStarts(t *testing.T) {
	w := newWatch(t)
	w.Nodes = running("new")
	w.after(time.Second, "+code_changed")
	w.CountDowntime(1000 * time.Hour) // a clock that jumped
	for range 12 {
		w.after(time.Second, "")
		w.CountDowntime(time.Hour)
	}
	w.CountDowntime(time.Hour)
	w.after(time.Second, "-code_changed")
}

func TestACopyThatCatchesUpRaisesNothingOfThePast(t *testing.T) {
	w := newWatch(t)
	w.PendingVotes, w.IsStarting = map[string]string{"decided": "long ago"}, true
	w.after(time.Second, "")
	w.IsStarting, w.Committed = false, 1000
	w.after(time.Second, "")
	w.Verified = 500
	w.after(time.Minute, "+lag")
	w.Verified, w.Committed = 1000, 2000 // it is where the service was a minute ago
	w.after(time.Second, "-lag")
	w.PendingVotes = map[string]string{"open": "now"}
	w.Verified, w.Committed = 2000, 2010 // a busy service is always a little ahead
	w.after(time.Second, "+vote")
	w.Committed = 9000
	w.after(time.Second, "")
}
