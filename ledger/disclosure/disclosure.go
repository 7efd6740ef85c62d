// Package disclosure has the format of the pages in which a service discloses one table for one
// period (docs/spec/disclosure.md). A page is a line with its Header, and a line for each Row.
//
// It is pure. Nodes write pages, and node/tools/audit/disclosed verifies them.
package disclosure

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/txtime"
)

const (
	// Version is the first member of a header.
	Version = "concordat-disclosure/1"
	// ContentType is that of a page.
	ContentType = "application/jsonl"
	// MaxRowBytes bounds key and value together, so that each page fits the file of a proof.
	MaxRowBytes = 16 << 20

	saltBytes = 16
)

// Path returns where the pages of a grant are requested, with POST.
func Path(grant string) string { return "/gov/disclosures/" + grant + "/pages" }

// Position is a place in the history of one table: before a row of a transaction. Rows count from
// 0, first those that were written and then those that were removed, each in the order of keys.
type Position struct {
	Seqno ledger.Seqno `json:"seqno"`
	Row   uint64       `json:"row"`
}

// String returns the position for a person.
func (p Position) String() string {
	if p.Row == 0 {
		return fmt.Sprintf("seqno %d", p.Seqno)
	}
	return fmt.Sprintf("row %d of seqno %d", p.Row, p.Seqno)
}

// Request asks for one page.
type Request struct {
	Table string   `json:"table"`
	Start Position `json:"start"`
	// Previous is the seqno of the Signature of the page before, 0 for the first page.
	Previous ledger.Seqno `json:"previous,omitempty"`
	// AllowGaps asks for a Gap in place of a refusal, where the node cannot read the ledger now.
	AllowGaps bool `json:"allow_gaps,omitempty"`
}

// Scope says which rows a page has. All pages of one chain have the same.
type Scope struct {
	Grant string `json:"grant"`
	Table string `json:"table"`
	// The period includes From and excludes To.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Includes reports whether a time is in the period.
func (s *Scope) Includes(t time.Time) bool { return !t.Before(s.From) && t.Before(s.To) }

// Signature names a signature transaction.
type Signature struct {
	Seqno ledger.Seqno `json:"seqno"`
	// Root is the Merkle root of the ledger that it signs, in hex.
	Root string `json:"root"`
	// SignedAt is zero if the signature has no time.
	SignedAt time.Time `json:"signed_at,omitzero"`
}

// Gap is a run of transactions of which a page cannot say whether they have rows in the period.
type Gap struct {
	First  ledger.Seqno `json:"first"`
	Last   ledger.Seqno `json:"last"`
	Reason string       `json:"reason"`
}

// Reasons of gaps.
const (
	GapUnreadable = "unreadable" // no ledger file that the node reaches has the transactions
	GapLost       = "lost"       // the service was recovered without them
	GapUndated    = "undated"    // the signatures over them have no time
)

// Header is what a node vouches for: apart from Gap, the rows of Scope from Start to just before
// Next are exactly those under RowsRoot.
type Header struct {
	Version string `json:"version"`
	Scope
	Start Position `json:"start"`
	Next  Position `json:"next"`
	// Previous is the signature that the request named, as the node's ledger has it. Signature is
	// the one over the end of this page. They tie adjacent pages to one history.
	Previous  Signature `json:"previous,omitzero"`
	Signature Signature `json:"signature"`
	// Gap begins at Start. Signature is then the first with a time after it, if the page has one.
	Gap *Gap `json:"gap,omitempty"`
	// Steps has the contradictions of time in the page. It is nil if a node of 0.5.0 made the page,
	// which did not look for them.
	Steps []txtime.Step `json:"steps,omitzero"`
	// Committed is the end of the committed ledger when the page was read.
	Committed ledger.Seqno `json:"committed"`
	ReadAt    time.Time    `json:"read_at"`
	Rows      uint64       `json:"rows"`
	RowsRoot  string       `json:"rows_root"`
}

// IsLast reports whether the page reaches the end of the ledger as it was then.
func (h *Header) IsLast() bool { return h.Next.Seqno > h.Committed }

// Row is one change of one key.
type Row struct {
	// Salt keeps those who see the digest of the row from testing guesses.
	Salt     []byte       `json:"salt"`
	View     ledger.View  `json:"view"`
	Seqno    ledger.Seqno `json:"seqno"`
	SignedAt time.Time    `json:"signed_at"`
	Key      []byte       `json:"key,omitempty"`
	Value    []byte       `json:"value,omitempty"`
	Removed  bool         `json:"removed,omitempty"`
	// TooLarge: key and value are left out, since they exceed MaxRowBytes.
	TooLarge bool `json:"too_large,omitempty"`
}

// TxID returns the transaction that made the change.
func (r *Row) TxID() ledger.TxID { return ledger.TxID{View: r.View, Seqno: r.Seqno} }

// Page is a page that is being written.
type Page struct {
	Header
	lines []byte
	tree  merkle.Frontier
}

// AddRow salts a row and appends it.
func (p *Page) AddRow(row Row, random io.Reader) error {
	row.Salt = make([]byte, saltBytes)
	if _, err := io.ReadFull(random, row.Salt); err != nil {
		return err
	}
	line, err := json.Marshal(&row)
	if err != nil {
		return err
	}
	p.tree.Append(sha256.Sum256(line))
	p.lines = append(append(p.lines, line...), '\n')
	return nil
}

// Size returns the bytes of the rows so far.
func (p *Page) Size() int { return len(p.lines) }

// Encode completes the header. It returns the page, and the claims digest for its transaction.
func (p *Page) Encode() (body []byte, claims ledger.Digest, err error) {
	p.Version, p.Rows, p.RowsRoot = Version, p.tree.Size(), p.tree.Root().Hex()
	header, err := json.Marshal(&p.Header)
	if err != nil {
		return nil, claims, err
	}
	return append(append(header, '\n'), p.lines...), sha256.Sum256(header), nil
}
