package tables

import (
	"concordat/ledger"
	"concordat/ledger/kv"
)

// RecordingRule is the row of RootRecording, as members voted it.
type RecordingRule struct {
	// MinInterval is the least number of transactions between two roots of a member.
	MinInterval uint64 `json:"every"`
}

// MemberRoot is a row of MemberRootsTable.
type MemberRoot struct {
	// Message is the member's signed statement, see ledger/witness.
	Message []byte       `json:"message"`
	Seqno   ledger.Seqno `json:"seqno"` // of the signature transaction that it names
}

// txsPerRoot is more than the transactions that one recorded root causes: its own, a signature, and
// co-signatures with theirs.
const txsPerRoot = 10

// NextRoot returns the lowest seqno of a root that a member may record. ok is false without a rule.
// The roots of all members cause fewer transactions than the distance, so roots about roots end.
func NextRoot(tx *kv.Tx, member string) (next ledger.Seqno, ok bool, err error) {
	rule, ok, err := RecordingRoots.Get(tx)
	if err != nil || !ok {
		return 0, false, err
	}
	last, known, err := MemberRoots.Get(tx, member)
	if err != nil || !known {
		return 1, err == nil, err
	}
	members := uint64(len(MemberCerts.Keys(tx)))
	next = last.Seqno + max(rule.MinInterval, txsPerRoot*members)
	return next, next > last.Seqno, nil
}
