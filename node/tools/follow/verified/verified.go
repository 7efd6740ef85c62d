// Package verified has the values in which a follower passes on what it has verified.
package verified

import (
	"errors"
	"time"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/keys"
)

// Evidence is what the evidence of a node showed when the service began to trust it.
type Evidence struct {
	Node        string `json:"node_id"`
	Format      string `json:"format"`
	Measurement string `json:"measurement,omitempty"`
	HostData    string `json:"host_data,omitempty"`
	TCBStatus   string `json:"tcb_status,omitempty"`
	Debug       bool   `json:"debug,omitempty"`
	Fault       string `json:"fault,omitempty"` // why it does not verify
	// FirmwareOnly means that the measurement is known not to cover the program.
	FirmwareOnly bool `json:"firmware_only,omitempty"`
	// FirmwareFlaws are those of AMD's firmware, such as the bulletins whose fixes it lacks.
	FirmwareFlaws []string `json:"firmware_flaws,omitempty"`
}

// Signature is a verified signature transaction.
type Signature struct {
	ID   ledger.TxID
	Root ledger.Digest // the signed one, over all entries before ID
	Time time.Time     // zero in ledgers of CCF before 5
	// Entry is the transaction. No root covers the newest one yet, so its flags, its tag and the
	// form of its ECDSA values may still be replaced.
	Entry   []byte
	Service []byte // the PEM certificate of the service that signed
}

// Loss is a range of verified transactions that a recovered service lacks. The organisation
// decided to follow that service all the same.
type Loss struct {
	Kept        ledger.TxID // the last transaction before it
	First, Last ledger.TxID
	Mark        ledger.Digest // of First, whose id a recovered service may use again
	Of          []string      // the key ids of the services that signed them
}

// MayContain reports whether a transaction may be a lost one. The recovered service has later
// views, unless there were elections in the lost range.
func (l *Loss) MayContain(id ledger.TxID) bool {
	return l.First.Seqno <= id.Seqno && id.Seqno <= l.Last.Seqno && id.View <= l.Last.View
}

// ErrUnknown: a consumer wants to resume after a transaction that this ledger does not have.
var ErrUnknown = errors.New("the ledger has no such transaction")

// Transaction is a verified transaction, or the news of a loss.
type Transaction struct {
	ID    ledger.TxID
	Entry ledger.Entry
	Time  time.Time     // of the first signature that covers it, or its own; zero if unknown
	Root  ledger.Digest // the signed one, if it is a signature
	Note  *Note         // nil unless it concerns governance
	// Loss, unless nil, tells that transactions before this one were taken back. ID is then that of
	// the last one that stays, and the other fields are zero.
	Loss *Loss
	// Secrets open its private part, if the follower has them.
	Secrets *audit.Secrets
}

// Note is what the follower found out about a transaction.
type Note struct {
	Event *history.Event `json:"governance"`
	Says  []string       `json:"says,omitempty"`
	Nodes []Evidence     `json:"nodes,omitempty"` // that became trusted
}

// KeyID returns the id of the key in a PEM certificate, "" if there is none.
func KeyID(pem []byte) string {
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return ""
	}
	return keys.CertKeyID(cert)
}
