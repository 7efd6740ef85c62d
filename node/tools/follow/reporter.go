package follow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/kv"
	"concordat/node/host/metrics"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// statusReporter raises alerts, and writes the status.
type statusReporter struct {
	*Watcher
	// keylessSince is since when a follower that should sign has had no key that counts.
	keylessSince time.Time

	board     alert.Board
	drift     driftWatch
	writtenAt time.Time
	content   string // of the file, without its time
	writeErr  error  // the last write
}

// restoreAlerts takes the alerts of an earlier run. Without them the follower starts with none.
func (r *statusReporter) restoreAlerts() {
	var recovered *memdir.Recovered
	if old, err := r.memory.Status(); err == nil {
		r.board, recovered = old.Board, old.Recovered
		r.board.CountDowntime(time.Since(old.At))
	}
	r.board.AlertTimeout = r.opts.AlertTimeout
	r.status.Store(&memdir.Status{At: time.Now(), Board: r.board, Recovered: recovered})
}

func (r *statusReporter) updateStatus(ctx context.Context) {
	p, c, approved := r.follower.Progress(), r.lastExchange.Load(), r.lastApproval.Load()
	s := &memdir.Status{
		Verified: formatTxID(p.Head), VerifiedSeqno: p.Head.Seqno, Peers: c.peers,
		Recovery: approved.text, StopsMember: approved.stopsMember, Doubts: r.follower.listDoubts(),
		Lag: max(p.Target.Seqno, p.Withheld, c.ahead) - p.Head.Seqno,
	}
	s.Electorate = r.follower.view.Load().Electorate
	if root := r.root.Load(); root != nil {
		s.Remembered, s.RememberedSeqno = root.ID.String(), root.ID.Seqno
	}
	for _, source := range p.Sources {
		s.Sources = append(s.Sources, memdir.SourceStatus{
			Name: source.Name, Commit: formatTxID(source.Commit),
			Fault: cmp.Or(source.Fault, &Fault{}).Text,
		})
	}
	if p.Discrepancies > 0 {
		s.Discrepancies = &memdir.Discrepancies{
			Count: p.Discrepancies, Last: p.LastDiscrepancy.String(),
		}
	}
	observed := r.observeTables(&p, s)
	observed.Verified, observed.Committed = s.VerifiedSeqno,
		max(s.VerifiedSeqno+s.Lag, s.RememberedSeqno)
	observed.IsStarting = !slices.ContainsFunc(p.Sources,
		func(source SourceProgress) bool { return !source.Commit.IsZero() || source.Fault != nil })
	observed.HasEnded = r.follower.view.Load().ended && p.Lag == 0
	observed.Found = slices.Concat(observed.Found, *r.rootAlerts.Load(), c.alerts,
		approved.alerts, progressAlerts(&p, hasApprovalRule(r.follower.view.Load().history)),
		r.memory.DiscrepancyAlerts(s.Discrepancies))
	if r.writeErr != nil {
		observed.Found = append(observed.Found, alert.New(alert.Trouble, "status", "%v",
			r.writeErr))
	}
	observed.Found = slices.Concat(observed.Found, r.observeSigner(s), r.driftAlerts(ctx))
	kept := r.lastKeyring.Load()
	s.Keyring, s.StrayKeyrings = kept.newest, kept.strays
	observed.Found = append(observed.Found, kept.alerts...)
	observed.HasPrimary = r.hasPrimary(ctx)
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	s.At = time.Now()
	r.logAlerts(r.board.Update(observed, alert.Now{Wall: s.At, Run: metrics.Now()}))
	s.Board, s.Recovered = r.board, r.observeRecovery(s.At)
	r.status.Store(s)
	r.writeErr = r.writeStatus(s)
}

// observeSigner adds the follower's key to s. A follower that catches up may not have read its key
// yet, so the alert about a missing one waits as that about lag does.
func (r *statusReporter) observeSigner(s *memdir.Status) []alert.Alert {
	signer, err := r.chooseSigner()
	s.SignsWith = signer.kind()
	if err == nil {
		r.keylessSince = time.Time{}
		return nil
	}
	if r.keylessSince.IsZero() {
		r.keylessSince = time.Now()
	}
	if time.Since(r.keylessSince) < r.opts.AlertTimeout {
		return nil
	}
	return []alert.Alert{alert.New(alert.Trouble, "key", "%v", err)}
}

func formatTxID(id ledger.TxID) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}

// observeTables returns what governance and the evidence of nodes show, and adds to s.
func (r *statusReporter) observeTables(p *Progress,
	s *memdir.Status) (observed *alert.Observation) {
	var evidence []alert.Evidence
	v := r.follower.view.Load()
	recent, err := r.newlyTrustedNodes(v, p.Head.Seqno)
	for i, e := range slices.Concat(recent, p.Evidence) {
		evidence = append(evidence, alert.Evidence{
			Node: e.Node, Measurement: e.Measurement, HostData: e.HostData, Flaw: describeFlaw(&e),
			Format: tables.QuoteFormat(e.Format), Recent: i < len(recent),
			FirmwareFlaws: e.FirmwareFlaws,
		})
	}
	r.follower.State(func(tx *kv.Tx) {
		observed = alert.Observe(tx, r.memberID(), evidence)
		observed.AddConsent(tx, r.memberID(), r.opts.Operator, evidence)
		row, _, _ := tables.MemberRoots.Get(tx, r.memberID()) // the audit reports a bad row
		s.Recorded = row.Seqno
	})
	addresses := r.follower.readAddresses()
	s.NodeURLs, s.SeatURLs, s.OwnNodes = addresses.trusted, addresses.seats, addresses.own
	if err != nil { // the next observation reads the same transactions again
		observed.Nodes = alert.Nodes{}
	}
	// else the copy was opened anew meanwhile
	if err != nil && r.follower.view.Load().store == v.store {
		observed.Found = append(observed.Found, alert.New(alert.Trouble, "nodes", "%v", err))
	}
	return observed
}

// newlyTrustedNodes returns the nodes that became trusted since the last observation, up to a
// signature. Some may be gone again, with the secrets that they got. It reads only the runs that
// have notes.
func (r *statusReporter) newlyTrustedNodes(v *verifiedView,
	head ledger.Seqno) (nodes []verified.Evidence, err error) {
	for from := r.board.KnownAt + 1; r.board.Known != nil && from < min(head, v.headSeqno()); {
		end, err := v.store.NextNotedRun(v.IndexSize, from)
		if err != nil || end <= from || end > head {
			return nodes, err
		}
		list, err := r.follower.readTransactions(v, end-1, nil)
		if err != nil {
			return nil, err
		}
		for _, t := range list {
			if t.Note != nil && t.ID.Seqno >= from {
				nodes = append(nodes, t.Note.Nodes...)
			}
		}
		from = end
	}
	return nodes, nil
}

func describeFlaw(e *verified.Evidence) string {
	switch {
	case e.Fault != "":
		return "its evidence does not verify"
	case e.Debug:
		return "its enclave can be debugged"
	case e.FirmwareOnly:
		return "its measurement covers only a cloud's firmware"
	case e.TCBStatus != "" && e.TCBStatus != "UpToDate":
		return "its platform is " + e.TCBStatus
	}
	return ""
}

// progressAlerts returns alerts about the follower's own progress. One node that does not answer is
// none, because the others are enough. With the rule for approvals, neither is a recovery that is
// not open yet.
func progressAlerts(p *Progress, ruled bool) (list []alert.Alert) {
	add := func(kind alert.Kind, subject, text string) {
		if text != "" {
			list = append(list, alert.New(kind, subject, "%s: %s", subject, text))
		}
	}
	add(alert.Trouble, "the follower cannot go on", p.BlockedBy)
	for _, e := range p.Evidence {
		add(alert.Trouble, fmt.Sprintf("the evidence of node %.8s", e.Node), e.Fault)
	}
	for _, s := range p.Sources {
		switch {
		case s.Fault == nil || sourceplan.IsTransient(s.Fault) || ruled &&
			s.Fault.Kind == Undecided:
		case s.Fault.Kind == Drops:
			add(alert.TurnedBack, s.Name, s.Fault.Text)
		default:
			add(alert.Trouble, s.Name, s.Fault.Text)
		}
	}
	for _, c := range p.Consumers {
		add(alert.Trouble, c.Name, c.LastError)
	}
	return list
}

// hasPrimary reports whether a node of the service is open and knows a primary. Folders cannot
// tell.
func (r *statusReporter) hasPrimary(ctx context.Context) bool {
	service := r.follower.opts.ServiceCert
	if head := r.follower.Head(); head != nil {
		service = head.Service
	}
	if _, some := r.listNodes(verified.KeyID(service)); !some {
		return true
	}
	return r.callAnyNode(ctx, verified.KeyID(service), checkPrimary) == nil
}

func (r *statusReporter) logAlerts(raised, ended []alert.Alert) {
	for _, a := range raised {
		level := slog.LevelWarn
		if a.Kind.IsCritical() {
			level = slog.LevelError
		}
		r.follower.opts.Log.Log(context.Background(), level, "alert", "kind", a.Kind, "text",
			a.Text)
	}
	for _, a := range ended {
		r.follower.opts.Log.Info("alert cleared", "kind", a.Kind, "text", escape.Line(a.Text))
	}
}

// writeStatus replaces the file if more than its times has changed, or if it would soon be stale.
func (r *statusReporter) writeStatus(s *memdir.Status) error {
	content := fmt.Sprint(s.Verified, s.Remembered, s.Recorded, s.Lag, s.Sources, s.Recovery,
		s.Doubts, s.Keyring, s.StrayKeyrings)
	for _, a := range s.AllAlerts() {
		content += a.Text
	}
	for _, p := range s.Peers {
		content += p.Root + p.Text
	}
	if content == r.content && time.Since(r.writtenAt) < memdir.MaxStatusAge/6 &&
		!s.IsStale(r.writtenAt.Round(0), memdir.MaxStatusAge/6) {
		return nil
	}
	text, err := json.Marshal(s)
	if err == nil {
		err = r.memory.Replace(memdir.StatusFile, append(text, '\n'))
	}
	if err == nil {
		r.content, r.writtenAt = content, s.At
	}
	return err
}
