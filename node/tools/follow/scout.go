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
	// wayShare is the least distance between two waypoints, as a share of Options.MaxUnsigned.
	// recoveryShare is the same on the way through a recovery. That should be one step, so that
	// consumers get all of a recovery or nothing of it.
	wayShare, recoveryShare = 128, 4
	// rowCost is about the memory of a row or a table, apart from its bytes.
	rowCost = 64
	// maxWaypoints bounds their number. The next scout finds those after them.
	maxWaypoints = 1 << 16
)

// scout reads ahead in a source whose entries no trusted service signed, and keeps none of them. It
// looks for a reason to trust them: a later signature by a trusted service, or a recovery that
// members opened. The follower then reads them again, from waypoint to waypoint.
type scout struct {
	from   ledger.Seqno // the follower's head; the scout is of no use with another one
	head   *Signature
	stream *audit.Stream
	way    []waypoint
	walked int   // bytes since the last waypoint
	found  bool  // the way is proven
	why    error // the newest signature is not trusted
	goal   *goal // of an earlier scout, or of this one once it has found a way

	// history is nil unless the scout began at a signature of the trusted service.
	history  *history.Reader
	governed int            // bytes of the framework's tables, which stay in memory
	cells    map[string]int // the largest row of each table with one row
	recovers bool           // the newest recovery waits for its vote
	voted    bool           // members opened it
	wrong    string
	lost     *Loss // the way leads through it
}

// waypoint is a signature on the way.
type waypoint struct {
	id      ledger.TxID
	root    ledger.Digest
	trusted bool // its service is followed from there on
}

func (v *verifier) newScout() (*scout, error) {
	s := &scout{from: v.last(), head: v.Signed, stream: audit.NewStream(v.Point), goal: v.Goal}
	s.cells = map[string]int{}
	if v.Point == nil || v.vouched(v.Point) != nil {
		return s, nil
	}
	past, err := v.history.Save()
	if err == nil {
		s.history, err = history.Resume(past, v.o.Replay)
	}
	return s, err
}

// explore audits a step for a scout.
func (v *verifier) explore(s *scout, step []ledger.Entry) error {
	at, err := s.stream.Next(step)
	if err != nil {
		return fault(Lies, "%v", err)
	}
	before, walked := s.head, s.walked
	for i := range len(step) - 1 {
		if err := s.read(&step[i]); err != nil {
			return err
		}
	}
	if s.governed > v.o.MaxUnsigned {
		return fault(Lies, "it sent more than %d bytes of governance that no trusted service signed; if that is right, raise --max-unsigned", v.o.MaxUnsigned)
	}
	s.head, s.why = signatureIn(&step[len(step)-1]), v.vouched(at)
	if s.why != nil && at.Belongs(v.o.ServiceCert, true) == nil && !at.Recovers() {
		s.why = fmt.Errorf("%w; --accept-node-signatures accepts that", s.why)
	}
	opened := s.voted && s.wrong == "" && !at.Recovers() && !v.knows(at.ServiceCert()) ||
		s.goal != nil && *s.goal == goal{s.head.ID, s.head.Root}
	s.found = s.why == nil || opened && at.Belongs(at.ServiceCert(), v.o.NodeSignatures) == nil
	if s.lost = cmp.Or(s.lost, revived(v.Losses, step)); s.lost != nil && s.lost.signedAt(at) {
		s.found, s.why = false, errLost
	}
	if !s.found && !errors.Is(s.why, errLost) && v.last() > 0 && !at.Recovers() &&
		!v.knows(at.ServiceCert()) && at.Began() > v.last() {
		v.addCheckpoints(checkpointAt(at))
	}
	share := wayShare
	if s.history != nil {
		share = recoveryShare
	}
	if walked > 0 && s.walked > v.o.MaxUnsigned/2 { // together they might not fit into memory
		s.mark(before, false)
		s.walked -= walked
	}
	if s.found || s.walked >= v.o.MaxUnsigned/share {
		s.mark(s.head, s.found)
		s.walked = 0
	}
	if s.found {
		s.goal = &goal{s.head.ID, s.head.Root}
	}
	return nil
}

func (s *scout) mark(at *Signature, trusted bool) {
	if len(s.way) < maxWaypoints {
		s.way = append(s.way, waypoint{at.ID, at.Root, trusted})
	}
}

// read notes what an entry means for a recovery.
func (s *scout) read(e *ledger.Entry) error {
	s.walked += len(e.Raw) + entryCost
	for i := range e.Public.Writes {
		s.weigh(&e.Public.Writes[i])
	}
	if s.history == nil {
		return nil
	}
	ev, err := s.history.Entry(context.Background(), e)
	if errors.Is(err, history.ErrNoVerdict) { // that says nothing about the source
		return fault(Stalls, "its recovery is not checked yet: %v", err)
	}
	if err != nil {
		return fault(Lies, "%v", err)
	}
	if ev != nil {
		s.note(ev, e)
	}
	return nil
}

// note takes the event of an entry.
func (s *scout) note(ev *history.Event, e *ledger.Entry) {
	switch {
	case len(ev.Discrepancies) > 0:
		s.wrong, s.history = ev.ID+": "+ev.Discrepancies[0], nil
	case ev.Kind == history.Recovery:
		s.recovers, s.voted = true, false
	case s.recovers && opens(e):
		s.recovers, s.voted = false, ev.State == string(tables.Accepted) && ev.Replayed
	}
}

// weigh counts what the audit and the history may keep of a table. The row of a table with one row
// replaces the one before it, but the audit keeps all older secrets.
func (s *scout) weigh(m *ledger.MapWrites) {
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
		size = max(size-s.cells[m.Name], 0)
		s.cells[strings.Clone(m.Name)] += size
	}
	s.governed += size
}

// opens reports whether an entry lets a recovered service ask for shares, or opens it.
func opens(e *ledger.Entry) bool {
	var info tables.ServiceInfo
	row, ok := e.Public.Writes.Single(tables.ServiceInfoTable)
	return ok && jsondoc.Unmarshal(row, &info) == nil &&
		(info.Status == tables.ServiceWaiting || info.Status == tables.ServiceOpen)
}

// verdict tells why a scout that has read all of a source found no way.
func (s *scout) verdict() *Fault {
	const name = "if members agree with it, give its certificate as --service-cert"
	switch {
	case s.why == nil:
		return fault(Stalls, "it no longer sends what it sent before")
	case errors.Is(s.why, errRecovers):
		return fault(Undecided, "%v", s.why)
	case errors.Is(s.why, errLost):
		return fault(Differs, "it has the transactions from %v on, which this organisation gave up",
			s.lost.First)
	case s.wrong != "":
		return fault(Lies, "it has a recovery that contradicts the members, at %s; %s",
			s.wrong, name)
	case s.history != nil:
		return fault(Undecided, "it has a recovery that members have not opened by vote; %s", name)
	}
	return fault(Foreign, "its ledger up to %v is %v", s.head.ID, s.why)
}

// target returns the seqno at which the next step must end, 0 if any signature will do.
func (s *scout) target() ledger.Seqno {
	switch {
	case s == nil:
	case s.found && len(s.way) > 0:
		return s.way[0].id.Seqno
	case !s.found && s.goal != nil && s.goal.ID.Seqno > s.head.ID.Seqno:
		return s.head.ID.Seqno + 1 // each signature, so that the goal is not passed
	}
	return 0
}

// ahead returns the next waypoint, nil if there is none.
func (s *scout) ahead() *waypoint {
	if s == nil || len(s.way) == 0 {
		return nil
	}
	return &s.way[0]
}
