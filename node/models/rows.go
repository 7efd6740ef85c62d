package models

import (
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/ledger/sealed"
)

// keys has the keys of the files, under the digests of the models. The table is private, so the
// ledger secret protects it. Its name keeps applications and constitutions out.
var keys = tables.Rows[stored]{Name: "ccf.internal.concordat.model_keys"}

// dropped has the names of the files that keys named once, and names no more. A node that was down
// meanwhile learns from it which of its files to delete.
var dropped = tables.Bytes{Name: "ccf.internal.concordat.dropped_model_files"}

// stored is a row of keys. Both files are there while a lost model is uploaded again.
type stored struct {
	// Copying was checked by the primary, and waits until a majority of the nodes has it.
	Copying *file `json:"copying,omitempty"`
	// Ready is the file that answers.
	Ready *file `json:"ready,omitempty"`
}

// file is one upload of a model, and what its check found out.
type file struct {
	Key    sealed.Key `json:"key"`
	Memory int64      `json:"memory"`           // of the loaded model
	Neural bool       `json:"neural,omitempty"` // it needs the vector kernels
}

// storedFor returns the files of a version. A version that was voted with a wrong size has none,
// even if another name has the same digest.
func storedFor(tx *kv.Tx, v *tables.ModelVersion) (stored, error) {
	row, _, err := keys.Get(tx, v.Digest)
	if files := row.files(); err != nil || len(files) > 0 && files[0].Key.Size != v.Size {
		return stored{}, err
	}
	return row, nil
}

func (s stored) files() []*file {
	return slices.DeleteFunc([]*file{s.Ready, s.Copying}, func(f *file) bool { return f == nil })
}

// replace writes the row that follows this one. A row without files is deleted.
func (s stored) replace(tx *kv.Tx, digest string, next stored) error {
	for _, f := range s.files() {
		if !slices.Contains(next.files(), f) {
			dropped.Put(tx, f.Key.Name.String(), []byte{1})
		}
	}
	if len(next.files()) == 0 {
		keys.Delete(tx, digest)
		return nil
	}
	return keys.Put(tx, digest, next)
}

// wanted returns the files that every node should have, with their sizes.
func wanted(tx *kv.Tx) (map[sealed.Name]int64, error) { return sizes(tx, stored.files) }

// sizes returns some files of each row, with their sizes.
func sizes(tx *kv.Tx, some func(stored) []*file) (map[sealed.Name]int64, error) {
	files := map[sealed.Name]int64{}
	return files, keys.Each(tx, func(_ string, row stored) bool {
		for _, f := range some(row) {
			files[f.Key.Name] = sealed.FileSize(f.Key.Size)
		}
		return true
	})
}

// voted returns the digests of all versions of all models.
func voted(tx *kv.Tx) (map[string]bool, error) {
	digests := map[string]bool{}
	return digests, tables.Models.Each(tx, func(_ string, m tables.Model) bool {
		for i := range m.Versions {
			digests[m.Versions[i].Digest] = true
		}
		return true
	})
}
