package operator

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/consensus/core"
	"concordat/consensus/wellness"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/refusal"
	"concordat/node/cluster/membership"
	"concordat/tests/fixture"
)

// fakeHealth is the part of fakeNode that is about its health and its lead.
type fakeHealth struct {
	health      Health
	operator    string
	handOverErr error
	// frozen, unless nil, holds up the disk of the ledger and the file of the standby.
	frozen         chan struct{}
	diskProbes     atomic.Int32
	unreached      string
	standby, saved atomic.Bool
}

func (p *fakeNode) Health() Health                 { return p.health }
func (p *fakeNode) OperatorID() string             { return p.operator }
func (p *fakeNode) HandOver(context.Context) error { return p.handOverErr }
func (p *fakeNode) SetStandby(standby bool)        { p.standby.Store(standby) }
func (p *fakeNode) SetOpposed(string, bool)        {}
func (p *fakeNode) SaveOpposed() error             { return nil }

func (p *fakeNode) SaveStandby(standby bool) error {
	if p.frozen != nil {
		<-p.frozen
	}
	p.saved.Store(standby)
	return nil
}

func (p *fakeNode) ProbeDisk(part wellness.Part) error {
	if part == wellness.Disk {
		if p.diskProbes.Add(1); p.frozen != nil {
			<-p.frozen
		}
	}
	return nil
}

func (p *fakeNode) ProbeLink(ctx context.Context, id string) error {
	if id == p.unreached {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestTheWaitOfTheNewestCommitCountsForAWhile(t *testing.T) {
	const s = time.Second
	for _, c := range []struct{ oldest, last, since, want time.Duration }{
		{9 * s, s, 0, 9 * s}, {s, 9 * s, 14 * s, 9 * s}, {s, 9 * s, 15 * s, s},
	} {
		got := NewHealth(core.Health{
			CommitWait: c.oldest, LastCommitWait: c.last, SinceLastCommit: c.since, Timeout: 5 * s,
		}, 2*s)
		fixture.Equal(t, got, Health{CommitWait: c.want, CommitTimeout: 7 * s})
	}
}

func TestLagNamesStallsAndCountsFromThePrimarysEnd(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	backup := newMachine(t, joiner)
	w.expect(w.join(backup), 200, "")
	w.ledger.committed = 1 // of 2
	w.node.health = Health{
		Report:     wellness.Report{Stall: wellness.Stall{Part: wellness.Log, Age: time.Second}},
		CommitWait: 9 * time.Second, CommitTimeout: 6 * time.Second,
	}
	w.node.standing.Peers = []membership.PeerProgress{{
		NodeID: backup.key.ID(), Seqno: 1,
		Report: wellness.Report{
			Stall: wellness.Stall{Part: wellness.Disk, Age: time.Minute}, Standby: true,
		},
	}}
	own := `"stalled":{"age_ms":1000,"disables":false,"part":"log"}`
	fixture.Contains(t, w.get("/node/network/lag").Body, own, `"behind":1`,
		`"appended":2,"committed":1`, `"commit_wait_ms":9000,"commit_timeout_ms":6000`,
		`"stalled":{"age_ms":60000,"disables":true,"part":"disk"},"standby":true`)
	w.ledger = nil
	w.expectGet("/node/health", 200, `{"node_id":"`+w.node.id+`",`+own+`}`)
}

func TestProbesAreSharedAndOutlastAFrozenDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, tables.ServiceOpen)
		w.node.standing.Voters = []string{w.node.id, "near", "far"}
		expect := func(failed, unreached string, writes int32) {
			t.Helper()
			w.expect(w.call("POST", "/node/health:probe", nil, nil), 200,
				`{"failed":[`+failed+`],"node_id":"`+w.node.id+`","unreached":[`+unreached+`]}`)
			fixture.Equal(t, w.node.diskProbes.Load(), writes)
		}
		expect("", "", 1)
		expect("", "", 1)
		time.Sleep(probeInterval)
		w.node.frozen, w.node.unreached = make(chan struct{}), "far"
		expect(`"disk"`, `"far"`, 2)
		time.Sleep(time.Minute)
		expect(`"disk"`, `"far"`, 2)
		close(w.node.frozen)
		time.Sleep(time.Minute)
		synctest.Wait() // The response did not wait for the probe that reads unreached.
		w.node.unreached = ""
		expect("", "", 3)
		w.ledger = nil
		w.expect(w.call("POST", "/node/health:probe", nil, nil), 503, "FrontendNotOpen")
	})
}

func TestOnlyTheOperatorMovesTheLead(t *testing.T) {
	w := newWorld(t, tables.ServiceOpen)
	operator, stranger := newMachine(t, joiner), newMachine(t, joiner)
	expectAll := func(caller *machine, status int, text string) {
		t.Helper()
		for _, route := range [][2]string{
			{"PUT", "/node/opposed/" + strings.Repeat("a", 64)},
			{"DELETE", "/node/opposed/" + strings.Repeat("a", 64)},
			{"POST", "/node/primary:handover"}, {"DELETE", "/node/standby"}, {"PUT", "/node/standby"},
		} {
			r := w.call(route[0], route[1], caller, nil)
			w.expect(r, status, "")
			fixture.Contains(t, r.Body, text)
		}
		fixture.Equal(t, w.node.standby.Load() && w.node.saved.Load(), status == 200)
	}
	expectAll(nil, 401, "has no operator")
	w.node.operator = keys.CertID(operator.cert.Raw)
	for _, caller := range []*machine{nil, stranger, w.self} {
		expectAll(caller, 401, "Only this node's operator")
	}
	w.node.state = ReadingPrivateLedger
	expectAll(operator, 503, "recovering")
	w.node.state = PartOfNetwork
	expectAll(operator, 200, w.node.id)

	for err, want := range map[error]string{
		nil: `"handed_over":true`, refusal.ErrNotPrimary: `"handed_over":false`,
		errors.New("it is alone"): "No other node has taken the lead (it is alone)",
	} {
		w.node.handOverErr = err
		fixture.Contains(t, w.call("POST", "/node/primary:handover", operator, nil).Body, want)
	}
}

func TestStandbyDoesNotWaitForAFrozenDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, tables.ServiceOpen)
		operator := newMachine(t, joiner)
		w.node.operator, w.node.frozen = keys.CertID(operator.cert.Raw), make(chan struct{})
		fixture.Contains(t, w.call("PUT", "/node/standby", operator, nil).Body, "does not respond")
		fixture.Equal(t, w.node.standby.Load(), true)
		fixture.Contains(t, w.call("DELETE", "/node/standby", operator, nil).Body, "not_saved")
		close(w.node.frozen)
		synctest.Wait()
		fixture.Equal(t, w.node.standby.Load() || w.node.saved.Load(), false)
	})
}
