// models.go serves the sealed files of models to backups. Like ledger files they are encrypted.

package operator

import (
	"errors"
	"io/fs"

	"concordat/ledger/chunk"
	"concordat/ledger/sealed"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/snapshots"
)

// ModelFiles has the sealed files of models.
type ModelFiles interface {
	// Files returns those of the models that are ready, with their sizes.
	Files() (map[sealed.Name]int64, error)
	// Open opens one, or returns fs.ErrNotExist.
	Open(name string) (chunk.File, error)
}

func (h *handlers) listModels(c *frontend.Context) error {
	files, err := h.Files.Models.Files()
	if err != nil {
		return err
	}
	sizes := map[string]int64{}
	for name, size := range files {
		sizes[name.String()] = size
	}
	return c.JSON(map[string]any{"files": sizes})
}

func (h *handlers) openModel(name string) (*snapshots.File, error) {
	file, err := h.Files.Models.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, snapshots.ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	size, err := file.Size()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &snapshots.File{ReaderAt: file, Closer: file, Size: size}, nil
}
