// acknowledge.go has the alerts that only a person can end: of discrepancies, and of a recovery.

package memdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/jsonfile"
)

// Discrepancies identifies all that a follower has found so far.
type Discrepancies struct {
	Count int    `json:"count"`
	Last  string `json:"last_transaction_id"`
}

// Acknowledge records that the organisation has looked at the discrepancies in the follower's
// status. last must be the newest of them, so that none is acknowledged unseen.
func (m *Memory) Acknowledge(last ledger.TxID) (*Discrepancies, error) {
	s, err := m.Status()
	switch {
	case err != nil:
		return nil, err
	case s.Discrepancies == nil && s.Recovered.Alerts() != nil:
		return nil, fmt.Errorf("the newest recovery began with transaction %.50q, not with %s: name that one", s.Recovered.Began, last)
	case s.Discrepancies == nil:
		return nil, errors.New("the follower has found no discrepancy, so there is nothing to acknowledge")
	case s.Discrepancies.Last != last.String():
		return nil, fmt.Errorf("the newest discrepancy is in transaction %.50q, not in %s: look at it, and name that one", s.Discrepancies.Last, last)
	}
	text, _ := json.Marshal(s.Discrepancies) // a text and a number cannot fail
	return s.Discrepancies, m.store(memoryAcknowledged, append(text, '\n'))
}

// DiscrepancyAlerts returns an alert unless the organisation acknowledged exactly these. A file
// that cannot be read acknowledges nothing.
func (m *Memory) DiscrepancyAlerts(found *Discrepancies) []alert.Alert {
	if found == nil {
		return nil
	}
	var seen Discrepancies
	text, err := jsonfile.ReadUpTo(filepath.Join(m.dir, memoryAcknowledged), maxAcknowledgement)
	if err == nil && json.Unmarshal(text, &seen) == nil && seen == *found {
		return nil
	}
	return []alert.Alert{alert.New(alert.Trouble, "governance",
		"governance: %s the service did what members had not decided; `concordat ledger show --governance --replay` lists them, and `concordat follow acknowledge DIR %s` ends this alert",
		escape.Plural(found.Count, "time", "times"), found.Last)}
}

// Recovered is the newest recovery in a follower's copy.
type Recovered struct {
	Service string `json:"service"`        // id of the new key
	Began   string `json:"transaction_id"` // its first transaction
	Count   uint64 `json:"recovery_count"`
	// Alert is nil once the organisation has acknowledged the recovery. It is not among the other
	// alerts, so that scripts which wait for a service after a power cut need no person.
	Alert *alert.Alert `json:"alert,omitempty"`
}

// AllAlerts returns the alerts with that about a recovery.
func (s *Status) AllAlerts() []alert.Alert { return slices.Concat(s.Alerts, s.Recovered.Alerts()) }

// Alerts returns the alert about a recovery, if there is one. r may be nil.
func (r *Recovered) Alerts() []alert.Alert {
	if r == nil || r.Alert == nil {
		return nil
	}
	return []alert.Alert{*r.Alert}
}

// maxAcknowledgement bounds the file of an acknowledgement, in bytes.
const maxAcknowledgement = 1 << 10

// HasAcknowledged reports whether the organisation knows of a recovery. A file that cannot be read
// acknowledges nothing.
func (m *Memory) HasAcknowledged(r *Recovered) bool {
	var seen Recovered
	text, err := jsonfile.ReadUpTo(filepath.Join(m.dir, memoryRecovered), maxAcknowledgement)
	return err == nil && json.Unmarshal(text, &seen) == nil && seen.Service == r.Service
}

// ErrNoSuchRecovery: no alert about a recovery names a transaction.
var ErrNoSuchRecovery = errors.New("no alert about a recovery names this transaction")

// AcknowledgeRecovery records that the organisation knows of the recovery in the follower's status,
// which began with a transaction. A discrepancy in that same transaction is acknowledged first.
func (m *Memory) AcknowledgeRecovery(began ledger.TxID) (*Recovered, error) {
	s, err := m.Status()
	if err != nil {
		return nil, err
	}
	r, d := s.Recovered, s.Discrepancies
	if r == nil || r.Began != began.String() || m.DiscrepancyAlerts(d) != nil && d.Last == r.Began {
		return nil, ErrNoSuchRecovery
	}
	r.Alert = nil
	text, _ := json.Marshal(r) // texts and a number cannot fail
	return r, m.store(memoryRecovered, append(text, '\n'))
}
