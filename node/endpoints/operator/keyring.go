// keyring.go reports on the keyring of erasable data, and serves its encrypted file to followers
// and backups.

package operator

import (
	"bytes"
	"io"
	"net/http"

	"concordat/ledger/keyring"
	"concordat/ledger/refusal"
	"concordat/node/http/frontend"
	"concordat/node/snapshots"
)

var keyringSchema = object(schemaMembers{
	"enabled": flag, "current?": text, "generation": count,
	"erasures": count, "completed": count, "max_erasures": count,
	"record?": object(schemaMembers{
		"era": count, "grace_seconds": count, "id": text, "ready": flag, "service": hash,
	}),
	"nodes?": list(object(schemaMembers{
		"node_id": hash, "silent?": flag, "loaded": flag, "current?": text, "disk_error?": flag,
		"files?": list(text), "damaged?": list(text), "backup_files?": list(text),
		"retains_since?": count, "backup_retains_since?": count,
	})),
	"members?": list(object(schemaMembers{
		"member_id": hash, "retains_since?": count,
		"report?": object(schemaMembers{"current": text, "files?": list(text)}),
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

func (h *handlers) reportKeyringFiles(c *frontend.Context) error {
	id, _ := c.Query.Lookup("backup")
	if err := h.Keyring.ObserveBackup(id, c.Req.Body); err != nil {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidInput,
			"The backup's report on its keyrings is refused: %s.", err)
	}
	return c.Raw(http.StatusNoContent, "", nil)
}
