package nodeapi

// BackupKeyringPath is the route at which a backup reports its files of the keyring.
const BackupKeyringPath = "/node/keyring_files:report"

// BackupRecorded is the response to a report with a label.
type BackupRecorded struct {
	// WasKnown is set if the organisation had a backup with that label before.
	WasKnown bool `json:"was_known"`
}
