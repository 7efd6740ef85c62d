package history

import (
	"cmp"
	"fmt"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/jsondoc"
)

// sentences tells the event in words. Members and users appear under the names in their
// certificates, which nothing proves. The other fields of the event have the ids.
func (x *entry) sentences() []string {
	list := x.requested()
	if state := tables.ProposalState(x.event.State); state == tables.Accepted {
		votes := x.tally(Yes)
		list = append(list, x.proposalName()+" was accepted by "+votes)
		for _, what := range x.decided() {
			list = append(list, what+" by "+votes)
		}
	} else if state == tables.Rejected {
		list = append(list, x.proposalName()+" was rejected by "+x.tally(No))
	} else if state == tables.Failed {
		list = append(list, x.proposalName()+" failed")
	}
	if len(list) == 0 {
		return x.event.Effects
	}
	for i := range list {
		list[i] = printable(list[i])
	}
	return list
}

// requested tells what the event's member did.
func (x *entry) requested() []string {
	ev := x.event
	member := cmp.Or(ev.Member, "member "+short(ev.MemberID))
	switch ev.Kind {
	case Genesis:
		return []string{"the service was founded"}
	case Recovery:
		return []string{"an operator began to recover the service"}
	case Proposal:
		return []string{member + " made " + x.proposalName()}
	case Ballot:
		return []string{member + " voted on " + x.proposalName()}
	case Withdrawal:
		return []string{member + " withdrew " + x.proposalName()}
	case StateDigest:
		return []string{member + " asked for a state to acknowledge"}
	case Ack:
		return []string{member + " acknowledged the state of the service"}
	}
	return nil
}

// proposalName returns the event's proposal with the names of its actions.
func (x *entry) proposalName() string {
	text, _ := x.now(tables.ProposalsTable, x.event.Proposal)
	doc, _ := jsondoc.Parse(text) // one of another form has no actions
	var names []string
	for _, item := range doc.Get("actions").Items() {
		name, _ := item.Get("name").Str()
		names = append(names, name)
	}
	name := "proposal " + short(x.event.Proposal)
	if len(names) == 0 {
		return name
	}
	return name + " (" + cutKey(strings.Join(names, ", ")) + ")"
}

// tally counts the votes of one kind, out of all members who could vote.
func (x *entry) tally(kind string) string {
	votes, active := 0, 0
	for _, vote := range x.event.Votes {
		if vote == kind {
			votes++
		}
	}
	for _, id := range (tables.Bytes{Name: tables.MembersInfo}).Keys(x.tx) {
		if x.memberInfo(id).Status == tables.MemberActive {
			active++
		}
	}
	return fmt.Sprintf("%d of %d votes", votes, active)
}

// decided tells what an accepted proposal did to members, users, nodes, rules and code.
func (x *entry) decided() (list []string) {
	for _, of := range [][2]string{{"member", tables.MembersCerts}, {"user", tables.UsersCerts}} {
		for _, r := range x.rows(of[1]) {
			name := cmp.Or(certName(r.now), certName(r.before), of[0]+" "+short(r.key))
			list = append(list, name+" was "+r.verb("added as a "+of[0], "changed", "removed"))
		}
	}
	for _, r := range x.rows(tables.NodesInfo) {
		var before, now tables.NodeInfo
		// absent, or reported as an effect
		_, _ = jsondoc.Unmarshal(r.before, &before), jsondoc.Unmarshal(r.now, &now)
		if before.Status != now.Status {
			status := cmp.Or(strings.ToLower(string(now.Status)), "removed")
			list = append(list, "node "+short(r.key)+" was "+status)
		}
	}
	if len(x.rows(tables.Constitution)) > 0 {
		list = append(list, "the constitution was changed")
	}
	if len(x.rows(tables.ModulesTable))+len(x.rows(tables.EndpointsTable)) > 0 {
		list = append(list, "the application was changed")
	}
	if x.statusBefore() != x.service(x.now).Status {
		list = append(list, "the service was opened")
	}
	return list
}
