// row.go proves one row of a page, without the others.

package disclosed

import (
	"crypto/sha256"
	"encoding/json"

	"concordat/ledger"
	"concordat/ledger/disclosure"
	"concordat/ledger/merkle"
	"concordat/ledger/proof"
)

const rowProofVersion = "concordat-disclosed-row/1"

// rowProof is the file. As in a proof of an answer, no member is named "receipt".
type rowProof struct {
	Version string         `json:"version"`
	Row     string         `json:"row"`
	Branch  *merkle.Branch `json:"branch"`
	Header  string         `json:"header"`
	Claims  string         `json:"claims"`
	Receipt []byte         `json:"receipt_bytes"`
}

// ProveRow returns the file that proves the row with that index.
func (p *Page) ProveRow(index int) ([]byte, error) {
	leaves := make([]ledger.Digest, len(p.rowLines))
	for i, line := range p.rowLines {
		leaves[i] = sha256.Sum256(line)
	}
	tree, err := merkle.NewTable(merkle.Frontier{}, leaves)
	if err != nil {
		return nil, err
	}
	path, err := tree.Path(uint64(index))
	if err != nil {
		return nil, err
	}
	branch := &merkle.Branch{Index: uint64(index), Size: p.Header.Rows, Leaf: leaves[index]}
	for _, step := range path {
		branch.Siblings = append(branch.Siblings, step.Hash)
	}
	return json.Marshal(rowProof{
		Version: rowProofVersion, Row: string(p.rowLines[index]), Branch: branch,
		Header: string(p.headerLine), Claims: string(p.proof.Claims), Receipt: p.proof.Receipt,
	})
}

// VerifyRow verifies a file of ProveRow, and returns what it proves.
func VerifyRow(file, serviceCert []byte) (*Record, error) {
	var p rowProof
	if len(file) > proof.MaxFile || json.Unmarshal(file, &p) != nil ||
		p.Version != rowProofVersion || p.Branch == nil {
		return nil, notProvenf("the file is no proof of a row (%s): for pages, name their folder", rowProofVersion)
	}
	claims, err := proof.VerifyClaims([]byte(p.Claims), p.Receipt, serviceCert)
	if err != nil {
		return nil, notProvenf("%w", err)
	}
	h, err := verifyHeader([]byte(p.Header), claims)
	if err != nil {
		return nil, err
	}
	if !isUnderRoot([]byte(p.Row), p.Branch, h) {
		return nil, notProvenf("the row is not one that the service disclosed in this page")
	}
	row, err := parseRow([]byte(p.Row), h)
	if err != nil {
		return nil, err
	}
	if row.TooLarge {
		return nil, notProvenf("the row was too large to be disclosed")
	}
	return newRecord(h.Table, &row), nil
}

func isUnderRoot(line []byte, b *merkle.Branch, h *disclosure.Header) bool {
	return b.Leaf == sha256.Sum256(line) && b.Size == h.Rows && b.Root().Hex() == h.RowsRoot
}
