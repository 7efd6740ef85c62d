// Package cosign adds two signatures to those of CCF: a majority of the nodes signs the Merkle
// roots, and so does a key that no quantum computer breaks.
//
// Every node holds the service's key. Somebody who gets it out of one node can endorse nodes and
// sign roots, so a receipt alone relies on all nodes to keep it. A Statement says which roots were
// committed and which nodes were trusted then. Each node signs it with its own key, for roots that
// it has checked and knows to be committed. To deceive a verifier that knows the nodes, a majority
// of them must lie.
//
// Anchors hold what such a verifier knows.
//
// The package is pure.
package cosign

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/ledger"
)

// The tables. They are written in ordinary transactions after the signature that they are about,
// because a signature transaction must look like CCF's.
const (
	// Table has one row: the newest statement with its signatures.
	Table = "public:ccf.internal.concordat.cosignatures"
	// HandoverTable has the first statement that names another group of nodes than the one before,
	// and that earlier one. The key of each is its first seqno, big endian.
	HandoverTable = "public:ccf.internal.concordat.cosigners"
	// KeyTable has one row: the service's ML-DSA key, PEM in a JSON string.
	KeyTable = "public:ccf.internal.concordat.mldsa_key"
)

// Limits of a statement.
const (
	MaxRoots = 128
	MaxNodes = 256
)

// Errors of this package.
var (
	ErrMalformed = errors.New("malformed co-signatures")
	// ErrRefused is wrapped by errors about signatures that do not prove what was asked.
	ErrRefused = errors.New("the co-signatures do not prove it")
)

// Root is the root that a signature transaction signed.
type Root struct {
	ID   ledger.TxID // of the signature transaction
	Root ledger.Digest
}

// Statement says that roots were committed, in ascending order, and which nodes were trusted at
// each of them, in byte order.
type Statement struct {
	Roots []Root
	Nodes []string
}

// signatureLabel separates these signatures from all others by a node's key.
const signatureLabel = "concordat/cosignature/v1\x00"

// Message returns the bytes to sign. It returns an error for a statement that is not valid.
func (s *Statement) Message() ([]byte, error) {
	if err := s.validate(); err != nil {
		return nil, err
	}
	b := binary.BigEndian.AppendUint32([]byte(signatureLabel), uint32(len(s.Roots)))
	for _, r := range s.Roots {
		b = binary.BigEndian.AppendUint64(b, r.ID.View)
		b = binary.BigEndian.AppendUint64(b, r.ID.Seqno)
		b = append(b, r.Root[:]...)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(s.Nodes)))
	for _, id := range s.Nodes {
		raw, _ := hex.DecodeString(id) // validate has checked it
		b = append(b, raw...)
	}
	return b, nil
}

func (s *Statement) validate() error {
	if len(s.Roots) == 0 || len(s.Roots) > MaxRoots || len(s.Nodes) == 0 ||
		len(s.Nodes) > MaxNodes {
		return fmt.Errorf("%w: %d roots and %d nodes, want 1 to %d and 1 to %d", ErrMalformed,
			len(s.Roots), len(s.Nodes), MaxRoots, MaxNodes)
	}
	for i, r := range s.Roots {
		if r.ID.IsZero() || i > 0 && r.ID.Seqno <= s.Roots[i-1].ID.Seqno {
			return fmt.Errorf("%w: its roots are not in order", ErrMalformed)
		}
	}
	for i, id := range s.Nodes {
		if !isNodeID(id) || i > 0 && id <= s.Nodes[i-1] {
			return fmt.Errorf("%w: its nodes are not ids in order", ErrMalformed)
		}
	}
	return nil
}

func isNodeID(id string) bool {
	b, err := hex.DecodeString(id)
	return err == nil && len(b) == len(ledger.Digest{}) && id == strings.ToLower(id)
}

// First returns the oldest signature transaction that the statement is about.
func (s *Statement) First() ledger.TxID { return s.Roots[0].ID }

// Last returns the newest signature transaction that the statement is about.
func (s *Statement) Last() ledger.TxID { return s.Roots[len(s.Roots)-1].ID }

// Has reports whether the statement is about a root.
func (s *Statement) Has(root ledger.Digest) bool { return !s.At(root).IsZero() }

// At returns the signature transaction that signed a root, zero if the statement is not about it.
func (s *Statement) At(root ledger.Digest) ledger.TxID {
	if i := slices.IndexFunc(s.Roots, func(r Root) bool { return r.Root == root }); i >= 0 {
		return s.Roots[i].ID
	}
	return ledger.TxID{}
}

// Majority returns how many of n nodes are a majority.
func Majority(n int) int { return n/2 + 1 }
