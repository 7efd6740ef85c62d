package history

import (
	"cmp"
	"fmt"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
)

// buildSentences describes the event in words. Members and users appear under the names in their
// certificates, which nothing proves. The other fields of the event have the ids.
func (x *entryCheck) buildSentences() []string {
	list := x.describeRequest()
	if state := tables.ProposalState(x.event.State); state == tables.Accepted {
		votes := x.formatTally(Yes)
		list = append(list, x.proposalName()+" was accepted by "+votes)
		for _, what := range x.describeDecision() {
			list = append(list, what+" by "+votes)
		}
		if kept := x.describeRecoveryPoint(); kept != "" {
			list = append(list, kept)
		}
	} else if state == tables.Rejected {
		list = append(list, x.proposalName()+" was rejected by "+x.formatTally(No))
	} else if state == tables.Failed {
		list = append(list, x.proposalName()+" failed")
	}
	if len(list) == 0 {
		return x.event.Effects
	}
	for i := range list {
		list[i] = printableLine(list[i])
	}
	return list
}

// describeRequest says what the event's member did.
func (x *entryCheck) describeRequest() []string {
	ev := x.event
	member := x.memberNames()(ev.MemberID)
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
	case Approval:
		return []string{"the follower of " + member + " approved the recovery"}
	case ApprovedOpening:
		return []string{x.describeApprovedOpening(), x.describeRecoveryPoint()}
	}
	return nil
}

// proposalName returns the event's proposal with the names of its actions.
func (x *entryCheck) proposalName() string {
	text, _ := x.rowAfter(tables.ProposalsTable, x.event.Proposal)
	doc, _ := jsondoc.Parse(text) // one of another form has no actions
	name := "proposal " + shortID(x.event.Proposal)
	if actions := doc.Get("actions").Items(); len(actions) > 0 {
		name += " (" + actionNames(actions) + ")"
	}
	return name
}

// maxNames is the length of the list of actions in a sentence.
const maxNames = 240

// actionNames lists each kind of action once, so that many of one kind cannot hide another. It
// counts those beyond maxNames.
func actionNames(actions []jsondoc.Value) string {
	var names, list []string
	counts := map[string]int{}
	for _, item := range actions {
		name, _ := item.Get("name").Str()
		if counts[name]++; counts[name] == 1 {
			names = append(names, name)
		}
	}
	size, left := 0, len(actions)
	for _, name := range names {
		n := counts[name]
		if n > 1 {
			name = fmt.Sprintf("%d × %s", n, name)
		}
		if size += len(name + ", "); size > maxNames {
			list = append(list, fmt.Sprintf("%d not listed", left))
			break
		}
		list, left = append(list, name), left-n
	}
	return strings.Join(list, ", ")
}

// formatTally counts the votes of one kind, out of all members who could vote.
func (x *entryCheck) formatTally(kind string) string {
	votes := 0
	for _, vote := range x.event.Votes {
		if vote == kind {
			votes++
		}
	}
	return fmt.Sprintf("%d of %d votes", votes, x.countActiveMembers())
}

func (x *entryCheck) countActiveMembers() (active int) {
	for _, id := range (tables.Bytes{Name: tables.MembersInfo}).Keys(x.tx) {
		if x.memberInfo(id).Status == tables.MemberActive {
			active++
		}
	}
	return active
}

// memberNames returns a function that names members, also those whom this entry adds or removes. A
// name that several of them have comes with the id.
func (x *entryCheck) memberNames() func(id string) string {
	names, holders := map[string]string{}, map[string]int{}
	for _, id := range (tables.Bytes{Name: tables.MembersCerts}).Keys(x.tx) {
		names[id] = x.memberCertName(id)
	}
	for _, r := range x.changedRows(tables.MembersCerts) {
		names[r.key] = cmp.Or(names[r.key], certName(r.after))
	}
	for _, name := range names {
		holders[name]++
	}
	return func(id string) string {
		name := names[id]
		switch {
		case name == "":
			return "member " + shortID(id)
		case holders[name] > 1:
			return formatPerson(name, id)
		}
		return name
	}
}

// describePeopleChanges says who was added or removed, and who can now decrypt the ledger alone.
func (x *entryCheck) describePeopleChanges() (list []string) {
	member := x.memberNames()
	for _, r := range x.changedRows(tables.MembersCerts) {
		list = append(list, member(r.key)+" was "+
			r.chooseVerb("added as a member", "changed", "removed"))
	}
	for _, r := range x.changedRows(tables.MembersInfo) {
		var before, now tables.MemberInfo
		// absent, or reported as an effect
		_, _ = jsondoc.Unmarshal(r.before, &before), jsondoc.Unmarshal(r.after, &now)
		if now.RecoveryRole == tables.Owner && before.RecoveryRole != tables.Owner {
			list = append(list, member(r.key)+
				" was made a recovery owner, who alone can decrypt the whole ledger,")
		}
	}
	// there may be too many to compare their names
	for _, r := range x.changedRows(tables.UsersCerts) {
		name := cmp.Or(certName(r.after), certName(r.before), "user "+shortID(r.key))
		account, _ := x.rowAfter(tables.UsersAccounts, r.key)
		switch old, renewed := x.replacedUserCert(string(account)); {
		case !renewed:
			list = append(list, name+" was "+r.chooseVerb("added as a user", "changed", "removed"))
		case r.after == nil: // the new certificate has the sentence
		case certName(old) == name:
			list = append(list, "the certificate of "+name+" was renewed")
		default:
			list = append(list, name+" was given the account of "+
				cmp.Or(certName(old), "user "+shortID(string(account))))
		}
	}
	return list
}

// replacedUserCert returns the certificate of an account that has another one after this entry.
func (x *entryCheck) replacedUserCert(account string) (old []byte, ok bool) {
	before, _ := x.rowBefore(tables.UsersCurrent, account)
	after, _ := x.rowAfter(tables.UsersCurrent, account)
	oldID := cmp.Or(string(before), account)
	old, was := x.rowBefore(tables.UsersCerts, oldID)
	_, is := x.rowAfter(tables.UsersCerts, string(after))
	return old, was && is && oldID != string(after)
}

// describeRecoveryChanges says whether fewer people are needed to reopen the ledger, and what
// changes about the keyring.
func (x *entryCheck) describeRecoveryChanges() (list []string) {
	before := x.configBefore()
	var now tables.ServiceConfig
	row, _ := x.rowAfter(tables.ServiceConfigTable, ledger.SingleKey)
	if jsondoc.Unmarshal(row, &now) != nil {
		return nil // reported as an effect
	}
	if now.RecoveryThreshold < before.RecoveryThreshold {
		list = append(list, fmt.Sprintf("the recovery threshold was lowered from %d to %d",
			before.RecoveryThreshold, now.RecoveryThreshold))
	}
	if now.UnattendedRecovery && !before.UnattendedRecovery {
		list = append(list, "recovery without members was allowed")
	}
	if len(x.changedRows(tables.PostQuantumTable)) > 0 {
		list = append(list, "secrets are sealed for hybrid keys only from here on")
	}
	return append(list, describeErasureChange(before.Erasure, now.Erasure)...)
}

// describeDecision says what an accepted proposal did to members, users, nodes, rules and code.
func (x *entryCheck) describeDecision() []string {
	list := append(x.describePeopleChanges(), x.describeRecoveryChanges()...)
	list = append(list, x.describeRecoveryRules()...)
	for _, r := range x.changedRows(tables.NodesInfo) {
		var before, now tables.NodeInfo
		// absent, or reported as an effect
		_, _ = jsondoc.Unmarshal(r.before, &before), jsondoc.Unmarshal(r.after, &now)
		if before.Status == now.Status {
			continue
		}
		status := cmp.Or(strings.ToLower(string(now.Status)), "removed")
		if r.after == nil {
			now = before
		}
		list = append(list, "node "+shortID(r.key)+x.describeNode(&now)+" was "+status)
	}
	if len(x.changedRows(tables.Constitution)) > 0 {
		list = append(list, "the constitution was changed")
	}
	if len(x.changedRows(tables.ModulesTable))+len(x.changedRows(tables.EndpointsTable)) > 0 {
		list = append(list, "the application was changed")
	}
	list = append(list, x.describeBuiltinDecision()...)
	if x.statusBefore() != x.serviceInfo(x.rowAfter).Status {
		list = append(list, "the service was opened")
	}
	return list
}
