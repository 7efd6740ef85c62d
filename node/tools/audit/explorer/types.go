package explorer

import (
	"concordat/governance/history"
	"concordat/node/tools/audit/receiptfile"
)

// Overview is the verdict on the whole ledger.
type Overview struct {
	// Verdict is valid, consistent (whose ledger it is was not checked), contradictory (its history
	// of governance is), unproven or altered.
	Verdict  string `json:"verdict"`
	Sentence string `json:"sentence"`
	// Causes are what is wrong or worth knowing, the worst first.
	Causes []Cause `json:"causes"`
	// Verdicts cover all entries of the ledger, in order.
	Verdicts []Stretch `json:"verdicts"`
	More     int       `json:"more_findings,omitempty"`
	// NotProven is what the verdict does not prove.
	NotProven []string `json:"not_proven"`
	Service   string   `json:"service_id"`
	Status    string   `json:"service_status"`
	// Platforms are those of the trusted nodes, as the ledger names them. Unprotected is set if one
	// is virtual, firmware-only or unknown, and says what that means, also for a valid ledger.
	Platforms   []string `json:"platforms"`
	Unprotected string   `json:"unprotected,omitempty"`
	// FirstTime and LastTime are as Row.Time, of the first entry and the last signature.
	FirstTime  string `json:"first_time,omitempty"`
	LastTime   string `json:"last_time,omitempty"`
	Entries    uint64 `json:"entries"`
	Signatures int    `json:"signatures"`
	First      string `json:"first"`
	Last       string `json:"last"`
	LastSigned string `json:"last_signed"`
	// Governance counts what members did.
	Governance history.Summary `json:"governance"`
}

// Stretch is a run of entries with one verdict: one of audit.Verdict, or consistent.
type Stretch struct {
	First   uint64 `json:"first"`
	Last    uint64 `json:"last"`
	Verdict string `json:"verdict"`
}

// Cause is a finding with its consequences.
type Cause struct {
	Finding
	Consequences []Finding `json:"consequences,omitempty"`
}

// Finding is one thing that is wrong, with its position.
type Finding struct {
	Severity string `json:"severity"`
	Kind     string `json:"kind"`
	File     string `json:"file"`
	Offset   int64  `json:"offset"`
	ID       string `json:"transaction_id,omitempty"`
	Text     string `json:"text"`
}

// Query chooses transactions or events. Its zero value means the oldest ones.
type Query struct {
	// At is where to begin: the Next of the page before, or a seqno. 0 is the end that Newest
	// names.
	At     uint64 `json:"at,omitempty"`
	Newest bool   `json:"newest,omitempty"` // the newest first
	Limit  int    `json:"limit,omitempty"`  // 0 for the default
	// Only those from and to this month or day, as 2026-03 or 2026-03-01, in UTC.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Only those of this kind, verdict or table, about this proposal, or by the member with this
	// name or beginning of an id.
	Kind     string `json:"kind,omitempty"`
	Verdict  string `json:"verdict,omitempty"`
	Table    string `json:"table,omitempty"`
	Member   string `json:"member,omitempty"`
	Proposal string `json:"proposal,omitempty"`
	// FoldSignatures leaves out signatures with a good verdict, unless Kind asks for them.
	FoldSignatures bool `json:"fold_signatures,omitempty"`
}

// Limits of a page.
const (
	defaultLimit = 50
	maxLimit     = 500
)

func (q *Query) pageSize() int {
	if q.Limit <= 0 {
		return defaultLimit
	}
	return min(q.Limit, maxLimit)
}

// Page is a part of a list. Next is where the next one begins, 0 at the end. A page may be empty
// and have a next one, because a call reads a limited part of the ledger.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  uint64 `json:"next,omitempty"`
	// Folded counts the signatures that Query.FoldSignatures left out.
	Folded int `json:"folded,omitempty"`
	// Untimed counts the entries that a query with dates left out, because they have no time.
	Untimed int `json:"untimed,omitempty"`
	// Unopened counts the encrypted entries that may have changed the private table of the query.
	Unopened int `json:"unopened,omitempty"`
}

// Kinds of transactions.
const (
	Signature   = "signature"   // signs everything before it
	Governance  = "governance"  // what members did, and what followed
	Service     = "service"     // the service's own records
	Application = "application" // everything else
	Unreadable  = "unreadable"
)

// Row is a transaction in a list.
type Row struct {
	ID       string   `json:"transaction_id"`
	Seqno    uint64   `json:"seqno"`
	Kind     string   `json:"kind"`
	Verdict  string   `json:"verdict"` // see Stretch
	Sentence string   `json:"sentence"`
	Tables   []string `json:"tables"`
	Size     int      `json:"size"`
	Private  int      `json:"private_bytes"`
	// Time is the primary's time in the signature that covers the transaction; "" if none does.
	Time string `json:"time,omitempty"`
	// Actions are the names of a new proposal's actions. ProposerTitle is only a claim.
	Actions       []string `json:"actions,omitempty"`
	ProposerTitle string   `json:"proposer_title,omitempty"`
}

// Transaction is all that is known of one transaction.
type Transaction struct {
	// Incomplete says what the answer leaves out. FullTransaction leaves out nothing.
	Incomplete string `json:"incomplete,omitempty"`
	Row
	Claims string `json:"claims_digest,omitempty"`
	// Proof leads from the transaction to a signed root. It is nil if there is none yet.
	Proof *Proof           `json:"proof,omitempty"`
	Event *GovernanceEvent `json:"event,omitempty"`
	// Changes are the public rows written and removed.
	Changes []Change `json:"changes"`
	More    int      `json:"more_changes,omitempty"`
}

// GovernanceEvent is what a transaction did in governance.
type GovernanceEvent struct {
	*history.Event
	Verdict string `json:"verdict"`        // see Stretch
	Time    string `json:"time,omitempty"` // see Row
	// Voters has a line for each vote that decided a proposal.
	Voters []string `json:"voters,omitempty"`
}

// Proof is the path from a Merkle leaf to a root that the service signed.
type Proof struct {
	Leaf     string `json:"leaf"`
	Path     []Step `json:"path"`
	Root     string `json:"root"`
	SignedIn string `json:"signed_in"` // the transaction with the signature
	SignedAt string `json:"signed_at,omitempty"`
}

// Step is a sibling on a path. Left: it is hashed before what was computed so far.
type Step struct {
	Left bool   `json:"left,omitempty"`
	Hash string `json:"hash"`
}

// Change is a row before and after a transaction, nil where there was none.
type Change struct {
	Table  string  `json:"table"`
	Key    string  `json:"key"`
	Before *string `json:"before,omitempty"`
	Now    *string `json:"now,omitempty"`
	// Unknown: what was there before is too far back, or not proven.
	Unknown bool `json:"before_unknown,omitempty"`
	// Lines are the difference of a constitution or module from the one before.
	Lines []string `json:"lines,omitempty"`

	key         []byte
	before, now *[]byte
}

// Hit is an answer to a search.
type Hit struct {
	Kind  string `json:"kind"` // transaction, proposal or member
	ID    string `json:"id"`
	Title string `json:"title"`
}

// Evidence is the verdict on a receipt or a snapshot from elsewhere.
type Evidence struct {
	Valid bool `json:"valid"`
	// Consistent: it agrees with the ledger, but the service's certificate was not given.
	Consistent bool   `json:"consistent,omitempty"`
	Sentence   string `json:"sentence"`
	ID         string `json:"transaction_id,omitempty"`
	Claims     string `json:"claims_digest,omitempty"`
	// Answer is what the proof of an answer says.
	Answer []receiptfile.Fact `json:"answer,omitempty"`
	// IsEvent is true if that is about an event.
	IsEvent bool `json:"is_event,omitempty"`
}
