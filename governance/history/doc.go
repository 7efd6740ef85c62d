// Package history reports how members governed a service, from the entries of a ledger alone: who
// proposed what, who voted how, what was decided and what its effects were.
//
// It also repeats the checks of the service. Each request must have its member's signature. Each
// proposal's id must follow from that signature and from the state on which it was made. Every
// ballot of a decided proposal must be accounted for. And changes that need an accepted proposal
// must have one.
//
// It reads entries in order and once. Its memory is that of the service's current public framework
// tables, however long the ledger is. Package ledger/audit checks whether the ledger is the one
// that the service signed. A Replayer (package replay), if given, compares the decisions of
// scripts.
//
// Nothing here trusts the ledger. A contradiction becomes a Discrepancy of the current event, and
// reading goes on.
package history

// Kind is the subject of an event.
type Kind string

// The kinds of events. Service is for changes that nodes make without a member's request.
const (
	Genesis       Kind = "genesis"
	Recovery      Kind = "recovery"
	Proposal      Kind = "proposal"
	Ballot        Kind = "ballot"
	Withdrawal    Kind = "withdrawal"
	StateDigest   Kind = "state_digest"
	Ack           Kind = "ack"
	RecoveryShare Kind = "recovery_share"
	Service       Kind = "service"
	// Approval is a follower's approval of a recovery. ApprovedOpening takes the place of a vote to
	// open the service; an event has this kind only if the approvals were verified and suffice.
	Approval        Kind = "approval"
	ApprovedOpening Kind = "approved_opening"
	// FollowerKey is a member's request that names, replaces or ends the key of its follower.
	FollowerKey Kind = "follower_key"
)

// Verdicts on the signature of an event's request. In the older form, which CCF 1 to 3 took,
// members signed the path and the body of an HTTP request, and no time.
const (
	Verified  = "verified"
	OlderForm = "verified, of an older form"
	Wrong     = "wrong"
)

// Votes as events show them. The reason follows a failed one.
const (
	Yes    = "yes"
	No     = "no"
	Failed = "failed"
)

// Event describes what one transaction did in governance. All its text but Details is safe to
// print: characters that could steer a terminal are escaped.
type Event struct {
	ID   string `json:"transaction_id"`
	Kind Kind   `json:"kind"`
	// Incomplete names the code and data that the lines of the event leave out. Details has them.
	Incomplete string   `json:"incomplete,omitempty"`
	Details    []Detail `json:"-"`
	// MemberID is the member who made the request. Member is the name in that member's certificate.
	MemberID string `json:"member_id,omitempty"`
	Member   string `json:"member,omitempty"`
	Proposal string `json:"proposal_id,omitempty"`
	// SignedAt is the time by the clock of the member's machine.
	SignedAt  string `json:"signed_at,omitempty"`
	Signature string `json:"signature,omitempty"`
	// ProposerTitle and ProposerReason are the proposer's words, which nothing checks. Only the
	// event that makes a proposal has its reason, which may have several lines.
	ProposerTitle  string `json:"proposer_title,omitempty"`
	ProposerReason string `json:"proposer_reason,omitempty"`
	// Actions are those of a new proposal, one line each.
	Actions []string `json:"actions,omitempty"`
	// Ballot is the script of a vote. Vote is its result, if known: ballots run again at each vote,
	// and only the last run is recorded.
	Ballot string `json:"ballot,omitempty"`
	Vote   string `json:"vote,omitempty"`
	// State is the proposal's state after the transaction. Votes has the result of each ballot of a
	// decided proposal, by member id.
	State string            `json:"state,omitempty"`
	Votes map[string]string `json:"votes,omitempty"`
	// Approvals has the members whose followers opened the service, for ApprovedOpening.
	Approvals []string `json:"approvals,omitempty"`
	// Dropped are other proposals that this one ended.
	Dropped []string `json:"dropped,omitempty"`
	Effects []string `json:"effects,omitempty"`
	// Title says what happened, if a node asks to join or joins without a vote.
	Title string `json:"title,omitempty"`
	// Owners has the organisations' names for the nodes whose rows change, by the nodes' ids.
	Owners map[string]string `json:"owners,omitempty"`
	// Replayed: the scripts were run again.
	Replayed bool `json:"replayed,omitempty"`
	// NotRun: the entry decides a proposal under a constitution that this program does not run.
	NotRun        bool     `json:"not_run,omitempty"`
	Remarks       []string `json:"remarks,omitempty"`
	Discrepancies []string `json:"discrepancies,omitempty"`
	// Sentences describe the event to a person: "member2 was removed by 2 of 3 votes".
	Sentences []string `json:"-"`
}

// headings begin the line of an event. The proposal or the member follows.
var headings = map[Kind]string{
	Genesis: "the service is founded", Recovery: "a recovery begins", Service: "the service acts",
	Proposal: "proposal", Ballot: "ballot on", Withdrawal: "withdrawal of",
	StateDigest: "state digest to sign", Ack: "acknowledgement", RecoveryShare: "recovery share",
	Approval: "approval of the recovery", ApprovedOpening: "followers open the service",
	FollowerKey: "key of a follower",
}

// Heading returns who did what, in one line.
func (ev *Event) Heading() string {
	if ev.Title != "" {
		return ev.Title
	}
	line := headings[ev.Kind]
	if ev.Proposal != "" {
		line += " " + shortIDWithEllipsis(ev.Proposal)
	}
	if ev.MemberID != "" {
		by := shortIDWithEllipsis(ev.MemberID)
		if ev.Member != "" {
			by = ev.Member + " (" + by + ")"
		}
		line += " by " + by
	}
	if ev.Vote != "" {
		line += ": " + ev.Vote
	}
	if ev.Signature != "" {
		line += ", signature " + ev.Signature
	}
	return line
}

// shortIDWithEllipsis returns the part of an id that people compare, and marks the cut.
func shortIDWithEllipsis(id string) string {
	if len(id) <= shortIDLength {
		return id
	}
	return id[:shortIDLength] + "…"
}

// Summary counts what was read.
type Summary struct {
	Entries   uint64         `json:"entries"`
	Last      string         `json:"last"`
	Events    int            `json:"events"`
	Proposals int            `json:"proposals"`
	States    map[string]int `json:"states"`
	Requests  int            `json:"requests_verified"`
	Older     int            `json:"requests_of_an_older_form"`
	Replayed  int            `json:"requests_replayed"`
	// Roots counts the roots that members recorded. Only a wrong one is an event.
	Roots int `json:"roots_of_members,omitempty"`
	// NotRun counts the events with Event.NotRun.
	NotRun int `json:"decisions_of_a_constitution_not_run,omitempty"`
	// Unproven counts decisions that could not be run again to the end: those of old releases, and
	// those that depend on a script that this program does not run.
	Unproven      int `json:"decisions_not_run_again,omitempty"`
	Discrepancies int `json:"discrepancies_found"`
}
