package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/jsondoc"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/verified"
)

// rowCost is about the memory of a row or a table, apart from its bytes.
const rowCost = 64

// lookahead reads ahead in a source whose entries no trusted service signed, and stores none of
// them. It looks for a reason to trust them: a later signature by a trusted service, or a recovery
// that members opened. The follower then reads them again, from waypoint to waypoint.
type lookahead struct {
	from     ledger.Seqno // the follower's head; the lookahead is void with another one
	claimed  string       // id of the source's service when it began
	head     *verified.Signature
	stream   *audit.Stream
	route    *sourceplan.Route
	distrust error // why the newest signature is not trusted

	// history is nil unless the lookahead began at a signature of the trusted service.
	history         *history.Reader
	governanceBytes int            // bytes of the framework's tables, which stay in memory
	singleRowBytes  map[string]int // the largest row of each table with one row
	awaitsVote      bool           // the newest recovery waits for its vote
	openedByVote    bool           // members opened it, or their followers
	start           *recoveryStart // of that recovery
	// the follower has the rule for approvals; the newest service is not open
	ruled, recovers bool
	checksScripts   bool // the history runs scripts again
	discrepancy     string
	notRun          string         // the first decision whose constitution was not run
	revivedLoss     *verified.Loss // the route leads through it
}

func (v *verifier) newLookahead(claim Claim) (*lookahead, error) {
	s := &lookahead{
		from: v.headSeqno(), head: v.Signed, stream: audit.NewStream(v.Point),
		route:          sourceplan.NewRoute(v.headSeqno(), v.Goal),
		singleRowBytes: map[string]int{},
		claimed:        verified.KeyID(claim.Service),
	}
	if v.Point == nil || v.verifySigner(v.Point) != nil {
		return s, nil
	}
	s.ruled, s.checksScripts = hasApprovalRule(v.history), v.opts.Replay != nil
	past, err := v.history.Save()
	if err == nil {
		s.history, err = history.Resume(past, v.opts.Replay)
	}
	return s, err
}

// isVoid reports whether the follower has moved on, or the source has: a node that gave a successor
// up may never come as far with the next one.
func (s *lookahead) isVoid(head ledger.Seqno, claim Claim) bool {
	return s.from != head || !s.route.IsProven() && s.claimed != verified.KeyID(claim.Service)
}

// auditAhead audits a batch without storing it, and extends the lookahead's route.
func (v *verifier) auditAhead(s *lookahead, batch []ledger.Entry) (*audit.Point, error) {
	at, err := s.stream.Next(batch)
	if err != nil {
		return nil, sourceplan.NewFault(Lies, "%v", err)
	}
	size := 0
	for i := range len(batch) - 1 {
		size += len(batch[i].Raw) + entryCost
		if err := s.observeEntry(batch[i:]); err != nil {
			return nil, err
		}
	}
	if s.governanceBytes > v.opts.MaxUnsigned {
		return nil, sourceplan.NewFault(Lies, "it sent more than %d bytes of governance that no trusted service signed; if that is right, raise --max-unsigned", v.opts.MaxUnsigned)
	}
	s.recovers = at.Recovers()
	s.head, s.distrust = parseSignature(&batch[len(batch)-1]), v.verifySigner(at)
	if s.distrust != nil && at.Belongs(v.opts.ServiceCert, true) == nil && !at.Recovers() &&
		at.Belongs(at.ServiceCert(), false) != nil {
		s.distrust = fmt.Errorf("%w; --accept-node-signatures accepts that", s.distrust)
	}
	end := sourceplan.SignedRoot{ID: s.head.ID, Root: s.head.Root}
	voted := s.openedByVote && s.discrepancy == "" && s.notRun == "" && !at.Recovers() &&
		!v.knowsService(at.ServiceCert())
	atGoal := s.route.Goal != nil && *s.route.Goal == end
	trusted := s.distrust == nil ||
		(voted || atGoal) && at.Belongs(at.ServiceCert(), v.opts.NodeSignatures) == nil
	s.revivedLoss = cmp.Or(s.revivedLoss, findRevivedLoss(v.Losses, batch))
	if s.revivedLoss != nil && isSignerAt(s.revivedLoss, at) {
		trusted, s.distrust = false, errLost
	}
	if !trusted && !errors.Is(s.distrust, errLost) && v.headSeqno() > 0 && !at.Recovers() &&
		!v.knowsService(at.ServiceCert()) && at.Began() > v.headSeqno() {
		v.addCheckpoints(checkpointAt(at))
	}
	audited := sourceplan.Batch{
		End: end, Bytes: size, Trusted: trusted, InRecovery: s.history != nil,
	}
	s.route.Extend(audited, v.opts.MaxUnsigned)
	return at, nil
}

// observeEntry records what the first of some entries means for a recovery. They reach to a
// signature.
func (s *lookahead) observeEntry(entries []ledger.Entry) error {
	e := &entries[0]
	for i := range e.Public.Writes {
		s.countGovernanceBytes(&e.Public.Writes[i])
	}
	if s.history == nil {
		return nil
	}
	ev, err := s.history.Entry(context.Background(), e)
	if errors.Is(err, history.ErrNoVerdict) { // that says nothing about the source
		return sourceplan.NewFault(Stalls, "its recovery is not checked yet: %v", err)
	}
	if err != nil {
		return sourceplan.NewFault(Lies, "%v", err)
	}
	if ev == nil {
		return nil
	}
	s.observeEvent(ev, e)
	if ev.Kind == history.Recovery {
		if s.start, err = readRecoveryStart(entries); err != nil {
			s.start = nil // nothing approves it, and members can still open it
		}
	}
	return nil
}

// observeEvent tracks whether members or their followers opened the newest recovery.
func (s *lookahead) observeEvent(ev *history.Event, e *ledger.Entry) {
	if ev.NotRun {
		s.notRun = cmp.Or(s.notRun, ev.ID+": "+history.ErrNotRun.Error())
	}
	switch {
	case len(ev.Discrepancies) > 0:
		s.discrepancy, s.history = ev.ID+": "+ev.Discrepancies[0], nil
	case ev.Kind == history.Recovery:
		s.awaitsVote, s.openedByVote = true, false
	case s.awaitsVote && opensService(e):
		// without scripts, a forged vote could have added the members who approve
		s.awaitsVote, s.openedByVote = false, ev.State == string(tables.Accepted) && ev.Replayed ||
			isOpeningByApprovals(ev) && s.checksScripts
	}
}

// countGovernanceBytes counts what the audit and the history may keep of a table. The row of a
// table with one row replaces the one before it, but the audit keeps all older secrets.
func (s *lookahead) countGovernanceBytes(m *ledger.MapWrites) {
	if !strings.HasPrefix(m.Name, tables.FrameworkPublicPrefix) {
		return
	}
	size := rowCost + len(m.Name)
	for _, w := range m.Writes {
		size += rowCost + len(w.Key) + len(w.Value)
	}
	for _, key := range m.Removes {
		size += rowCost + len(key)
	}
	if len(m.Writes) == 1 && len(m.Removes) == 0 && string(m.Writes[0].Key) == ledger.SingleKey &&
		m.Name != tables.HistoricalSecretTable &&
		!strings.HasPrefix(m.Name, tables.FrameworkPublicPrefix+"gov.") {
		size = max(size-s.singleRowBytes[m.Name], 0)
		s.singleRowBytes[strings.Clone(m.Name)] += size
	}
	s.governanceBytes += size
}

// opensService reports whether an entry lets a recovered service ask for shares, or opens it.
func opensService(e *ledger.Entry) bool {
	var info tables.ServiceInfo
	row, ok := e.Public.Writes.Single(tables.ServiceInfoTable)
	return ok && jsondoc.Unmarshal(row, &info) == nil &&
		(info.Status == tables.ServiceWaiting || info.Status == tables.ServiceOpen)
}

// exhaustedFault returns the fault of a source that was read to its end without proving a route.
func (s *lookahead) exhaustedFault() *Fault {
	const name = "if members agree with it, give its certificate as --service-cert"
	switch {
	case s.distrust == nil:
		return sourceplan.NewFault(Stalls, "it no longer sends what it sent before")
	case errors.Is(s.distrust, errNotOpen):
		return sourceplan.NewFault(Undecided, "%v", s.distrust)
	case errors.Is(s.distrust, errLost):
		return sourceplan.NewFault(Differs,
			"it has the transactions from %v on, which this organisation gave up",
			s.revivedLoss.First)
	case s.discrepancy != "":
		return sourceplan.NewFault(Lies, "it has a recovery that contradicts the members, at %s; %s",
			s.discrepancy, name)
	case s.history != nil && s.ruled && s.recovers:
		return sourceplan.NewFault(Undecided, "it has a recovery that is not open yet")
	case s.history != nil:
		return sourceplan.NewFault(Undecided,
			"it has a recovery that members have not opened by vote; %s",
			name)
	}
	return sourceplan.NewFault(Foreign, "its ledger up to %v is %v", s.head.ID, s.distrust)
}

// batchEnd is core.Route.BatchEnd, and 0 for a nil lookahead.
func (s *lookahead) batchEnd() ledger.Seqno {
	if s == nil {
		return 0
	}
	return s.route.BatchEnd()
}

// nextWaypoint is core.Route.NextWaypoint, and nil for a nil lookahead.
func (s *lookahead) nextWaypoint() *sourceplan.Waypoint {
	if s == nil {
		return nil
	}
	return s.route.NextWaypoint()
}
