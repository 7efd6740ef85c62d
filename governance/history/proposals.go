package history

import (
	"fmt"
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
)

// change is the change of one proposal by an entry.
type change struct {
	id         string
	before     tables.ProposalInfo
	after      tables.ProposalInfo
	isNew      bool
	newBallots []string // members
}

// proposals compares the proposals before and after the entry, and checks the entry's request
// against the difference.
func (x *entry) proposals(req *cose.Request) {
	changes := x.changes()
	subject := x.subject(req, changes)
	for i := range changes {
		c := &changes[i]
		if c == subject {
			continue
		}
		if dropped := !c.isNew && c.before.State == tables.Open &&
			c.after.State == tables.Dropped; !dropped {
			x.wrong("proposal %s changes, which is not what the request is about", short(c.id))
			continue
		}
		if !x.accepted {
			x.wrong("proposal %s is dropped, but no proposal is accepted", short(c.id))
		}
		x.event.Dropped = append(x.event.Dropped, printable(c.id))
	}
	x.forgotten()
	x.texts(changes)
	if subject != nil {
		x.tell(subject)
		x.replay(subject, req)
	}
}

// changes returns the proposals whose row the entry writes.
func (x *entry) changes() []change {
	m, _ := x.ws.Map(tables.ProposalsInfoTable)
	var out []change
	for _, w := range m.Writes {
		c := change{id: string(w.Key)}
		b, ok := x.old(tables.ProposalsInfoTable, c.id)
		if ok && string(b) == string(w.Value) {
			continue
		}
		if c.isNew = !ok; ok && jsondoc.Unmarshal(b, &c.before) != nil {
			c.before = tables.ProposalInfo{} // reported when it was written
		}
		if !x.decode(tables.ProposalsInfoTable, c.id, w.Value, &c.after) {
			continue
		}
		x.shown = true
		for _, voter := range slices.Sorted(maps.Keys(c.after.Ballots)) {
			if _, cast := c.before.Ballots[voter]; !cast {
				c.newBallots = append(c.newBallots, voter)
			}
		}
		x.transition(&c)
		out = append(out, c)
	}
	return out
}

// transition checks whether a proposal may change its state in this way.
func (x *entry) transition(c *change) {
	if c.isNew {
		x.created = append(x.created, c.id)
		c.before = tables.ProposalInfo{State: tables.Open, ProposerID: c.after.ProposerID}
	}
	from, to := c.before.State, c.after.State
	switch {
	case to == tables.Failed:
		x.wrong("proposal %s failed: a failed request leaves nothing behind", short(c.id))
	case from != tables.Open:
		x.wrong("proposal %s was %s, which is final, and changes to %s", short(c.id), from, to)
	case to != tables.Open && to != tables.Accepted && to != tables.Rejected &&
		to != tables.Withdrawn && to != tables.Dropped:
		x.wrong("proposal %s is %.40q, which is not a state", short(c.id), to)
	}
	x.accepted = x.accepted || to == tables.Accepted && from == tables.Open
	x.closed = x.closed || to != tables.Open && from == tables.Open
	if c.before.ProposerID != c.after.ProposerID {
		x.wrong("proposal %s changes its proposer from %s to %s", short(c.id),
			short(c.before.ProposerID), short(c.after.ProposerID))
	}
	for voter, script := range c.before.Ballots {
		if c.after.Ballots[voter] != script {
			x.wrong("the ballot of member %s on proposal %s is changed or gone",
				short(voter), short(c.id))
		}
	}
	x.accounted(c)
}

// active reports whether a member was active before this entry.
func (x *entry) active(member string) bool {
	var info tables.MemberInfo
	b, ok := x.old(tables.MembersInfo, member)
	return ok && jsondoc.Unmarshal(b, &info) == nil && info.Status == tables.MemberActive
}

// accounted checks that each ballot of a decided proposal either counted or failed.
func (x *entry) accounted(c *change) {
	decided := c.after.State == tables.Accepted || c.after.State == tables.Rejected
	if !decided {
		if len(c.after.FinalVotes)+len(c.after.VoteFailures) > 0 {
			x.wrong("proposal %s is %s, yet its votes are final", short(c.id), c.after.State)
		}
		return
	}
	for _, voter := range slices.Sorted(maps.Keys(c.after.Ballots)) {
		_, counted := c.after.FinalVotes[voter]
		_, failed := c.after.VoteFailures[voter]
		if counted && !x.active(voter) {
			x.remark("the ballot of member %s counted, who was no active member any more: CCF and earlier releases count such ballots", short(voter))
		}
		if counted == failed {
			x.wrong("the ballot of member %s on proposal %s is %s", short(voter), short(c.id),
				pick(counted, "counted twice", "not accounted for"))
		}
	}
	for voter := range c.after.FinalVotes {
		if _, cast := c.after.Ballots[voter]; !cast {
			x.wrong("proposal %s counts a vote of member %s, who cast no ballot",
				short(c.id), short(voter))
		}
	}
	for voter := range c.after.VoteFailures {
		if _, cast := c.after.Ballots[voter]; !cast {
			x.wrong("proposal %s counts a failure of member %s, who cast no ballot",
				short(c.id), short(voter))
		}
	}
}

func pick(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

// subject returns the change that the request asks for. Without a request it returns the most
// likely one.
func (x *entry) subject(req *cose.Request, changes []change) *change {
	if len(x.created) > 1 {
		x.wrong("it creates %d proposals, a transaction creates one at most", len(x.created))
	}
	if req == nil {
		return x.unsigned(changes)
	}
	for i := range changes {
		c := &changes[i]
		if req.Type == cose.TypeProposal && c.isNew {
			x.proposed(req, c)
			return c
		}
		if req.Type != cose.TypeProposal && c.id == req.ProposalID {
			x.event.Proposal = printable(c.id)
			x.answered(req, c)
			return c
		}
	}
	x.event.Proposal = printable(req.ProposalID)
	switch req.Type {
	case cose.TypeProposal:
		x.wrong("a proposal is signed, but none is recorded")
	case cose.TypeBallot:
		x.repeated(req)
	case cose.TypeWithdrawal:
		x.wrong("proposal %s is withdrawn, but does not change", short(req.ProposalID))
	}
	return nil
}

// unsigned finds the change in an entry that has no readable request.
func (x *entry) unsigned(changes []change) *change {
	var found *change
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
		x.wrong("proposals change, but no member's request is recorded")
	}
	if found != nil {
		x.event.Proposal = printable(found.id)
	}
	return found
}

// proposed checks a new proposal against its request.
func (x *entry) proposed(req *cose.Request, c *change) {
	x.event.Proposal = printable(c.id)
	if c.after.ProposerID != req.Kid {
		x.wrong("the proposal is recorded for member %s, signed by %s",
			short(c.after.ProposerID), short(req.Kid))
	}
	if len(c.after.Ballots) > 0 {
		x.wrong("a new proposal has ballots")
	}
	if text, _ := x.written(tables.ProposalsTable, c.id); string(text) != string(req.Payload) {
		x.wrong("the proposal recorded is not the one that member %s signed", short(req.Kid))
	}
	if !x.r.roots.any(func(root ledger.Digest) bool { return proposalID(root, x.digest) == c.id }) {
		x.wrong("the proposal's id does not follow from its signature and the state before it: at the entry before, it would be %s",
			proposalID(x.r.roots.now().Root(), x.digest))
	}
	if req.HasCreatedAt {
		x.window(req, c.id)
	} else if x.event.Signature == OlderForm {
		x.repeatedOlder(req)
	}
}

// answered checks a ballot or a withdrawal against its effect.
func (x *entry) answered(req *cose.Request, c *change) {
	if req.Type == cose.TypeWithdrawal {
		if c.after.State != tables.Withdrawn {
			x.wrong("the proposal is withdrawn by a signed request, but recorded as %s",
				c.after.State)
		}
		if c.after.ProposerID != req.Kid {
			x.wrong("the proposal of member %s is withdrawn by member %s",
				short(c.after.ProposerID), short(req.Kid))
		}
		if len(c.newBallots) > 0 {
			x.wrong("a withdrawal adds ballots")
		}
		return
	}
	if c.isNew {
		x.wrong("a ballot creates a proposal")
	}
	if c.after.State == tables.Withdrawn || c.after.State == tables.Dropped {
		x.wrong("a ballot makes the proposal %s", c.after.State)
	}
	if len(c.newBallots) != 1 || c.newBallots[0] != req.Kid {
		x.wrong("member %s signed a ballot, recorded are new ballots of %d members",
			short(req.Kid), len(c.newBallots))
	}
	if text, ok := ballotOf(req); !ok || c.after.Ballots[req.Kid] != text {
		x.wrong("the ballot recorded is not the one that member %s signed", short(req.Kid))
	}
}

// repeated handles the same ballot sent again, which changes nothing.
func (x *entry) repeated(req *cose.Request) {
	var info tables.ProposalInfo
	b, ok := x.now(tables.ProposalsInfoTable, req.ProposalID)
	text, isBallot := ballotOf(req)
	if ok && isBallot && jsondoc.Unmarshal(b, &info) == nil && info.Ballots[req.Kid] == text {
		x.remark("the same ballot again; nothing changes")
		return
	}
	x.wrong("a ballot on proposal %s is signed, but not recorded there", short(req.ProposalID))
}

func ballotOf(req *cose.Request) (string, bool) {
	doc, err := jsondoc.Parse(req.Payload)
	if err != nil {
		return "", false
	}
	return doc.Get("ballot").Str()
}

// forgotten checks removed proposals. Closed ones are removed when another one closes, open ones
// never.
func (x *entry) forgotten() {
	m, _ := x.ws.Map(tables.ProposalsInfoTable)
	for _, k := range m.Removes {
		var info tables.ProposalInfo
		b, ok := x.old(tables.ProposalsInfoTable, string(k))
		if !ok || jsondoc.Unmarshal(b, &info) != nil {
			continue
		}
		if info.State == tables.Open {
			x.wrong("the open proposal %s is removed", short(string(k)))
		} else if !x.closed {
			x.wrong("proposal %s is forgotten, but no other one was closed", short(string(k)))
		}
	}
}

// texts checks that the text of a proposal never changes, and is removed with it.
func (x *entry) texts(changes []change) {
	m, _ := x.ws.Map(tables.ProposalsTable)
	for _, k := range m.Removes {
		if _, remains := x.now(tables.ProposalsInfoTable, string(k)); remains {
			x.wrong("the text of proposal %s is removed", short(string(k)))
		}
	}
	for _, w := range m.Writes {
		id := string(w.Key)
		if old, ok := x.old(tables.ProposalsTable, id); ok && string(old) != string(w.Value) {
			x.wrong("the text of proposal %s is replaced", short(id))
		} else if !ok && !slices.ContainsFunc(changes, func(c change) bool {
			return c.isNew && c.id == id
		}) {
			x.wrong("there is a text for proposal %s, which does not exist", short(id))
		}
	}
	for _, c := range changes {
		if _, ok := x.now(tables.ProposalsTable, c.id); !ok {
			x.wrong("proposal %s has no text", short(c.id))
		}
	}
}

// tell adds the content of the proposal, ballot or withdrawal to the event.
func (x *entry) tell(c *change) {
	ev := x.event
	ev.State = printable(string(c.after.State))
	if x.event.MemberID == "" && c.isNew {
		x.by(c.after.ProposerID)
	}
	if c.isNew {
		text, _ := x.now(tables.ProposalsTable, c.id)
		ev.Actions = x.actionsOf(text)
	}
	if ev.Kind == Ballot {
		ev.Ballot = escape.Text(c.after.Ballots[ev.MemberID])
	}
	if c.after.State != tables.Accepted && c.after.State != tables.Rejected {
		return
	}
	ev.Votes = map[string]string{}
	for voter, yes := range c.after.FinalVotes {
		ev.Votes[printable(voter)] = pick(yes, Yes, No)
	}
	for voter, failure := range c.after.VoteFailures {
		ev.Votes[printable(voter)] = Failed + ": " + printable(failure.Reason)
	}
	if ev.Kind == Ballot {
		ev.Vote = ev.Votes[ev.MemberID]
	}
}

// String returns the event as one line of a log.
func (ev *Event) String() string {
	return fmt.Sprintf("%s %s %s %s", ev.ID, ev.Kind, short(ev.MemberID), short(ev.Proposal))
}
