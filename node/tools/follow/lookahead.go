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
)

const (
	// waypointDivisor is the least distance between two waypoints, as a share of
	// Options.MaxUnsigned. recoveryDivisor is the same on the way through a recovery. That should
	// be one step, so that consumers get all of a recovery or nothing of it.
	waypointDivisor, recoveryDivisor = 128, 4
	// rowCost is about the memory of a row or a table, apart from its bytes.
	rowCost = 64
	// maxWaypoints bounds their number. The next scout finds those after them.
	maxWaypoints = 1 << 16
)

// lookahead reads ahead in a source whose entries no trusted service signed, and stores none of
// them. It looks for a reason to trust them: a later signature by a trusted service, or a recovery
// that members opened. The follower then reads them again, from waypoint to waypoint.
type lookahead struct {
	from          ledger.Seqno // the follower's head; the lookahead is void with another one
	head          *Signature
	stream        *audit.Stream
	waypoints     []waypoint
	unmarkedBytes int        // bytes since the last waypoint
	proven        bool       // the way is proven
	distrust      error      // the newest signature is not trusted
	goal          *routeGoal // of an earlier scout, or of this one once it has found a way

	// history is nil unless the lookahead began at a signature of the trusted service.
	history         *history.Reader
	governanceBytes int            // bytes of the framework's tables, which stay in memory
	singleRowBytes  map[string]int // the largest row of each table with one row
	awaitsVote      bool           // the newest recovery waits for its vote
	openedByVote    bool           // members opened it
	discrepancy     string
	revivedLoss     *Loss // the route leads through it
}

// waypoint is a signature on the way.
type waypoint struct {
	id      ledger.TxID
	root    ledger.Digest
	trusted bool // its service is followed from there on
}

func (v *verifier) newLookahead() (*lookahead, error) {
	s := &lookahead{
		from: v.headSeqno(), head: v.Signed, stream: audit.NewStream(v.Point), goal: v.Goal,
	}
	s.singleRowBytes = map[string]int{}
	if v.Point == nil || v.verifySigner(v.Point) != nil {
		return s, nil
	}
	past, err := v.history.Save()
	if err == nil {
		s.history, err = history.Resume(past, v.opts.Replay)
	}
	return s, err
}

// auditAhead audits a batch without storing it, and extends the lookahead's route.
func (v *verifier) auditAhead(s *lookahead, batch []ledger.Entry) error {
	at, err := s.stream.Next(batch)
	if err != nil {
		return newFault(Lies, "%v", err)
	}
	before, walked := s.head, s.unmarkedBytes
	for i := range len(batch) - 1 {
		if err := s.observeEntry(&batch[i]); err != nil {
			return err
		}
	}
	if s.governanceBytes > v.opts.MaxUnsigned {
		return newFault(Lies, "it sent more than %d bytes of governance that no trusted service signed; if that is right, raise --max-unsigned", v.opts.MaxUnsigned)
	}
	s.head, s.distrust = parseSignature(&batch[len(batch)-1]), v.verifySigner(at)
	if s.distrust != nil && at.Belongs(v.opts.ServiceCert, true) == nil && !at.Recovers() {
		s.distrust = fmt.Errorf("%w; --accept-node-signatures accepts that", s.distrust)
	}
	opened := s.openedByVote && s.discrepancy == "" && !at.Recovers() &&
		!v.knowsService(at.ServiceCert()) ||
		s.goal != nil && *s.goal == routeGoal{s.head.ID, s.head.Root}
	s.proven = s.distrust == nil || opened && at.Belongs(at.ServiceCert(), v.opts.NodeSignatures) ==
		nil
	if s.revivedLoss = cmp.Or(s.revivedLoss, findRevivedLoss(v.Losses, batch)); s.revivedLoss !=
		nil && s.revivedLoss.isSignerAt(at) {
		s.proven, s.distrust = false, errLost
	}
	if !s.proven && !errors.Is(s.distrust, errLost) && v.headSeqno() > 0 && !at.Recovers() &&
		!v.knowsService(at.ServiceCert()) && at.Began() > v.headSeqno() {
		v.addCheckpoints(checkpointAt(at))
	}
	share := waypointDivisor
	if s.history != nil {
		share = recoveryDivisor
	}
	// together they might not fit into memory
	if walked > 0 && s.unmarkedBytes > v.opts.MaxUnsigned/2 {
		s.addWaypoint(before, false)
		s.unmarkedBytes -= walked
	}
	if s.proven || s.unmarkedBytes >= v.opts.MaxUnsigned/share {
		s.addWaypoint(s.head, s.proven)
		s.unmarkedBytes = 0
	}
	if s.proven {
		s.goal = &routeGoal{s.head.ID, s.head.Root}
	}
	return nil
}

func (s *lookahead) addWaypoint(at *Signature, trusted bool) {
	if len(s.waypoints) < maxWaypoints {
		s.waypoints = append(s.waypoints, waypoint{at.ID, at.Root, trusted})
	}
}

// observeEntry records what an entry means for a recovery.
func (s *lookahead) observeEntry(e *ledger.Entry) error {
	s.unmarkedBytes += len(e.Raw) + entryCost
	for i := range e.Public.Writes {
		s.countGovernanceBytes(&e.Public.Writes[i])
	}
	if s.history == nil {
		return nil
	}
	ev, err := s.history.Entry(context.Background(), e)
	if errors.Is(err, history.ErrNoVerdict) { // that says nothing about the source
		return newFault(Stalls, "its recovery is not checked yet: %v", err)
	}
	if err != nil {
		return newFault(Lies, "%v", err)
	}
	if ev != nil {
		s.observeEvent(ev, e)
	}
	return nil
}

// observeEvent tracks whether members voted to open the newest recovery.
func (s *lookahead) observeEvent(ev *history.Event, e *ledger.Entry) {
	switch {
	case len(ev.Discrepancies) > 0:
		s.discrepancy, s.history = ev.ID+": "+ev.Discrepancies[0], nil
	case ev.Kind == history.Recovery:
		s.awaitsVote, s.openedByVote = true, false
	case s.awaitsVote && opensService(e):
		s.awaitsVote, s.openedByVote = false, ev.State == string(tables.Accepted) && ev.Replayed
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
		return newFault(Stalls, "it no longer sends what it sent before")
	case errors.Is(s.distrust, errNotOpen):
		return newFault(Undecided, "%v", s.distrust)
	case errors.Is(s.distrust, errLost):
		return newFault(Differs,
			"it has the transactions from %v on, which this organisation gave up",
			s.revivedLoss.First)
	case s.discrepancy != "":
		return newFault(Lies, "it has a recovery that contradicts the members, at %s; %s",
			s.discrepancy, name)
	case s.history != nil:
		return newFault(Undecided, "it has a recovery that members have not opened by vote; %s",
			name)
	}
	return newFault(Foreign, "its ledger up to %v is %v", s.head.ID, s.distrust)
}

// batchEnd returns the seqno at which the next step must end, 0 if any signature will do.
func (s *lookahead) batchEnd() ledger.Seqno {
	switch {
	case s == nil:
	case s.proven && len(s.waypoints) > 0:
		return s.waypoints[0].id.Seqno
	case !s.proven && s.goal != nil && s.goal.ID.Seqno > s.head.ID.Seqno:
		return s.head.ID.Seqno + 1 // each signature, so that the goal is not passed
	}
	return 0
}

// nextWaypoint returns the next waypoint, nil if there is none.
func (s *lookahead) nextWaypoint() *waypoint {
	if s == nil || len(s.waypoints) == 0 {
		return nil
	}
	return &s.waypoints[0]
}
