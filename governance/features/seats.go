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
// service that ran. Nil Releases check nothing, as an audit must, since earlier primaries did not.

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

// AllSupport reports whether each seat is known to support a feature.
func (r *Releases) AllSupport(tx *kv.Tx, feature string) bool {
	if r == nil {
		return true
	}
	for _, seat := range Seats(tx) {
		if !slices.Contains(r.provenSupport(seat).Features, feature) {
			return false
		}
	}
	return true
}

// Gaps has the features in use that not all seats support.
type Gaps struct {
	seats map[string]*tables.NodeInfo
	// Some seat lacks the certain ones. The possible ones add what one of an unknown release may
	// lack.
	certain, possible []string
}

// Gaps compares what a state uses with what its seats support.
func (r *Releases) Gaps(tx *kv.Tx) (gaps Gaps) {
	if r == nil {
		return gaps
	}
	gaps.seats = Seats(tx)
	for _, seat := range gaps.seats {
		support := r.Support(seat)
		lacks := support.Lacks(tx)
		gaps.certain = append(gaps.certain, lacks...)
		if support.Version == "" {
			lacks = Used(tx)
		}
		gaps.possible = append(gaps.possible, lacks...)
	}
	return gaps
}

// NewGap names a seat that lacks a feature which was not among the gaps before, "" if none does.
func (r *Releases) NewGap(tx *kv.Tx, before Gaps) string {
	if r == nil {
		return ""
	}
	seats := Seats(tx)
	for _, id := range slices.Sorted(maps.Keys(seats)) {
		if why := r.newGapOfSeat(tx, id, seats[id], before); why != "" {
			return why
		}
	}
	return ""
}

// newGapOfSeat asks a node for its release if that is unknown and matters. A seat whose node does
// not run cannot answer and misreads nothing, so it counts as one of Release4, unless it is new.
func (r *Releases) newGapOfSeat(tx *kv.Tx, id string, n *tables.NodeInfo, before Gaps) string {
	isNew, excused := before.seats[id] == nil, Support{Features: before.possible}
	if isNew {
		excused.Features = before.certain
	}
	findLacks := func(s Support) []string {
		return excused.Without(withWayBack(tx, n, s).Lacks(tx))
	}
	unproven := findLacks(r.provenSupport(n))
	if len(unproven) == 0 {
		return ""
	}
	mustAnswer := r.Support(n).Version == "" && (r.probeRelease(id) || isNew)
	support := r.Support(n)
	if lacks := findLacks(support); len(lacks) > 0 {
		return fmt.Sprintf("the program of node %s lacks %s", id, Describe(lacks))
	}
	if mustAnswer && support.Version == "" {
		return fmt.Sprintf("node %s has not answered which release it runs, and may lack %s", id,
			Describe(unproven))
	}
	return ""
}

// SeatRefusal says why a node's program gets no seat, "" if it may have one.
func (r *Releases) SeatRefusal(tx *kv.Tx, n *tables.NodeInfo) string {
	if r == nil {
		return ""
	}
	own := r.provenSupport(n)
	lacks := withWayBack(tx, n, own).Lacks(tx)
	if len(lacks) == 0 {
		return ""
	}
	for _, seat := range Seats(tx) {
		has := r.provenSupport(seat).Features
		lacks = slices.DeleteFunc(lacks,
			func(name string) bool { return !slices.Contains(has, name) })
	}
	switch {
	case len(lacks) == 0:
		return ""
	case own.Version == "":
		return "it declares no features, and has not answered which release it runs: wait, or start a newer program"
	}
	return fmt.Sprintf("its program, %.40q, lacks %s, which the service uses: start a newer program",
		own.Version, Describe(lacks))
}

// provenSupport assumes nothing about a node whose release is unknown.
func (r *Releases) provenSupport(n *tables.NodeInfo) Support {
	if s := r.Support(n); s.Version != "" {
		return s
	}
	return Support{}
}

// withWayBack adds, for the old code of an upgrade, the features with which that ran the service.
func withWayBack(tx *kv.Tx, n *tables.NodeInfo, s Support) Support {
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
