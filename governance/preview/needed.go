package preview

import (
	"cmp"
	"slices"
	"sort"

	"concordat/governance/constitution"
	"concordat/governance/tables"
)

// maxGroupsTried bounds the groups of members on which an unknown constitution is asked whether it
// only counts votes. It is enough for a majority of six.
const maxGroupsTried = 35

// reportNeeded says how many votes of yes accept the proposal, with those that it has.
func (r *dryRun) reportNeeded(ballots map[string]string, res *Resolution) error {
	if res.Now.State != tables.Open {
		return nil
	}
	t := r.tallyVotes(ballots, res)
	more, err := r.countYesNeeded(ballots, res.Votes, t.undecided)
	if more > 0 {
		r.result.VotesNeeded = len(t.yes) + more
	}
	return err
}

// countYesNeeded returns how many of the members must add their yes to the votes. It is 0 if no
// number is known to say that: it may matter who votes.
func (r *dryRun) countYesNeeded(ballots map[string]string, votes map[string]bool,
	members []string) (n int, err error) {
	accepts := func(group []string) bool {
		o, failed := r.outcomeWithYes(ballots, votes, group...)
		err = cmp.Or(err, failed)
		return o.State == tables.Accepted
	}
	n = sort.Search(len(members)+1, func(k int) bool { return accepts(members[:k]) })
	switch {
	case n == 0 || n > len(members):
		return 0, err
	case constitution.HasMajorityRule(r.before.constitution):
		return n, err
	}
	enough, tooFew := listGroups(members, n), listGroups(members, n-1)
	if len(enough)+len(tooFew) > maxGroupsTried || slices.ContainsFunc(tooFew, accepts) ||
		slices.ContainsFunc(enough, func(group []string) bool { return !accepts(group) }) {
		n = 0
	}
	return n, err
}

// listGroups returns the groups of a size that members can form. It stops when it has more than
// maxGroupsTried.
func listGroups(members []string, size int) (groups [][]string) {
	var extend func(group, rest []string)
	extend = func(group, rest []string) {
		if len(group) == size {
			groups = append(groups, slices.Clone(group))
			return
		}
		for i := 0; len(group)+len(rest)-i >= size && len(groups) <= maxGroupsTried; i++ {
			extend(append(group, rest[i]), rest[i+1:])
		}
	}
	extend(nil, members)
	return groups
}
