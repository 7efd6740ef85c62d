package features

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// The rule is that no feature in use may become unsupported, neither by a node that gets a seat nor
// by a proposal. One that an earlier primary let in may stay so: to refuse its nodes would end a
// service that ran.

// Seats returns the rows of the trusted nodes, and of the nodes whose seats are vacant.
func Seats(tx *kv.Tx) map[string]*tables.NodeInfo {
	seats := map[string]*tables.NodeInfo{}
	tables.Nodes.EachReadable(tx, func(id string, n tables.NodeInfo) {
		if n.Status == tables.NodeTrusted {
			seats[id] = &n
		}
	})
	for id, seat := range tables.ReadVacantSeats(tx) {
		if seat.Node != nil {
			seats[id] = seat.Node
		}
	}
	return seats
}

// Gaps has the features in use that not all seats support.
type Gaps struct {
	seats   map[string]*tables.NodeInfo
	lacking []string
}

// FindGaps compares what a state uses with what its seats support.
func FindGaps(tx *kv.Tx) *Gaps {
	gaps := &Gaps{seats: Seats(tx)}
	for _, seat := range gaps.seats {
		gaps.lacking = append(gaps.lacking, OfNode(seat).Lacks(tx)...)
	}
	return gaps
}

// NewGap names a seat of a later state that lacks a feature which is not among the gaps, or a new
// seat whose program is too old. It returns "" if there is none.
func (g *Gaps) NewGap(tx *kv.Tx) string {
	seats, excused := Seats(tx), Support{Features: g.lacking}
	for _, id := range slices.Sorted(maps.Keys(seats)) {
		if g.seats[id] == nil && DeclaresTooOld(seats[id]) {
			return TooOldError{"node " + id}.Error()
		}
		if lacks := excused.Without(withWayBack(tx, seats[id]).Lacks(tx)); len(lacks) > 0 {
			return fmt.Sprintf("the program of node %s lacks %s, which the service would use", id,
				Describe(lacks))
		}
	}
	return ""
}

// SeatRefusal says why a node's program gets no seat, "" if it may have one.
func SeatRefusal(tx *kv.Tx, n *tables.NodeInfo) string {
	if DeclaresTooOld(n) {
		return TooOldError{"its program"}.Error()
	}
	own := withWayBack(tx, n)
	lacks := own.Lacks(tx)
	if len(lacks) > 0 {
		lacks = Support{Features: FindGaps(tx).lacking}.Without(lacks)
	}
	if len(lacks) == 0 {
		return ""
	}
	return fmt.Sprintf("its program, %.40q, lacks %s, which the service uses: start a newer program",
		own.Version, Describe(lacks))
}

// withWayBack returns what a node supports. For the old code of an upgrade it adds the features
// with which that ran the service.
func withWayBack(tx *kv.Tx, n *tables.NodeInfo) Support {
	s := OfNode(n)
	if u, trial := tables.ReadUpgrade(tx); trial != nil && u.IsOld(n) {
		s.Features = slices.Concat(s.Features, trial.Features)
	}
	return s
}

// Describe names features in a sentence, each with the release that has it.
func Describe(names []string) string {
	texts := make([]string, len(names))
	for i, name := range names {
		if texts[i] = name; Since(name) != "" {
			texts[i] += " (since " + Since(name) + ")"
		}
	}
	return strings.Join(texts, ", ")
}
