// Package receipt builds and checks receipts. A receipt proves that a transaction is in the ledger
// of a service, to anybody who has the certificate of the service or of its authority.
//
// There are two forms. A JSON receipt has a signature by the node that signed the covering Merkle
// root, and the certificate that ties the node to the service. A COSE receipt has a signature by
// the service itself.
//
// The package is pure and small enough to embed: it links neither consensus nor storage nor HTTP.
package receipt

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/ledger/cose"
	"concordat/ledger/cosign"
	"concordat/ledger/merkle"
)

// Limits of what is read.
const (
	// MaxReceipt bounds a receipt of either form.
	MaxReceipt = 1 << 20
	// MaxEndorsements bounds the certificates or identities in a receipt.
	MaxEndorsements = 64
)

// ErrMalformed: the bytes are not a receipt.
var ErrMalformed = errors.New("malformed receipt")

// Receipt is a JSON receipt. Exactly one of Leaf and Components is set.
type Receipt struct {
	Cert         string         // PEM of the signing node, endorsed by the service
	Leaf         *ledger.Digest // of a signature transaction, or one without evidence
	Components   *Components
	NodeID       string
	Proof        []merkle.Step
	Endorsements []string // PEM, each signed by the next, the last by the service
	Signature    []byte   // ASN.1 ECDSA over the root, which is not hashed again
	// Cosignatures are signatures of other nodes and keys over the same root, nil if there are
	// none. CCF's verifiers ignore them.
	Cosignatures *cosign.Signed
	// CAEndorsement is the certificate that the service's authority gave it, as PEM, "" if there is
	// none. CCF's verifiers ignore it.
	CAEndorsement string
	// Around is the envelope of the receipt, nil if there was none.
	Around *Envelope
}

// Components are the parts from which a leaf is hashed.
type Components struct {
	WriteSetDigest ledger.Digest
	CommitEvidence string
	Claims         *ledger.Digest // absent in entries of type 3
}

// MarshalJSON makes a receipt usable inside other JSON values.
func (r *Receipt) MarshalJSON() ([]byte, error) { return r.Marshal(), nil }

// Parse reads a JSON receipt, in the first or second version of the format, or as applications show
// it. It ignores unknown keys.
func Parse(b []byte) (*Receipt, error) {
	if len(b) > MaxReceipt {
		return nil, fmt.Errorf("%w: %d bytes are more than the limit of %d", ErrMalformed,
			len(b), MaxReceipt)
	}
	w, err := parseWire(b)
	if err != nil {
		return nil, explainParseError(b, err)
	}
	if w.Cert == "" || w.NodeID == "" || w.Signature == nil || w.Proof == nil {
		return nil, fmt.Errorf("%w: cert, node_id, proof and signature are all needed",
			ErrMalformed)
	}
	if (w.Leaf == nil) == (w.Components == nil) {
		return nil, fmt.Errorf("%w: exactly one of leaf and leaf_components is needed",
			ErrMalformed)
	}
	if len(w.Endorsements) > MaxEndorsements {
		return nil, fmt.Errorf("%w: %d service endorsements are more than the limit of %d",
			ErrMalformed, len(w.Endorsements), MaxEndorsements)
	}
	r := &Receipt{
		Cert: w.Cert, Cosignatures: w.Cosignatures, NodeID: w.NodeID,
		Endorsements: w.Endorsements, Around: w.envelope, CAEndorsement: w.Authority,
	}
	if r.Signature, err = base64.StdEncoding.Strict().DecodeString(*w.Signature); err != nil {
		return nil, fmt.Errorf("%w: signature is not base64", ErrMalformed)
	}
	if err := r.parseLeaf(w); err != nil {
		return nil, err
	}
	return r, r.parseProof(w.Proof)
}

// ParseEither reads the leaf and the path in a receipt of either form. Of a COSE receipt the result
// has nothing else.
func ParseEither(b []byte) (*Receipt, error) {
	if text, ok := JSON(b); ok {
		return Parse(text)
	}
	r, err := cose.ParseReceipt(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	p := &r.Proofs[0]
	return &Receipt{
		Components: &Components{p.WriteSetDigest, p.CommitEvidence, &p.Claims}, Proof: p.Path,
	}, nil
}

// explainParseError tells why a text is not a JSON receipt.
func explainParseError(b []byte, err error) error {
	if errors.Is(err, errNotReady) {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if _, cause := textfile.DecodeJSON(b); cause != nil {
		return fmt.Errorf("%w: not the JSON of a receipt: %w", ErrMalformed, cause)
	}
	return fmt.Errorf("%w: not the JSON of a receipt", ErrMalformed)
}

func (r *Receipt) parseLeaf(w *wireReceipt) (err error) {
	if w.Leaf != nil {
		r.Leaf, err = parseDigest(w.Leaf, "leaf")
		return err
	}
	c := w.Components
	if c.CommitEvidence == nil || len(*c.CommitEvidence) > cose.MaxEvidence {
		return fmt.Errorf("%w: leaf_components needs a commit_evidence of at most %d bytes",
			ErrMalformed, cose.MaxEvidence)
	}
	r.Components = &Components{CommitEvidence: *c.CommitEvidence}
	wsd, err := parseDigest(c.WriteSetDigest, "write_set_digest")
	if err != nil {
		return err
	}
	r.Components.WriteSetDigest = *wsd
	if c.Claims != nil {
		r.Components.Claims, err = parseDigest(c.Claims, "claims_digest")
	}
	return err
}

func (r *Receipt) parseProof(steps []wireStep) error {
	if len(steps) > cose.MaxPath {
		return fmt.Errorf("%w: a proof of %d steps is above the limit of %d", ErrMalformed,
			len(steps), cose.MaxPath)
	}
	r.Proof = make([]merkle.Step, len(steps))
	for i, s := range steps {
		side, left := s.Right, false
		if s.Left != nil {
			side, left = s.Left, true
		}
		if (s.Left == nil) == (s.Right == nil) {
			return fmt.Errorf("%w: step %d of the proof needs exactly one of left and right",
				ErrMalformed, i)
		}
		hash, err := parseDigest(side, "a step of the proof")
		if err != nil {
			return err
		}
		r.Proof[i] = merkle.Step{Left: left, Hash: *hash}
	}
	return nil
}

// Root returns the Merkle root to which the receipt leads.
func (r *Receipt) Root() ledger.Digest {
	if r.Leaf != nil {
		return merkle.Fold(*r.Leaf, r.Proof)
	}
	return merkle.Fold(r.Components.leafDigest(), r.Proof)
}

func (c *Components) leafDigest() ledger.Digest {
	evidence := ledger.CommitEvidenceDigest(c.CommitEvidence)
	if c.Claims == nil {
		return leafWithoutClaims(c.WriteSetDigest, evidence)
	}
	return ledger.LeafOf(c.WriteSetDigest, evidence, *c.Claims)
}

func parseDigest(s *string, what string) (*ledger.Digest, error) {
	var d ledger.Digest
	if s == nil || len(*s) != 2*len(d) {
		return nil, fmt.Errorf("%w: %s is not a SHA-256 digest in hexadecimal", ErrMalformed, what)
	}
	if _, err := hex.Decode(d[:], []byte(*s)); err != nil {
		return nil, fmt.Errorf("%w: %s is not a SHA-256 digest in hexadecimal", ErrMalformed, what)
	}
	return &d, nil
}

// marshalInOrder writes JSON as CCF does. Fields are declared in the order of their keys.
func marshalInOrder(v any) []byte {
	b, _ := jsondoc.MarshalInOrder(v) // only texts, numbers and lists of them get here
	return b
}
