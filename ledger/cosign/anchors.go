package cosign

import (
	"errors"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
)

// Anchors are what a verifier keeps beside the certificate of the service: which nodes were trusted
// from which signature on, and the service's ML-DSA key.
//
// They come from the service once, in a way that the verifier trusts, like the certificate. The
// signature of the service's key proves nothing in them. Follows checks newer ones against those at
// hand.
type Anchors struct {
	// Handovers are the first statement of each group of nodes, in order. A second one of the same
	// group is its last: there are no co-signatures between it and the first one of the next group.
	Handovers []*Signed
	MLDSA     *MLDSAKey // nil where the service has none
}

// Limits of anchors.
const (
	MaxAnchors   = 8 << 20
	MaxHandovers = 8192
)

// Errors that tell the holder of anchors what to do.
var (
	ErrOlder = errors.New("it is older than the anchors")
	ErrNewer = errors.New("the nodes of the service changed since the anchors were taken, by more than their majority vouches for: take new ones")
	// ErrFirstKey: the service may have got the key since then, but the sender of the anchors may
	// also have made it.
	ErrFirstKey = errors.New("they have an ML-DSA key, but the known anchors have none, so nothing proves it")
)

// trustedNodesAt returns the nodes that were trusted at a signature, as far as the anchors know.
func (a *Anchors) trustedNodesAt(at ledger.Seqno) (nodes []string, err error) {
	ended := false
	for _, h := range a.Handovers {
		if h.First().Seqno > at {
			break
		}
		ended = slices.Equal(nodes, h.Nodes) && h.Last().Seqno < at
		nodes = h.Nodes
	}
	switch {
	case nodes == nil:
		return nil, fmt.Errorf("%w: %w", ErrRefused, ErrOlder)
	case ended:
		return nil, fmt.Errorf("%w: no nodes co-signed at that time", ErrRefused)
	}
	return nodes, nil
}

// Majority checks that a majority of the nodes trusted at the time signed a statement, by the
// verifier's own knowledge of them. If the anchors do not know the statement's group yet, it needs
// a majority of the last known group as well as of its own.
func (a *Anchors) Majority(s *Signed) error {
	known, err := a.trustedNodesAt(s.First().Seqno)
	if err != nil {
		return err
	}
	if len(known) < 2 || len(s.Nodes) < 2 {
		return fmt.Errorf("%w: the service had a single node then, and a majority of one proves no more than its receipt", ErrRefused)
	}
	if last, err := a.trustedNodesAt(s.Last().Seqno); err != nil || !slices.Equal(known, last) {
		return fmt.Errorf("%w: it is about a time in which the nodes changed, which an honest one never is",
			ErrRefused)
	}
	if slices.Equal(known, s.Nodes) {
		return s.MajorityOf(known)
	}
	if s.First().Seqno < a.lastGroupStart() {
		return fmt.Errorf("%w: it names other nodes than were trusted then", ErrRefused)
	}
	if s.MajorityOf(known, s.Nodes) != nil {
		return fmt.Errorf("%w: %w", ErrRefused, ErrNewer)
	}
	return nil
}

// lastGroupStart returns where the last known group began.
func (a *Anchors) lastGroupStart() ledger.Seqno {
	return a.Handovers[len(a.Handovers)-1].First().Seqno
}

// Quantum checks the ML-DSA signature of a statement.
func (a *Anchors) Quantum(s *Signed) error {
	if a.MLDSA == nil {
		return fmt.Errorf("%w: the anchors have no ML-DSA key", ErrRefused)
	}
	message, err := s.Message()
	if err != nil {
		return err
	}
	if len(s.MLDSA) == 0 {
		return fmt.Errorf("%w: there is no ML-DSA signature", ErrRefused)
	}
	if !a.MLDSA.verify(message, s.MLDSA) {
		return fmt.Errorf("%w: the ML-DSA signature is not by the key %s of the anchors",
			ErrRefused, a.MLDSA.ID())
	}
	return nil
}

// Follows checks that newer anchors continue the old ones. The past must be the same, and a
// majority of the group before it and of itself must vouch for each new group. The ML-DSA key must
// be the same, because nodes sign nothing about it. A first key is refused too.
func (a *Anchors) Follows(old *Anchors) error {
	if err := a.checkSameMLDSAKey(old); err != nil {
		return err
	}
	if len(a.Handovers) < len(old.Handovers) {
		return fmt.Errorf("%w: they have fewer groups of nodes than the known ones", ErrRefused)
	}
	for i, h := range a.Handovers {
		if i < len(old.Handovers) {
			if was := old.Handovers[i]; was.First() != h.First() ||
				!slices.Equal(was.Nodes, h.Nodes) {
				return fmt.Errorf("%w: they contradict the known anchors: the group from %v is another one", ErrRefused, h.First())
			}
			continue
		}
		before := a.Handovers[i-1].Nodes
		if len(before) < 2 {
			return fmt.Errorf("%w: the group before the one from %v was a single node, whose word is not enough: take new anchors as you took the first ones", ErrRefused, h.First())
		}
		if err := h.MajorityOf(before, h.Nodes); err != nil {
			return fmt.Errorf("the group from %v was not vouched for by the one before: %w",
				h.First(), err)
		}
	}
	return nil
}

func (a *Anchors) checkSameMLDSAKey(old *Anchors) error {
	switch {
	case a.MLDSA == nil && old.MLDSA == nil:
		return nil
	case old.MLDSA == nil:
		return fmt.Errorf("%w: %w: %s", ErrRefused, ErrFirstKey, a.MLDSA.ID())
	case a.MLDSA == nil || a.MLDSA.ID() != old.MLDSA.ID():
		return fmt.Errorf("%w: the service has another ML-DSA key than before: take new anchors as you took the first ones", ErrRefused)
	}
	return nil
}

type wireAnchors struct {
	Handovers []*Signed `json:"groups"`
	MLDSA     string    `json:"mldsa_key,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (a *Anchors) MarshalJSON() ([]byte, error) {
	w := wireAnchors{Handovers: a.Handovers}
	if a.MLDSA != nil {
		w.MLDSA = string(a.MLDSA.PEM())
	}
	return jsondoc.Marshal(w)
}

// ParseAnchors reads the JSON of anchors.
func ParseAnchors(b []byte) (*Anchors, error) {
	if len(b) > MaxAnchors {
		return nil, fmt.Errorf("%w: anchors of %d bytes are more than the limit of %d",
			ErrMalformed, len(b), MaxAnchors)
	}
	var w wireAnchors
	if err := jsondoc.Unmarshal(b, &w); err != nil {
		return nil, fmt.Errorf("%w: not the JSON of anchors: %w", ErrMalformed, err)
	}
	a := &Anchors{Handovers: w.Handovers}
	if n := len(a.Handovers); n == 0 || n > MaxHandovers {
		return nil, fmt.Errorf("%w: %d groups of nodes, want 1 to %d",
			ErrMalformed, n, MaxHandovers)
	}
	for i, h := range a.Handovers {
		if h == nil || i > 0 && h.First().Seqno <= a.Handovers[i-1].Last().Seqno {
			return nil, fmt.Errorf("%w: the groups of nodes are not in order", ErrMalformed)
		}
	}
	if w.MLDSA == "" {
		return a, nil
	}
	var err error
	a.MLDSA, err = ParseMLDSAKey([]byte(w.MLDSA))
	return a, err
}
