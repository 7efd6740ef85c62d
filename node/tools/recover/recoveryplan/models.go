// models.go looks for the files of models. The public ledger tells which digests members voted for.
// Only the private part tells which of them were uploaded, and which file has each.

package recoveryplan

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/sealed"
	"concordat/node/client"
	"concordat/node/host/config"
)

// Model is a version of a model that members voted in.
type Model struct {
	Name   string `json:"name"`
	Digest string `json:"digest"`
	// Files are the paths of the copy's files that have this digest in their names.
	Files []string `json:"files"`
}

// findModels lists the voted versions, each with the files that may be its own.
func (c *Copy) findModels(tx *kv.Tx, o *Options) {
	dirs := []string{config.ModelsBeside(c.Ledger), filepath.Join(c.Dir, "models")}
	files := map[string][]string{}
	for _, dir := range uniqueDirs(append(dirs, o.Models...)) {
		names, _ := chunk.OS.List(dir) // a folder that cannot be read is of no use to a node either
		for _, name := range names {
			if n, ok := sealed.ParseName(name); ok {
				files[n.Content.Hex()] = append(files[n.Content.Hex()], filepath.Join(dir, name))
			}
		}
	}
	tables.Models.EachReadable(tx, func(name string, m tables.Model) {
		for i := range m.Versions {
			digest := m.Versions[i].Digest
			c.Models = append(c.Models, Model{name, digest, append([]string{}, files[digest]...)})
		}
	})
}

// checkModelFiles checks that the copy has each file that is ready in the recovered service.
func (r *rehearsalRun) checkModelFiles(ctx context.Context) (string, bool, error) {
	var ready struct{ Files map[string]int64 }
	if err := r.node.pollUntil(ctx, func(ctx context.Context) (bool, error) {
		err := r.node.GetJSON(ctx, "/node/model_files", &ready)
		if e := (*client.ServiceError)(nil); errors.As(err, &e) &&
			e.Status == http.StatusServiceUnavailable {
			return false, nil // it has only just read the private part
		}
		return true, err
	}); err != nil {
		return "", false, err
	}
	var lost []string
	for _, file := range slices.Sorted(maps.Keys(ready.Files)) {
		n, _ := sealed.ParseName(file)
		for _, m := range r.report.Copy.Models {
			if m.Digest == n.Content.Hex() && !m.hasIntactFile(n) {
				lost = append(lost, fmt.Sprintf("%.64q (%s)", m.Name, file))
			}
		}
	}
	if len(lost) > 0 {
		return "", false, fmt.Errorf("the service opens, but the copy has no whole file of the model %s: name a folder that has it with --models, or upload it again after a recovery",
			strings.Join(lost, ", "))
	}
	return fmt.Sprintf("the copy has a whole file of each model that was ready: %d",
		len(ready.Files)), false, nil
}

// hasIntactFile reports whether one of the model's files is whole, and the one of that name.
func (m *Model) hasIntactFile(n sealed.Name) bool {
	return slices.ContainsFunc(m.Files, func(path string) bool {
		if filepath.Base(path) != n.String() {
			return false
		}
		f, err := os.Open(path)
		if err != nil {
			return false
		}
		defer f.Close()
		return n.Check(f) == nil
	})
}
