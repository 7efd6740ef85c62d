package operator

import (
	"net/http"
	"strconv"

	"concordat/node/http/frontend"
	"concordat/node/scrub"
)

var storageSchema = object(schemaMembers{"nodes": list(object(schemaMembers{
	"node_id": hash, "whole": flag, "copying": flag, "elsewhere": flag,
	"damaged?": list(object(schemaMembers{
		"file": text, "place": oneOf("ledger", "archive", "snapshots", "models"), "missing?": flag,
	})),
	"index_holes?": list(list(count)), "index_lag": count,
	"backup_end?": object(schemaMembers{"last": count, "lacks_since": count}),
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
