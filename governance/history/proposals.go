package history

import (
	"fmt"
	"maps"
	"slices"

	"concordat/governance/action/note"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
)

// proposalChange is the change of one proposal by an entry.
type proposalChange struct {
	id         string
	before     tables.ProposalInfo
	after      tables.ProposalInfo
	isNew      bool
	newBallots []string // members
}

// checkProposals compares the proposals before and after the entry, and checks the entry's request
// against the difference.
func (x *entryCheck) checkProposals(req *cose.Request) {
	changes := x.proposalChanges()
	subject := x.findRequestedChange(req, changes)
	for i := range changes {
		c := &changes[i]
		if c == subject {
			continue
		}
		if dropped := !c.isNew && c.before.State == tables.Open &&
			c.after.State == tables.Dropped; !dropped {
			x.addDiscrepancy("proposal %s changes, which is not what the request is about",
				shortID(c.id))
			continue
		}
		if !x.accepted {
			x.addDiscrepancy("proposal %s is dropped, but no proposal is accepted", shortID(c.id))
		}
		x.event.Dropped = append(x.event.Dropped, printableLine(c.id))
	}
	x.checkPrunedProposals()
	x.checkProposalTexts(changes)
	if subject != nil {
		x.describeProposal(subject)
		x.replayScripts(subject, req)
	}
}

// proposalChanges returns the proposals whose row the entry writes.
func (x *entryCheck) proposalChanges() []proposalChange {
	m, _ := x.ws.Map(tables.ProposalsInfoTable)
	var out []proposalChange
	for _, w := range m.Writes {
		c := proposalChange{id: string(w.Key)}
		b, ok := x.rowBefore(tables.ProposalsInfoTable, c.id)
		if ok && string(b) == string(w.Value) {
			continue
		}
		if c.isNew = !ok; ok && jsondoc.Unmarshal(b, &c.before) != nil {
			c.before = tables.ProposalInfo{} // reported when it was written
		}
		if !x.decodeRow(tables.ProposalsInfoTable, c.id, w.Value, &c.after) {
			continue
		}
		x.reportable = true
		for _, voter := range slices.Sorted(maps.Keys(c.after.Ballots)) {
			if _, cast := c.before.Ballots[voter]; !cast {
				c.newBallots = append(c.newBallots, voter)
			}
		}
		x.checkTransition(&c)
		out = append(out, c)
	}
	return out
}

// checkTransition checks whether a proposal may change its state in this way.
func (x *entryCheck) checkTransition(c *proposalChange) {
	if c.isNew {
		x.created = append(x.created, c.id)
		c.before = tables.ProposalInfo{State: tables.Open, ProposerID: c.after.ProposerID}
	}
	from, to := c.before.State, c.after.State
	switch {
	case to == tables.Failed:
		x.addDiscrepancy("proposal %s failed: a failed request leaves nothing behind",
			shortID(c.id))
	case from != tables.Open:
		x.addDiscrepancy("proposal %s was %s, which is final, and changes to %s", shortID(c.id),
			from, to)
	case to != tables.Open && to != tables.Accepted && to != tables.Rejected &&
		to != tables.Withdrawn && to != tables.Dropped:
		x.addDiscrepancy("proposal %s is %.40q, which is not a state", shortID(c.id), to)
	}
	x.accepted = x.accepted || to == tables.Accepted && from == tables.Open
	x.closed = x.closed || to != tables.Open && from == tables.Open
	if c.before.ProposerID != c.after.ProposerID {
		x.addDiscrepancy("proposal %s changes its proposer from %s to %s", shortID(c.id),
			shortID(c.before.ProposerID), shortID(c.after.ProposerID))
	}
	for voter, script := range c.before.Ballots {
		if c.after.Ballots[voter] != script {
			x.addDiscrepancy("the ballot of member %s on proposal %s is changed or gone",
				shortID(voter), shortID(c.id))
		}
	}
	x.checkBallotsAccounted(c)
}

// wasActive reports whether a member was active before this entry.
func (x *entryCheck) wasActive(member string) bool {
	var info tables.MemberInfo
	b, ok := x.rowBefore(tables.MembersInfo, member)
	return ok && jsondoc.Unmarshal(b, &info) == nil && info.Status == tables.MemberActive
}

// checkBallotsAccounted checks that each ballot of a decided proposal either counted or failed.
func (x *entryCheck) checkBallotsAccounted(c *proposalChange) {
	decided := c.after.State == tables.Accepted || c.after.State == tables.Rejected
	if !decided {
		if len(c.after.FinalVotes)+len(c.after.VoteFailures) > 0 {
			x.addDiscrepancy("proposal %s is %s, yet its votes are final", shortID(c.id),
				c.after.State)
		}
		return
	}
	for _, voter := range slices.Sorted(maps.Keys(c.after.Ballots)) {
		_, counted := c.after.FinalVotes[voter]
		_, failed := c.after.VoteFailures[voter]
		if counted && !x.wasActive(voter) {
			x.addRemark("the ballot of member %s counted, who was no active member any more: CCF and earlier releases count such ballots", shortID(voter))
		}
		if counted == failed {
			x.addDiscrepancy("the ballot of member %s on proposal %s is %s", shortID(voter),
				shortID(c.id),
				ifElse(counted, "counted twice", "not accounted for"))
		}
	}
	for voter := range c.after.FinalVotes {
		if _, cast := c.after.Ballots[voter]; !cast {
			x.addDiscrepancy("proposal %s counts a vote of member %s, who cast no ballot",
				shortID(c.id), shortID(voter))
		}
	}
	for voter := range c.after.VoteFailures {
		if _, cast := c.after.Ballots[voter]; !cast {
			x.addDiscrepancy("proposal %s counts a failure of member %s, who cast no ballot",
				shortID(c.id), shortID(voter))
		}
	}
}

func ifElse(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

// findRequestedChange returns the change that the request asks for. Without a request it returns
// the most likely one.
func (x *entryCheck) findRequestedChange(req *cose.Request,
	changes []proposalChange) *proposalChange {
	if len(x.created) > 1 {
		x.addDiscrepancy("it creates %d proposals, a transaction creates one at most",
			len(x.created))
	}
	if req == nil {
		return x.findUnsignedChange(changes)
	}
	for i := range changes {
		c := &changes[i]
		if req.Type == cose.TypeProposal && c.isNew {
			x.checkNewProposal(req, c)
			return c
		}
		if req.Type != cose.TypeProposal && c.id == req.ProposalID {
			x.event.Proposal = printableLine(c.id)
			x.checkBallotOrWithdrawal(req, c)
			return c
		}
	}
	x.event.Proposal = printableLine(req.ProposalID)
	switch req.Type {
	case cose.TypeProposal:
		x.addDiscrepancy("a proposal is signed, but none is recorded")
	case cose.TypeBallot:
		x.checkRepeatedBallot(req)
	case cose.TypeWithdrawal:
		x.addDiscrepancy("proposal %s is withdrawn, but does not change", shortID(req.ProposalID))
	}
	return nil
}

// findUnsignedChange finds the change in an entry that has no readable request.
func (x *entryCheck) findUnsignedChange(changes []proposalChange) *proposalChange {
	var found *proposalChange
	for i := range changes {
		c := &changes[i]
		switch {
		case c.isNew:
			x.event.Kind, found = Proposal, c
		case len(c.newBallots) > 0:
			x.event.Kind, found = Ballot, c
		case c.after.State == tables.Withdrawn && found == nil:
			x.event.Kind, found = Withdrawal, c
		}
	}
	if len(changes) > 0 {
		x.addDiscrepancy("proposals change, but no member's request is recorded")
	}
	if found != nil {
		x.event.Proposal = printableLine(found.id)
	}
	return found
}

// checkNewProposal checks a new proposal against its request.
func (x *entryCheck) checkNewProposal(req *cose.Request, c *proposalChange) {
	x.event.Proposal = printableLine(c.id)
	if c.after.ProposerID != req.Kid {
		x.addDiscrepancy("the proposal is recorded for member %s, signed by %s",
			shortID(c.after.ProposerID), shortID(req.Kid))
	}
	if len(c.after.Ballots) > 0 {
		x.addDiscrepancy("a new proposal has ballots")
	}
	if text, _ := x.writtenRow(tables.ProposalsTable, c.id); string(text) != string(req.Payload) {
		x.addDiscrepancy("the proposal recorded is not the one that member %s signed",
			shortID(req.Kid))
	}
	if !x.r.roots.containsFunc(func(root ledger.Digest) bool {
		return proposalID(root, x.digest) == c.id
	}) {
		x.addDiscrepancy("the proposal's id does not follow from its signature and the state before it: at the entry before, it would be %s",
			proposalID(x.r.roots.currentTree().Root(), x.digest))
	}
	if req.HasCreatedAt {
		x.checkReplayWindow(req, c.id)
	} else if x.event.Signature == OlderForm {
		x.checkLegacyReplay(req)
	}
}

// checkBallotOrWithdrawal checks a ballot or a withdrawal against its effect.
func (x *entryCheck) checkBallotOrWithdrawal(req *cose.Request, c *proposalChange) {
	if req.Type == cose.TypeWithdrawal {
		if c.after.State != tables.Withdrawn {
			x.addDiscrepancy("the proposal is withdrawn by a signed request, but recorded as %s",
				c.after.State)
		}
		if c.after.ProposerID != req.Kid {
			x.addDiscrepancy("the proposal of member %s is withdrawn by member %s",
				shortID(c.after.ProposerID), shortID(req.Kid))
		}
		if len(c.newBallots) > 0 {
			x.addDiscrepancy("a withdrawal adds ballots")
		}
		return
	}
	if c.isNew {
		x.addDiscrepancy("a ballot creates a proposal")
	}
	if c.after.State == tables.Withdrawn || c.after.State == tables.Dropped {
		x.addDiscrepancy("a ballot makes the proposal %s", c.after.State)
	}
	if len(c.newBallots) != 1 || c.newBallots[0] != req.Kid {
		x.addDiscrepancy("member %s signed a ballot, recorded are new ballots of %d members",
			shortID(req.Kid), len(c.newBallots))
	}
	if text, ok := parseBallot(req); !ok || c.after.Ballots[req.Kid] != text {
		x.addDiscrepancy("the ballot recorded is not the one that member %s signed",
			shortID(req.Kid))
	}
}

// checkRepeatedBallot handles the same ballot sent again, which changes nothing.
func (x *entryCheck) checkRepeatedBallot(req *cose.Request) {
	var info tables.ProposalInfo
	b, ok := x.rowAfter(tables.ProposalsInfoTable, req.ProposalID)
	text, isBallot := parseBallot(req)
	if ok && isBallot && jsondoc.Unmarshal(b, &info) == nil && info.Ballots[req.Kid] == text {
		x.addRemark("the same ballot again; nothing changes")
		return
	}
	x.addDiscrepancy("a ballot on proposal %s is signed, but not recorded there",
		shortID(req.ProposalID))
}

func parseBallot(req *cose.Request) (string, bool) {
	doc, err := jsondoc.Parse(req.Payload)
	if err != nil {
		return "", false
	}
	return doc.Get("ballot").Str()
}

// checkPrunedProposals checks removed proposals. Closed ones are removed when another one closes,
// open ones never.
func (x *entryCheck) checkPrunedProposals() {
	m, _ := x.ws.Map(tables.ProposalsInfoTable)
	for _, k := range m.Removes {
		var info tables.ProposalInfo
		b, ok := x.rowBefore(tables.ProposalsInfoTable, string(k))
		if !ok || jsondoc.Unmarshal(b, &info) != nil {
			continue
		}
		if info.State == tables.Open {
			x.addDiscrepancy("the open proposal %s is removed", shortID(string(k)))
		} else if !x.closed {
			x.addDiscrepancy("proposal %s is forgotten, but no other one was closed",
				shortID(string(k)))
		}
	}
}

// checkProposalTexts checks that the text of a proposal never changes, and is removed with it.
func (x *entryCheck) checkProposalTexts(changes []proposalChange) {
	m, _ := x.ws.Map(tables.ProposalsTable)
	for _, k := range m.Removes {
		if _, remains := x.rowAfter(tables.ProposalsInfoTable, string(k)); remains {
			x.addDiscrepancy("the text of proposal %s is removed", shortID(string(k)))
		}
	}
	for _, w := range m.Writes {
		id := string(w.Key)
		if old, ok := x.rowBefore(tables.ProposalsTable, id); ok && string(old) != string(w.Value) {
			x.addDiscrepancy("the text of proposal %s is replaced", shortID(id))
		} else if !ok && !slices.ContainsFunc(changes, func(c proposalChange) bool {
			return c.isNew && c.id == id
		}) {
			x.addDiscrepancy("there is a text for proposal %s, which does not exist", shortID(id))
		}
	}
	for _, c := range changes {
		if _, ok := x.rowAfter(tables.ProposalsTable, c.id); !ok {
			x.addDiscrepancy("proposal %s has no text", shortID(c.id))
		}
	}
}

// describeProposal adds the content of the proposal, ballot or withdrawal to the event.
func (x *entryCheck) describeProposal(c *proposalChange) {
	ev := x.event
	ev.State = printableLine(string(c.after.State))
	if x.event.MemberID == "" && c.isNew {
		x.setRequester(c.after.ProposerID)
	}
	text, _ := x.rowAfter(tables.ProposalsTable, c.id)
	doc, _ := jsondoc.Parse(text) // a text that is not JSON has no note
	words := note.Of(doc)
	ev.ProposerTitle = escape.Line(words.Title)
	if c.isNew {
		ev.ProposerReason, ev.Actions = escape.Text(words.Reason), x.formatActions(text)
	}
	if ev.Kind == Ballot {
		ev.Ballot = escape.Text(c.after.Ballots[ev.MemberID])
	}
	if c.after.State != tables.Accepted && c.after.State != tables.Rejected {
		return
	}
	ev.Votes = map[string]string{}
	for voter, yes := range c.after.FinalVotes {
		ev.Votes[printableLine(voter)] = ifElse(yes, Yes, No)
	}
	for voter, failure := range c.after.VoteFailures {
		ev.Votes[printableLine(voter)] = Failed + ": " + printableLine(failure.Reason)
	}
	if ev.Kind == Ballot {
		ev.Vote = ev.Votes[ev.MemberID]
	}
}

// String returns the event as one line of a log.
func (ev *Event) String() string {
	return fmt.Sprintf("%s %s %s %s", ev.ID, ev.Kind, shortID(ev.MemberID), shortID(ev.Proposal))
}
