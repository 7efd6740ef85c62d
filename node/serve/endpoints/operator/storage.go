package operator

import (
	"cmp"
	"net/http"
	"strconv"

	"concordat/governance/readers"
	"concordat/ledger/keyring"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/scrub"
)

var storageSchema = object(schemaMembers{"nodes": list(object(schemaMembers{
	"node_id": hash, "whole": flag, "copying": flag, "elsewhere": flag,
	"damaged?": list(object(schemaMembers{
		"file": text, "place": oneOf("ledger", "archive", "snapshots", "models"), "missing?": flag,
	})),
	"index_holes?": list(list(count)), "index_lag": count,
	"backup_end?": object(schemaMembers{"last": count, "lacks_since": count}),
	"backup_jobs?": list(object(schemaMembers{
		"member_id": hash, "label": text, "last": count, "lacks_since": count, "retired?": flag,
		"lost_at?": count,
	})),
	"backup_snapshot?": object(schemaMembers{
		"seqno": count, "signed_at": count, "behind": count, "from_archive": flag,
	}),
}))})

// getStorage responds with what the trusted nodes know about their files.
func (h *handlers) getStorage(c *frontend.Context) error {
	reports := []scrub.Report{}
	if c.Ledger() != nil {
		reports = h.Node.PollStorage(c.Ctx)
	}
	return c.JSON(map[string]any{"nodes": reports})
}

// reportBackup takes a backup's word for its end and its newest snapshot.
func (h *handlers) reportBackup(c *frontend.Context) error {
	if label, hasLabel := c.Query.Lookup("label"); hasLabel {
		return h.reportBackupJob(c, label)
	}
	text, _ := c.Query.Lookup("snapshot")
	seqno, err := strconv.ParseUint(text, 10, 64)
	text, _ = c.Query.Lookup("last")
	last, _ := strconv.ParseUint(text, 10, 64) // runs of earlier releases do not tell
	if err != nil || h.Node.ObserveBackup(c.Ctx, last, seqno) != nil {
		return invalidQuery(http.StatusBadRequest,
			"The query parameter 'snapshot' must be 0, or the sequence number of a snapshot that this node can look up.")
	}
	return c.Raw(http.StatusNoContent, "", nil)
}

// reportBackupJob takes an organisation's word for the end of one of its backups.
func (h *handlers) reportBackupJob(c *frontend.Context, label string) error {
	job := scrub.BackupJob{Label: label}
	if c.Ledger() != nil {
		tx := c.Ledger().Begin()
		defer tx.Release()
		job.MemberID = readers.OrganisationOf(tx, c.PeerCertificate())
	}
	// Any member can name a key for its follower, also one that another organisation holds.
	meant, _ := c.Query.Lookup("member")
	if job.MemberID == "" || job.MemberID != cmp.Or(meant, job.MemberID) {
		return AskForKey("Only the key of a member, its follower or its operator can report a backup.")
	}
	isSet := func(name string) bool {
		value, _ := c.Query.Lookup(name)
		return value == "true"
	}
	text, _ := c.Query.Lookup("last")
	var err error
	if job.IsRetired = isSet("retired"); !job.IsRetired && !isSet("empty") {
		job.Last, err = strconv.ParseUint(text, 10, 63)
	}
	if err != nil || keyring.ValidateLabel(label) != nil {
		return invalidQuery(http.StatusBadRequest,
			"The query needs a 'label' of 1 to 64 bytes of printable text, and a sequence number as 'last'.")
	}
	var recorded nodeapi.BackupRecorded
	if isSet("empty") {
		recorded.WasKnown = h.Node.ObserveEmptyBackup(job, isSet("has_run"))
	} else {
		recorded.WasKnown = h.Node.ObserveBackupJob(job)
	}
	return c.JSON(recorded)
}
