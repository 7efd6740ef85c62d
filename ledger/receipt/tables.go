package receipt

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/merkle"
)

// The tables of a signature transaction. All have a row under eight zero bytes. A service with
// further identities has a row for each in COSESignaturesTable: see SignatureRows.
const (
	SignaturesTable     = "public:ccf.internal.signatures"
	TreeTable           = "public:ccf.internal.tree"
	COSESignaturesTable = "public:ccf.internal.cose_signatures"
)

// ErrNotSignature: the entry is not a signature transaction.
var ErrNotSignature = errors.New("not a signature transaction")

// NodeSignature is the row of SignaturesTable: a node's signature over the root of all entries
// before it.
type NodeSignature struct {
	Cert        string // PEM; absent in ledgers of CCF 1.x
	NodeID      string
	Root        ledger.Digest
	TxID        ledger.TxID // of this signature transaction
	Signature   []byte      // ASN.1
	CommitSeqno uint64      // 0 since CCF 3; see Unused
	CommitView  uint64      // 0 since CCF 3
	Nonce       string      // zeros since CCF 3
}

type wireSignature struct {
	Cert        string `json:"cert,omitempty"`
	CommitSeqno uint64 `json:"commit_seqno"`
	CommitView  uint64 `json:"commit_view"`
	Nonce       string `json:"hashed_nonce"`
	Node        string `json:"node"`
	Root        string `json:"root"`
	Seqno       uint64 `json:"seqno"`
	Sig         string `json:"sig"`
	View        uint64 `json:"view"`
}

// Unused reports whether the fields that CCF no longer uses are zero or absent.
func (s *NodeSignature) Unused() bool {
	return s.CommitSeqno == 0 && s.CommitView == 0 &&
		(s.Nonce == "" || s.Nonce == ledger.Digest{}.Hex())
}

// OfCCF2 reports whether these fields name an earlier transaction, as CCF 2 wrote them: the one
// that the node knew to be committed.
func (s *NodeSignature) OfCCF2() bool {
	return s.CommitSeqno > 0 && s.CommitSeqno < s.TxID.Seqno && s.CommitView > 0 &&
		s.CommitView <= s.TxID.View
}

// Marshal writes the row as CCF does.
func (s *NodeSignature) Marshal() []byte {
	nonce := s.Nonce
	if nonce == "" {
		nonce = ledger.Digest{}.Hex()
	}
	return marshalInOrder(wireSignature{
		Cert: s.Cert, CommitSeqno: s.CommitSeqno, CommitView: s.CommitView, Nonce: nonce,
		Node: s.NodeID, Root: s.Root.Hex(),
		Seqno: s.TxID.Seqno, Sig: base64.StdEncoding.EncodeToString(s.Signature), View: s.TxID.View,
	})
}

// ParseNodeSignature reads the row.
func ParseNodeSignature(b []byte) (*NodeSignature, error) {
	var w wireSignature
	if err := json.Unmarshal(b, &w); err != nil {
		return nil, fmt.Errorf("%w: %s is not the JSON of a signature",
			ErrNotSignature, SignaturesTable)
	}
	root, err := parseDigest(&w.Root, "root")
	if err != nil {
		return nil, err
	}
	sig, err := base64.StdEncoding.Strict().DecodeString(w.Sig)
	if err != nil {
		return nil, fmt.Errorf("%w: the signature is not base64", ErrNotSignature)
	}
	return &NodeSignature{
		Cert: w.Cert, NodeID: w.Node, Root: *root,
		TxID: ledger.TxID{View: w.View, Seqno: w.Seqno}, Signature: sig,
		CommitSeqno: w.CommitSeqno, CommitView: w.CommitView, Nonce: w.Nonce,
	}, nil
}

// Covering is the content of a signature transaction. It is enough to make receipts for the
// transactions in its tree.
type Covering struct {
	// Node has only Root and TxID if ServiceOnly is set.
	Node *NodeSignature
	// ServiceOnly: no node signed. Applications of CCF 7 may choose so.
	ServiceOnly bool

	COSE []byte // nil if the ledger has none
	Tree *merkle.Table
	// TreeRaw is the serialised tree as stored.
	TreeRaw []byte
}

// IsSignature reports whether a write set is that of a signature transaction: it has a node's
// signature, or the service's with a tree.
func IsSignature(ws ledger.WriteSet) bool {
	has := func(table string) bool { _, ok := ws.Single(table); return ok }
	return has(SignaturesTable) || has(COSESignaturesTable) && has(TreeTable)
}

// SignatureRows reports whether a signature transaction may make these changes to one of its
// tables: its one row, and in COSESignaturesTable also rows of further identities, each under its
// number of eight bytes.
func SignatureRows(m ledger.MapWrites) bool {
	if len(m.Removes) > 0 || len(m.Writes) == 0 || string(m.Writes[0].Key) != ledger.SingleKey {
		return false
	}
	return !slices.ContainsFunc(m.Writes[1:], func(w ledger.Write) bool {
		return m.Name != COSESignaturesTable || len(w.Key) != len(ledger.SingleKey)
	})
}

// SignedRoot returns the id and the root that a signature transaction states. It verifies nothing.
func SignedRoot(ws ledger.WriteSet) (id ledger.TxID, root ledger.Digest, err error) {
	c := &Covering{}
	if row, ok := ws.Single(SignaturesTable); ok {
		c.Node, err = ParseNodeSignature(row)
	} else {
		c, err = ParseCovering(ws)
	}
	if err != nil {
		return id, root, err
	}
	return c.Node.TxID, c.Node.Root, nil
}

// ParseCovering reads the tables of a signature transaction.
func ParseCovering(ws ledger.WriteSet) (*Covering, error) {
	tree, ok := ws.Single(TreeTable)
	if !ok || !IsSignature(ws) {
		return nil, ErrNotSignature
	}
	node, byNode := ws.Single(SignaturesTable)
	c := &Covering{TreeRaw: tree, ServiceOnly: !byNode}
	var err error
	if byNode {
		if c.Node, err = ParseNodeSignature(node); err != nil {
			return nil, err
		}
	}
	if c.Tree, err = merkle.ParseTable(tree); err != nil {
		return nil, fmt.Errorf("%s: %w", TreeTable, err)
	}
	if row, ok := ws.Single(COSESignaturesTable); ok {
		c.COSE, err = ParseCOSERow(row)
	}
	if err != nil || byNode {
		return c, err
	}
	own, err := cose.ParseRoot(c.COSE)
	if err != nil {
		return nil, err
	}
	c.Node = &NodeSignature{Root: c.Tree.Root(), TxID: own.TxID}
	return c, nil
}

// LastSignature returns the rows of the signature transaction at a seqno, from the state after it.
// A node's signature stays in the state after nodes have stopped signing, and is left out then.
func LastSignature(at ledger.Seqno, row func(table string) []byte) (ws ledger.WriteSet) {
	for _, table := range []string{COSESignaturesTable, SignaturesTable, TreeTable} {
		value := row(table)
		if value == nil {
			continue
		}
		if table == SignaturesTable {
			if n, err := ParseNodeSignature(value); err == nil && n.TxID.Seqno < at {
				continue
			}
		}
		ws = append(ws, ledger.MapWrites{
			Name: table, Writes: []ledger.Write{{Key: []byte(ledger.SingleKey), Value: value}},
		})
	}
	return ws
}

// ParseCOSERow reads the row of COSESignaturesTable, a JSON string with base64.
func ParseCOSERow(row []byte) ([]byte, error) {
	var text string
	if err := json.Unmarshal(row, &text); err != nil {
		return nil, fmt.Errorf("%w: %s is not a JSON string", ErrNotSignature, COSESignaturesTable)
	}
	b, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %s is not base64", ErrNotSignature, COSESignaturesTable)
	}
	return b, nil
}

// MarshalCOSERow writes the row of COSESignaturesTable.
func MarshalCOSERow(signature []byte) []byte {
	return marshalInOrder(base64.StdEncoding.EncodeToString(signature))
}

// leafWithoutClaims returns the leaf of an entry of type 3.
func leafWithoutClaims(wsd, evidence ledger.Digest) ledger.Digest {
	return sha256.Sum256(append(wsd[:], evidence[:]...))
}

// SignedAt returns the time in the service's signature in a transaction, without verifying it.
// Releases of CCF before 5 wrote no such signature.
func SignedAt(ws ledger.WriteSet) (time.Time, bool) {
	row, ok := ws.Single(COSESignaturesTable)
	if !ok {
		return time.Time{}, false
	}
	message, err := ParseCOSERow(row)
	if err != nil {
		return time.Time{}, false
	}
	sig, err := cose.ParseRoot(message)
	if err != nil {
		return time.Time{}, false
	}
	return time.Unix(int64(sig.IssuedAt), 0), true
}
