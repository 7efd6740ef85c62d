// Package disclosed is the reader's side of a disclosure (docs/spec/disclosure.md). It fetches and
// verifies pages, writes their rows as a table, and proves single rows. It holds one page in memory
// at a time.
package disclosed

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/disclosure"
	"concordat/ledger/merkle"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
)

// ErrNotProven is in each error about a file that does not prove what it should.
var ErrNotProven = errors.New("NOT proven")

func notProvenf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrNotProven, fmt.Errorf(format, args...))
}

// Page is a verified page.
type Page struct {
	Header *disclosure.Header
	Rows   []disclosure.Row

	proof      *proof.Proof
	headerLine []byte
	rowLines   [][]byte
}

// VerifyPage verifies a saved page under the certificate of the service or of its authority.
func VerifyPage(file, serviceCert []byte) (*Page, error) {
	saved, err := proof.Parse(file)
	if err != nil {
		return nil, notProvenf("%w", err)
	}
	verdict, err := saved.Verify(serviceCert, receipt.Options{})
	if err != nil {
		return nil, notProvenf("%w", err)
	}
	headerLine, rest, _ := bytes.Cut(saved.Response, []byte("\n"))
	p := &Page{proof: saved, headerLine: headerLine}
	if p.Header, err = verifyHeader(headerLine, verdict.Answer); err != nil {
		return nil, err
	}
	var tree merkle.Frontier
	for line := range bytes.Lines(rest) {
		line = bytes.TrimSuffix(line, []byte("\n"))
		row, err := parseRow(line, p.Header)
		if err != nil {
			return nil, err
		}
		tree.Append(sha256.Sum256(line))
		p.Rows, p.rowLines = append(p.Rows, row), append(p.rowLines, line)
	}
	if tree.Size() != p.Header.Rows || tree.Root().Hex() != p.Header.RowsRoot {
		return nil, notProvenf("the page has other rows than its header says")
	}
	return p, nil
}

// verifyHeader returns the header that verified claims vouch for. An app can prove any text as its
// answer, so the claims must be those of the node's own endpoint.
func verifyHeader(line []byte, claims *answer.Claims) (*disclosure.Header, error) {
	var h disclosure.Header
	switch {
	case claims.AppClaims != ledger.Digest(sha256.Sum256(line)):
		return nil, notProvenf("the service did not vouch for this header of a page")
	case json.Unmarshal(line, &h) != nil || h.Version != disclosure.Version:
		return nil, notProvenf("the answer is no page of the version %s", disclosure.Version)
	case claims.App.Kind != answer.KindProgram || claims.Method != http.MethodPost ||
		claims.Target != disclosure.Path(h.Grant) || claims.Status != http.StatusOK:
		return nil, notProvenf("the answer is not that of a node to a request for a page")
	}
	return &h, nil
}

func parseRow(line []byte, h *disclosure.Header) (row disclosure.Row, err error) {
	if json.Unmarshal(line, &row) != nil {
		return row, notProvenf("a row of the page is malformed")
	}
	isBeyond := row.Seqno > h.Next.Seqno || row.Seqno == h.Next.Seqno && h.Next.Row == 0
	if row.Seqno < h.Start.Seqno || isBeyond || !h.Includes(row.SignedAt) {
		return row, notProvenf("transaction %s is outside the page or its period", row.TxID())
	}
	return row, nil
}
