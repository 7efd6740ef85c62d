package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/jsondoc"
)

const (
	// wayBytes is the least distance between two waypoints.
	wayBytes = 2 << 20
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

	// history is nil unless the scout began at a signature of the trusted service.
	history  *history.Reader
	governed int  // bytes of governance, which stay in memory
	voted    bool // members opened the newest recovery
	wrong    string
}

// waypoint is a signature on the way.
type waypoint struct {
	id      ledger.TxID
	root    ledger.Digest
	trusted bool // its service is followed from there on
}

func (v *verifier) newScout() (*scout, error) {
	s := &scout{from: v.last(), head: v.Signed, stream: audit.NewStream(v.Point)}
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
	s.found = s.why == nil || s.voted && s.wrong == "" && !at.Recovers() &&
		!v.knows(at.ServiceCert()) && at.Belongs(at.ServiceCert(), v.o.NodeSignatures) == nil
	if (s.found || s.walked >= wayBytes) && len(s.way) < maxWaypoints {
		s.way, s.walked = append(s.way, waypoint{s.head.ID, s.head.Root, s.found}), 0
	}
	return nil
}

// read notes what an entry means for a recovery.
func (s *scout) read(e *ledger.Entry) error {
	s.walked += len(e.Raw)
	if slices.ContainsFunc(e.Public.Writes, ofGovernance) {
		s.governed += len(e.Raw)
	}
	if s.history == nil {
		return nil
	}
	ev, err := s.history.Entry(context.Background(), e)
	switch {
	case err != nil:
		return fault(Lies, "%v", err)
	case ev == nil:
	case len(ev.Discrepancies) > 0:
		s.wrong, s.history = ev.ID+": "+ev.Discrepancies[0], nil
	case ev.Kind == history.Recovery:
		s.voted = false
	case ev.State == string(tables.Accepted) && ev.Replayed && opens(e):
		s.voted = true
	}
	return nil
}

func ofGovernance(m ledger.MapWrites) bool {
	return strings.HasPrefix(m.Name, tables.FrameworkPublicPrefix+"gov.")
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
	case s.wrong != "":
		return fault(Lies, "it has a recovery that contradicts the members, at %s; %s",
			s.wrong, name)
	case s.history != nil:
		return fault(Undecided, "it has a recovery that members have not opened by vote; %s", name)
	}
	return fault(Foreign, "its ledger up to %v is %v", s.head.ID, s.why)
}

// ahead returns the next waypoint, nil if there is none.
func (s *scout) ahead() *waypoint {
	if s == nil || len(s.way) == 0 {
		return nil
	}
	return &s.way[0]
}
