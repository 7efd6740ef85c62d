package cose

import (
	"crypto/ecdsa"
	"fmt"
	"unicode/utf8"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
)

// Proof shows that one transaction is under a root. It has the three parts of the leaf and the path
// from there. (CDDL: ccf-inclusion-proof.)
type Proof struct {
	WriteSetDigest ledger.Digest
	CommitEvidence string
	Claims         ledger.Digest
	Path           []merkle.Step
}

// Labels of a proof.
const (
	proofLeaf = 1
	proofPath = 2
)

// Marshal writes the proof as CCF does.
func (p *Proof) Marshal() []byte {
	b := make([]byte, 0, 96+len(p.CommitEvidence)+36*len(p.Path))
	b = AppendHead(b, MajorMap, 2)
	b = AppendHead(AppendInt(b, proofLeaf), MajorArray, 3)
	b = AppendBytes(b, p.WriteSetDigest[:])
	b = AppendText(b, p.CommitEvidence)
	b = AppendBytes(b, p.Claims[:])
	b = AppendHead(AppendInt(b, proofPath), MajorArray, uint64(len(p.Path)))
	for i := range p.Path {
		b = AppendHead(b, MajorArray, 2)
		if p.Path[i].Left {
			b = append(b, simpleTrue)
		} else {
			b = append(b, simpleFalse)
		}
		b = AppendBytes(b, p.Path[i].Hash[:])
	}
	return b
}

// ParseProof reads a proof. Its two parts may be in either order.
func ParseProof(b []byte) (*Proof, error) {
	c := NewCBORReader(b)
	p := &Proof{}
	c.ExpectHead(MajorMap, 2)
	first := c.ExpectMajor(MajorUint)
	c.readProofPart(p, first)
	second := c.ExpectMajor(MajorUint)
	c.readProofPart(p, second)
	if !c.finishedCleanly() || first == second {
		return nil, fmt.Errorf("%w: not an inclusion proof of a CCF ledger", ErrMalformed)
	}
	return p, nil
}

func (c *CBORReader) readProofPart(p *Proof, label uint64) {
	switch label {
	case proofLeaf:
		c.ExpectHead(MajorArray, 3)
		c.readFixedBytes(p.WriteSetDigest[:])
		p.CommitEvidence = c.ReadTextString()
		c.readFixedBytes(p.Claims[:])
		if n := len(p.CommitEvidence); n == 0 || n > MaxEvidence ||
			!utf8.ValidString(p.CommitEvidence) {
			c.failed = true
		}
	case proofPath:
		n := c.ExpectMajor(MajorArray)
		if c.failed || n == 0 || n > MaxPath {
			c.failed = true
			return
		}
		p.Path = make([]merkle.Step, n)
		for i := range p.Path {
			c.readProofStep(&p.Path[i])
		}
	default:
		c.failed = true
	}
}

func (c *CBORReader) readProofStep(s *merkle.Step) {
	c.ExpectHead(MajorArray, 2)
	switch b := c.readN(1); {
	case c.failed:
	case b[0] == simpleTrue:
		s.Left = true
	case b[0] != simpleFalse:
		c.failed = true
	}
	c.readFixedBytes(s.Hash[:])
}

// Root returns the root that the proof leads to.
func (p *Proof) Root() ledger.Digest {
	leaf := ledger.LeafOf(p.WriteSetDigest, ledger.CommitEvidenceDigest(p.CommitEvidence), p.Claims)
	return merkle.Fold(leaf, p.Path)
}

// Receipt is a ledger signature that carries inclusion proofs in its
// unprotected header.
type Receipt struct {
	RootSignature
	Proofs []Proof
}

// BuildReceipt puts a proof into the signature that covers it. The signed bytes stay as they were.
func BuildReceipt(signature []byte, proof []byte) ([]byte, error) {
	s, err := splitSign1(signature)
	if err != nil {
		return nil, err
	}
	if !s.Detached {
		return nil, fmt.Errorf("%w: a ledger signature has a detached payload", ErrMalformed)
	}
	u := AppendHead(nil, MajorMap, 1)
	u = AppendHead(AppendInt(u, labelVDP), MajorMap, 1)
	u = AppendHead(AppendInt(u, labelInclusion), MajorArray, 1)
	s.Unprotected = AppendBytes(u, proof)
	return s.Marshal(), nil
}

// ParseReceipt reads a COSE receipt with at least one inclusion proof.
func ParseReceipt(b []byte) (*Receipt, error) {
	root, err := ParseRoot(b)
	if err != nil {
		return nil, err
	}
	r := &Receipt{RootSignature: *root}
	unprotected, err := parseHeader(root.Message.Unprotected)
	if err != nil {
		return nil, err
	}
	proofs, ok := unprotected.Map(labelVDP)
	if !ok {
		return nil, fmt.Errorf("%w: a receipt without proofs (label 396)", ErrMalformed)
	}
	c := NewCBORReader(proofs.Raw(labelInclusion))
	n := c.ExpectMajor(MajorArray)
	if c.failed || n == 0 || n > MaxProofs {
		return nil, fmt.Errorf("%w: a receipt without inclusion proofs", ErrMalformed)
	}
	for range n {
		p, err := ParseProof(c.ReadByteString())
		if err != nil {
			return nil, err
		}
		r.Proofs = append(r.Proofs, *p)
	}
	if !c.finishedCleanly() {
		return nil, fmt.Errorf("%w: inclusion proofs", ErrMalformed)
	}
	return r, nil
}

// Verify checks every proof against the signature of the service.
func (r *Receipt) Verify(service *ecdsa.PublicKey) error {
	return r.VerifyBy(keys.NewVerifier(service))
}

// VerifyBy does the same as Verify, for a key that checks many signatures.
func (r *Receipt) VerifyBy(service *keys.Verifier) error {
	for i := range r.Proofs {
		if err := r.RootSignature.VerifyBy(service, r.Proofs[i].Root()); err != nil {
			return err
		}
	}
	return nil
}
