package keyring

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

const (
	// MaxListed bounds each list of files in a report. A holder of more lists the oldest ones and
	// the newest: see Listed.
	MaxListed     = 32
	maxReportSize = 8 << 10
)

// Listed returns the files that a report names, from older to newer.
func Listed(files []Name) []Name {
	files = slices.Compact(slices.SortedFunc(slices.Values(files), Name.Compare))
	if len(files) > MaxListed {
		files = slices.Delete(files, MaxListed-1, len(files)-1)
	}
	return files
}

// Report is an organisation's word on the files that it retains outside its running nodes. It is
// the payload of a message of type cose.TypeKeyringReport.
type Report struct {
	// Current is the service's newest file as far as the organisation knows. The report says
	// nothing about later erasures.
	Current Name   `json:"current"`
	Files   []Name `json:"files,omitempty"`
}

// Marshal returns the payload.
func (r Report) Marshal() []byte {
	text, _ := json.Marshal(r) // texts cannot fail
	return text
}

// ParseReport reads a payload.
func ParseReport(payload []byte) (r Report, err error) {
	if len(payload) > maxReportSize || json.Unmarshal(payload, &r) != nil || r.Current.ID == "" ||
		len(r.Files) > MaxListed || slices.Contains(r.Files, Name{}) {
		return Report{}, fmt.Errorf(`want {"current":NAME,"files":[NAME]} with at most %d files`, MaxListed)
	}
	return r, nil
}

// ValidateLabel checks the name that an organisation gives one of its backups.
func ValidateLabel(label string) error {
	const maxSize = 64
	isHidden := func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }
	if label == "" || len(label) > maxSize || strings.ContainsFunc(label, isHidden) {
		return fmt.Errorf("the label of a backup has 1 to %d bytes of printable text", maxSize)
	}
	return nil
}

// Status is the response of GET /node/keyring. While a recovery has not read the private ledger, it
// has only Enabled, Record, Generation, Current and Nodes.
type Status struct {
	// Enabled: members voted set_erasure. Without that all other fields are empty.
	Enabled bool `json:"enabled"`
	// Record is nil until the primary has made the keyring.
	Record *Record `json:"record,omitempty"`
	// Current is the file that this node serves; nil if it has none to serve.
	Current    *Name  `json:"current,omitempty"`
	Generation uint64 `json:"generation"`
	// Erasures counts the erased subjects, and Completed those whose keys all have dropped.
	Erasures  uint64 `json:"erasures"`
	Completed uint64 `json:"completed"`
	// MaxErasures is the limit of the format, which no service reaches.
	MaxErasures uint64 `json:"max_erasures"`
	// ErasedByRecoveries counts those of Erasures whose keys were missing in a recovery.
	ErasedByRecoveries uint64 `json:"erased_by_recoveries,omitempty"`
	// Subjects counts those that have a key, in whole thousands. No new one gets a key beyond
	// MaxSubjects.
	Subjects    uint64 `json:"subjects"`
	MaxSubjects uint64 `json:"max_subjects"`
	// Nodes are the trusted nodes, and Members the members who must report.
	Nodes   []NodeStatus   `json:"nodes,omitempty"`
	Members []MemberStatus `json:"members,omitempty"`
}

// MissingKeys returns the primary's NodeStatus.MissingKeys.
func (s *Status) MissingKeys() (count uint64) {
	for _, n := range s.Nodes {
		count = max(count, n.MissingKeys)
	}
	return count
}

// NodeStatus is what a node has of the keyring.
type NodeStatus struct {
	NodeID string `json:"node_id"`
	// Silent: the node did not answer, so nothing is known about it.
	Silent bool `json:"silent,omitempty"`
	// Loaded: the node has all keys in its memory.
	Loaded bool `json:"loaded"`
	// Current is the file that the node serves from its memory.
	Current *Name `json:"current,omitempty"`
	// Files are the verified files on its disk, and Damaged the others.
	Files   []Name `json:"files,omitempty"`
	Damaged []Name `json:"damaged,omitempty"`
	// Foreign are the files of other services in its folder.
	Foreign []Name `json:"foreign,omitempty"`
	// DiskError: the node cannot read, write or remove its files, or their folder hangs.
	DiskError bool `json:"disk_error,omitempty"`
	// MissingKeys counts the subjects that were never erased, and whose keys the best file of all
	// nodes lacks. Only a primary that waits for another file or a vote sets it.
	MissingKeys uint64 `json:"missing_keys,omitempty"`
	// BackupFiles are the files of all members' backups. They are the same for each node.
	BackupFiles []Name `json:"backup_files,omitempty"`
	// RetainsSince is as in MemberStatus.
	RetainsSince uint64 `json:"retains_since,omitempty"`
}

// MemberStatus is what an organisation has reported.
type MemberStatus struct {
	MemberID string `json:"member_id"`
	// Report is nil if the organisation has never reported.
	Report *Report `json:"report,omitempty"`
	// RetainsSince is the time of the oldest erasure whose key the organisation may still have, in
	// seconds since 1970. It is 0 if there is none.
	RetainsSince uint64         `json:"retains_since,omitempty"`
	Backups      []BackupStatus `json:"backups,omitempty"`
}

// BackupStatus is what an organisation has reported of one backup.
type BackupStatus struct {
	Label string `json:"label"`
	Files []Name `json:"files"`
	// RetainsSince is as in MemberStatus, whose own leaves the backups out.
	RetainsSince uint64 `json:"retains_since,omitempty"`
}
