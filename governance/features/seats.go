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

// Gaps is the set of the features in use that not all seats support.
type Gaps map[string]bool

// Gaps compares what a state uses with what its seats support.
func (r *Releases) Gaps(tx *kv.Tx) Gaps {
	gaps := Gaps{}
	if r == nil {
		return gaps
	}
	for _, seat := range Seats(tx) {
		for _, name := range r.Support(seat).Lacks(tx) {
			gaps[name] = true
		}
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
		lacks := slices.DeleteFunc(withWayBack(tx, seats[id], r.Support(seats[id])).Lacks(tx),
			func(name string) bool { return before[name] })
		if len(lacks) > 0 {
			return fmt.Sprintf("the program of node %s lacks %s", id, Describe(lacks))
		}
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
