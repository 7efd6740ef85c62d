// former.go says how many members decide and decrypt, and who has left.

package health

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/electorate"
	"concordat/governance/organisation"
	"concordat/node/client"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/roster"
)

// Consortium is what a service says of its members as a whole.
type Consortium struct {
	Numbers organisation.Numbers
	Former  organisation.FormerList
	// Remembers: the node lists former members.
	Remembers bool
}

// fetchConsortium leaves out what the node does not tell.
func (f *Facts) fetchConsortium(ctx context.Context, c *client.Client) {
	former, err := roster.FetchFormer(ctx, c)
	f.Consortium.Former, f.Consortium.Remembers = former, err == nil
	members, errMembers := c.Members(ctx)
	threshold, errThreshold := consortium.FetchThreshold(ctx, c)
	if errMembers == nil && errThreshold == nil {
		f.Consortium.Numbers = roster.Count(members, threshold)
	}
}

// listChanges returns the changes of the members, as far as node and follower know them.
func (f *Facts) listChanges() []electorate.Change {
	switch {
	case f.Readiness == nil:
		return nil
	case f.Follower == nil:
		return f.Readiness.Electorate.Changes
	}
	return f.Readiness.Electorate.CompletedBy(&f.Follower.Electorate)
}

// describeConsortium says nothing of a service without records, such as a sandbox.
func (s *Summary) describeConsortium(f *Facts) {
	n := f.Consortium.Numbers
	isRecorded := func(o organisation.Organisation) bool { return o.Recorded }
	if n.Members == 0 || !slices.ContainsFunc(f.Organisations, isRecorded) {
		return
	}
	s.Shares = fmt.Sprintf("any %d of %d recovery shares decrypt the ledger", n.Threshold, n.Shares)
	if n.IsBehind() {
		s.Shares += ", which is no majority: `concordat gov new set_recovery_threshold` raises that threshold"
	}
	s.Shares = joinParts(s.Shares, n.LostKeyCost())
	s.Former = describeFormer(f.Consortium.Former)
	unrecorded := consortium.ListUnrecorded(f.listChanges(), f.Organisations, f.Consortium.Former)
	if len(unrecorded) > 0 && f.Consortium.Remembers {
		s.addTask("a member has to propose `concordat gov record --former`: the service does not know the keys of all members who left before its upgrade, and so could admit those keys again")
	}
	s.listUnswitched(f)
}

// describeFormer names the last who left. One who rotated its keys has not left.
func describeFormer(list organisation.FormerList) string {
	const listed = 5
	var names []string
	for _, f := range slices.Backward(list) {
		if f.Why != organisation.Rotated {
			names = append(names, f.Describe())
		}
	}
	if len(names) > listed {
		names = append(names[:listed], fmt.Sprintf("and %d more in `concordat gov members`", len(names)-listed))
	}
	return strings.Join(names, ", ")
}

// listUnswitched finds the nodes that ask to join with a key that their organisation has rotated.
func (s *Summary) listUnswitched(f *Facts) {
	for _, old := range f.Consortium.Former {
		next := f.Organisations.ByMember(f.Consortium.Former.AfterRotations(old.MemberID))
		if next != nil && f.findWaiting(old.OperatorID) != nil {
			s.addTask("%s has to run `concordat gov switch-keys`, and restart its node: the node still uses the operator's key from before the rotation", next.Name)
		}
	}
}
