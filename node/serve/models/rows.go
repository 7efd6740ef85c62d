package models

import (
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/ledger/sealed"
)

// keysTable has the keys of the files, under the digests of the models. The table is private, so
// the ledger secret protects it. Its name keeps applications and constitutions out.
var keysTable = tables.Rows[keyRow]{Name: "ccf.internal.concordat.model_keys"}

// droppedFilesTable has the names of the files that keysTable named once, and names no more. A node
// that was down meanwhile learns from it which of its files to delete.
var droppedFilesTable = tables.Bytes{Name: "ccf.internal.concordat.dropped_model_files"}

// keyRow is a row of keysTable. Both files are there while a lost model is uploaded again.
type keyRow struct {
	// Copying was checked by the primary, and waits until a majority of the nodes has it.
	Copying *modelFile `json:"copying,omitempty"`
	// Ready is the file that is served.
	Ready *modelFile `json:"ready,omitempty"`
}

// modelFile is one upload of a model, and what its check found out.
type modelFile struct {
	Key    sealed.Key `json:"key"`
	Memory int64      `json:"memory"`           // of the loaded model
	Neural bool       `json:"neural,omitempty"` // it needs the vector kernels
}

// readKeyRow returns the files of a version. A version that was voted with a wrong size has none,
// even if another name has the same digest.
func readKeyRow(tx *kv.Tx, v *tables.ModelVersion) (keyRow, error) {
	row, _, err := keysTable.Get(tx, v.Digest)
	if files := row.allFiles(); err != nil || len(files) > 0 && files[0].Key.Size != v.Size {
		return keyRow{}, err
	}
	return row, nil
}

func (s keyRow) allFiles() []*modelFile {
	return slices.DeleteFunc([]*modelFile{s.Ready, s.Copying}, func(f *modelFile) bool {
		return f == nil
	})
}

// replaceRow writes the row that follows this one. A row without files is deleted.
func (s keyRow) replaceRow(tx *kv.Tx, digest string, next keyRow) error {
	for _, f := range s.allFiles() {
		if !slices.Contains(next.allFiles(), f) {
			droppedFilesTable.Put(tx, f.Key.Name.String(), []byte{1})
		}
	}
	if len(next.allFiles()) == 0 {
		keysTable.Delete(tx, digest)
		return nil
	}
	return keysTable.Put(tx, digest, next)
}

// requiredFiles returns the files that every node should have, with their sizes.
func requiredFiles(tx *kv.Tx) (map[sealed.Name]int64, error) {
	return fileSizes(tx, keyRow.allFiles)
}

// fileSizes returns some files of each row, with their sizes.
func fileSizes(tx *kv.Tx, selectFiles func(keyRow) []*modelFile) (map[sealed.Name]int64, error) {
	files := map[sealed.Name]int64{}
	return files, keysTable.Each(tx, func(_ string, row keyRow) bool {
		for _, f := range selectFiles(row) {
			files[f.Key.Name] = sealed.FileSize(f.Key.Size)
		}
		return true
	})
}

// votedDigests returns the digests of all versions of all models.
func votedDigests(tx *kv.Tx) (map[string]bool, error) {
	digests := map[string]bool{}
	return digests, tables.Models.Each(tx, func(_ string, m tables.Model) bool {
		for i := range m.Versions {
			digests[m.Versions[i].Digest] = true
		}
		return true
	})
}
