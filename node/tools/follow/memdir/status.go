package memdir

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"
	"unicode/utf8"

	"concordat/governance/electorate"
	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/operate/ownnode"
)

// Doubt is what a follower's audit has against a successor. The status has it, so that it stops the
// member's commands too. The texts are those of witness.Findings.
type Doubt struct {
	Service     string `json:"service"`
	Discrepancy string `json:"discrepancy,omitempty"`
	Unlisted    string `json:"unlisted_code,omitempty"`
}

// Status is how a follower is doing, for people and their monitors.
type Status struct {
	At time.Time `json:"at"`
	// Verified is the end of the copy, and Remembered the root in the memory. "" is none.
	Verified   string `json:"verified"`
	Remembered string `json:"remembered"`
	// Recorded is the seqno of the member's root on the ledger, 0 for none.
	Recorded ledger.Seqno   `json:"recorded_on_ledger"`
	Lag      uint64         `json:"lag"`
	Sources  []SourceStatus `json:"sources"`
	Peers    []*Peer        `json:"roots"`
	// SignsWith is SignsWithOwnKey, SignsWithVotingKey, or "" for a follower without a key.
	SignsWith string `json:"signs_with,omitempty"`
	// Keyring is the follower's newest file of the keyring, nil for none.
	Keyring *keyring.Name `json:"keyring,omitempty"`
	// StrayKeyrings are the files in its folder that it cannot report.
	StrayKeyrings []keyring.Name `json:"stray_keyrings,omitempty"`
	// Recovery says whether the follower approved a recovered service that is not open yet, or why
	// not.
	Recovery string `json:"recovery,omitempty"`
	// StopsMember: for that reason the member should not approve either.
	StopsMember bool `json:"recovery_stops_member,omitempty"`
	// Doubts are about services that are not open yet.
	Doubts []Doubt `json:"doubts,omitempty"`
	// Recovered is nil unless the followed service began with a recovery.
	Recovered *Recovered `json:"recovered,omitempty"`
	// NodeURLs are the addresses of the trusted nodes in the copy.
	NodeURLs []string `json:"node_urls,omitempty"`
	// SeatURLs are those at which members reach the seats in the copy.
	SeatURLs []string `json:"seat_urls,omitempty"`
	// OwnNodes are the interfaces of the organisation's seats in the copy.
	OwnNodes []ownnode.Interface `json:"own_nodes,omitempty"`
	// Discrepancies is nil if there are none. It also has those that were acknowledged.
	Discrepancies *Discrepancies `json:"discrepancies,omitempty"`
	// Electorate has the changes of the members in the copy.
	Electorate electorate.History `json:"electorate,omitzero"`
	alert.Board

	// VerifiedSeqno and RememberedSeqno are set only in the follower itself.
	VerifiedSeqno, RememberedSeqno ledger.Seqno `json:"-"`
}

// SourceStatus is how a source is doing.
type SourceStatus struct {
	Name   string `json:"name"`
	Commit string `json:"commit,omitempty"`
	Fault  string `json:"fault,omitempty"`
}

// MaxStatusAge is the age from which on a status is of a follower that does not run.
const MaxStatusAge = time.Minute

// maxStatusBytes bounds the file of a status. It allows for the longest names that others can
// give their files in a shared folder.
const maxStatusBytes = 8 << 20

// Status reads what the follower last wrote about itself.
func (m *Memory) Status() (*Status, error) {
	file, s := filepath.Join(m.dir, StatusFile), new(Status)
	text, err := jsonfile.ReadUpTo(file, maxStatusBytes)
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(text) { // json.Unmarshal would replace such bytes without a word
		return nil, fmt.Errorf("%s is damaged: a running follower writes it anew", file)
	}
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	s.Peers = slices.DeleteFunc(s.Peers, func(p *Peer) bool { return p == nil })
	return s, nil
}

// IsStale reports whether a status is too old, or from the future.
func (s *Status) IsStale(now time.Time, age time.Duration) bool { return now.Sub(s.At).Abs() > age }
