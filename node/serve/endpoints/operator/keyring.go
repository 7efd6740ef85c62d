// keyring.go reports on the keyring of erasable data, and serves its encrypted file to followers
// and backups.

package operator

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"

	"concordat/governance/readers"
	"concordat/governance/tables"
	"concordat/ledger/keyring"
	"concordat/ledger/refusal"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/keyrings"
	"concordat/node/storage/snapshots"
)

var keyringSchema = object(schemaMembers{
	"enabled": flag, "current?": text, "generation": count,
	"erasures": count, "completed": count, "max_erasures": count,
	"erased_by_recoveries?": count, "subjects": count, "max_subjects": count,
	"record?": object(schemaMembers{
		"era": count, "grace_seconds": count, "id": text, "ready": flag, "service": hash,
		"replaces?": text,
	}),
	"nodes?": list(object(schemaMembers{
		"node_id": hash, "silent?": flag, "loaded": flag, "current?": text, "disk_error?": flag,
		"files?": list(text), "damaged?": list(text), "backup_files?": list(text),
		"retains_since?": count,
		"foreign?":       list(text), "missing_keys?": count,
	})),
	"members?": list(object(schemaMembers{
		"member_id": hash, "retains_since?": count,
		"report?": object(schemaMembers{"current": text, "files?": list(text)}),
		"backups?": list(object(schemaMembers{
			"label": text, "files": list(text), "retains_since?": count,
		})),
	})),
})

func (h *handlers) getKeyring(c *frontend.Context) error {
	if c.Ledger() == nil {
		return frontend.Errorf(http.StatusServiceUnavailable, "KeyringUnavailable", "%s", refusal.ErrNoKeyring)
	}
	local, _ := c.Query.Lookup("local")
	c.Session.Away()
	status, err := h.Keyring.Status(c.Ctx, local == "true")
	c.Session.Back() // if it fails, the client is gone and the response is dropped
	if err != nil {
		return err
	}
	return c.JSON(status)
}

func (h *handlers) listKeyringFiles(c *frontend.Context) error {
	sizes := map[string]int{}
	if name, size, ok := h.Keyring.CurrentFile(); ok {
		sizes[name.String()] = size
	}
	return c.JSON(map[string]any{"files": sizes})
}

// getKeyringFile holds on to the content, which may be replaced before the response is sent.
func (h *handlers) getKeyringFile(c *frontend.Context, digests *digestCache) error {
	name, isName := keyring.ParseName(c.Param("file_name"))
	content := h.Keyring.ServedFile(name)
	files := fileServer{
		feature: featureChunks, header: "x-concordat-keyring-file-name", kind: "keyring",
		digests: digests, open: func(string) (*snapshots.File, error) {
			if !isName || content == nil {
				return nil, snapshots.ErrNotFound
			}
			reader := bytes.NewReader(content)
			return &snapshots.File{ReaderAt: reader, Closer: io.NopCloser(reader),
				Size: reader.Size()}, nil
		},
	}
	files.extraHeaders = append(files.extraHeaders, noStore)
	return files.serveFile(c, c.Param("file_name"))
}

// reportKeyringFiles records the files of an organisation's backup. client.ReportBackupKeyring
// names it by an id in place of a label, and gets no body.
func (h *handlers) reportKeyringFiles(c *frontend.Context) error {
	service, _, err := readCell(c, tables.Service)
	if err != nil {
		return err
	}
	if service.Status != tables.ServiceOpen {
		return refuseReport(errors.New("the service is not open"))
	}
	id, _ := c.Query.Lookup("backup")
	label, hasLabel := c.Query.Lookup("label")
	// Any member can name a key for its follower, also one that another organisation holds.
	meant, _ := c.Query.Lookup("member")
	member := readers.MemberOf(c.Tx(), c.PeerCertificate())
	if member == "" || member != cmp.Or(meant, member) {
		return AskForKey("Only the key of a member or of its follower can report a backup.")
	}
	wasKnown, err := keyrings.RecordBackup(c.Tx(), member, cmp.Or(label, id), c.Req.Body)
	switch {
	case err != nil:
		return refuseReport(err)
	case hasLabel:
		return c.JSON(nodeapi.BackupRecorded{WasKnown: wasKnown})
	}
	return c.Raw(http.StatusNoContent, "", nil)
}

func refuseReport(reason error) error {
	return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
		"The backup's report on its keyrings is refused: %s.", reason)
}
