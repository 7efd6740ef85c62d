package index

import (
	"slices"
	"sort"

	"concordat/ledger"
)

// span is the seqnos first..last. It is empty if last is before first.
type span struct{ first, last ledger.Seqno }

func (s span) has(seqno ledger.Seqno) bool { return s.first <= seqno && seqno <= s.last }

// spanSet is a set of seqnos. Its spans ascend, and none is empty or touches another.
type spanSet []span

// search returns the position of the first span that ends with a seqno or later.
func (set spanSet) search(seqno ledger.Seqno) int {
	return sort.Search(len(set), func(i int) bool { return set[i].last >= seqno })
}

// find returns the span that has a seqno.
func (set spanSet) find(seqno ledger.Seqno) (span, bool) {
	i := set.search(seqno)
	if i < len(set) && set[i].has(seqno) {
		return set[i], true
	}
	return span{}, false
}

// reach returns the seqno up to which the set has all from first on: first-1 if it lacks first, but
// never more than its greatest seqno.
func (set spanSet) reach(first ledger.Seqno) ledger.Seqno {
	if s, ok := set.find(first); ok {
		return s.last
	}
	if len(set) == 0 {
		return 0
	}
	return min(first-1, set[len(set)-1].last)
}

// add puts a span into the set. It must not be empty, or have seqno 0.
func (set *spanSet) add(s span) {
	all := *set
	from := all.search(s.first - 1)
	to := from
	for ; to < len(all) && all[to].first <= s.last+1; to++ {
		s = span{min(s.first, all[to].first), max(s.last, all[to].last)}
	}
	*set = slices.Replace(all, from, to, s)
}

// firstGap returns the first part of a span that the set lacks.
func (set spanSet) firstGap(within span) (gap span, ok bool) {
	gap = within
	if s, ok := set.find(gap.first); ok {
		gap.first = s.last + 1
	}
	if i := set.search(gap.first); i < len(set) {
		gap.last = min(gap.last, set[i].first-1)
	}
	return gap, gap.first <= gap.last
}

// gaps returns all parts of a span that the set lacks.
func (set spanSet) gaps(within span) (list []span) {
	for {
		gap, ok := set.firstGap(within)
		if !ok {
			return list
		}
		list, within.first = append(list, gap), gap.last+1
	}
}
