package scrub

import "concordat/ledger"

// Place says where a file belongs.
type Place string

// The places.
const (
	InLedger    Place = "ledger" // or in a read-only directory
	InArchive   Place = "archive"
	InSnapshots Place = "snapshots"
	InModels    Place = "models"
)

// File is a file of a node. It has no path, because anybody may ask for reports.
type File struct {
	Name    string `json:"file"`
	Place   Place  `json:"place"`
	Missing bool   `json:"missing,omitempty"`
}

// Remedy says what the operator does about a file that the node cannot mend.
func (f File) Remedy() string {
	switch f.Place {
	case InArchive:
		return "check the archive's server, and mend the backup with `concordat backup verify --repair-from`"
	case InSnapshots:
		return "copy it from a backup into snapshots.directory, or have members vote for trigger_snapshot"
	case InModels:
		return "copy it from a backup into models.directory, or upload the model again"
	}
	return "copy the files of those entries from a follower or a backup into ledger.directory"
}

// MaxListed bounds each list of a Report that leaves its node.
const MaxListed = 16

// Report is what a node knows about its files, its index and the service's backup.
type Report struct {
	NodeID string `json:"node_id"`
	// Whole, Copying and Elsewhere are those of membership.LedgerReport.
	Whole     bool `json:"whole"`
	Copying   bool `json:"copying"`
	Elsewhere bool `json:"elsewhere"`

	Damaged []File `json:"damaged,omitempty"`
	// IndexHoles has the first and the last seqno of each.
	IndexHoles [][2]ledger.Seqno `json:"index_holes,omitempty"`
	IndexLag   uint64            `json:"index_lag"`
	Backup     *BackupSnapshot   `json:"backup_snapshot,omitempty"` // nil if it is not known
	BackupEnd  *BackupEnd        `json:"backup_end,omitempty"`
	BackupJobs []BackupJob       `json:"backup_jobs,omitempty"`
}
