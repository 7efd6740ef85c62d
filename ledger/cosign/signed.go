package cosign

import (
	"crypto/ecdsa"
	"crypto/mldsa"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"sort"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// NodeSignature is a node's signature of a statement, by the key that its id names.
type NodeSignature struct {
	Key       []byte `json:"key"`       // SubjectPublicKeyInfo
	Signature []byte `json:"signature"` // r and s, as wide as the curve
}

// Signed is a statement with its signatures: a row of Table, and a member of receipts.
type Signed struct {
	Statement
	Signatures []NodeSignature // in byte order of node id
	MLDSA      []byte          // nil without one
}

// Sign signs a statement with a node's key. The caller must know that it is true.
func Sign(random io.Reader, key *keys.PrivateKey, s *Statement) (NodeSignature, error) {
	digest, err := statementDigest(s, key.Public())
	if err != nil {
		return NodeSignature{}, err
	}
	sig, err := key.SignRaw(random, digest)
	return NodeSignature{Key: key.SPKI(), Signature: sig}, err
}

func statementDigest(s *Statement, key *ecdsa.PublicKey) ([]byte, error) {
	message, err := s.Message()
	if err != nil {
		return nil, err
	}
	h := keys.Hash(key.Curve).New()
	h.Write(message)
	return h.Sum(nil), nil
}

// Node returns the id of the node that the signature claims to be by.
func (n *NodeSignature) Node() string { return keys.NodeID(n.Key) }

// Valid reports whether the signature is by the node, over a statement. verifiers may be nil;
// reusing it makes many checks of the same nodes fast.
func (n *NodeSignature) Valid(s *Statement, verifiers *keys.Verifiers) bool {
	key, err := keys.ParseSPKI(n.Key)
	if err != nil {
		return false
	}
	d, err := statementDigest(s, key)
	if err != nil {
		return false
	}
	if verifiers == nil {
		return keys.VerifyRaw(key, d, n.Signature)
	}
	return verifiers.Of(key).VerifyRaw(d, n.Signature)
}

// Add puts a node's signature into its place. It ignores a second one of a node.
func (s *Signed) Add(n NodeSignature) {
	id := n.Node()
	i := sort.Search(len(s.Signatures), func(i int) bool { return s.Signatures[i].Node() >= id })
	if i == len(s.Signatures) || s.Signatures[i].Node() != id {
		s.Signatures = slices.Insert(s.Signatures, i, n)
	}
}

// verifiedSigners returns the nodes in the given groups whose signatures are valid.
func (s *Signed) verifiedSigners(groups ...[]string) map[string]bool {
	valid := map[string]bool{}
	for i := range s.Signatures {
		id := s.Signatures[i].Node()
		if slices.ContainsFunc(groups, func(group []string) bool {
			return slices.Contains(group, id)
		}) && s.Signatures[i].Valid(&s.Statement, nil) {
			valid[id] = true
		}
	}
	return valid
}

// MajorityOf checks that a majority of each group signed.
func (s *Signed) MajorityOf(groups ...[]string) error {
	return checkMajorities(s.verifiedSigners(groups...), groups)
}

// Complete does the same as MajorityOf, for a caller that checked each signature before adding it.
func (s *Signed) Complete(groups ...[]string) error {
	signed := map[string]bool{}
	for i := range s.Signatures {
		signed[s.Signatures[i].Node()] = true
	}
	return checkMajorities(signed, groups)
}

func checkMajorities(signed map[string]bool, groups [][]string) error {
	for _, group := range groups {
		count := 0
		for _, id := range group {
			if signed[id] {
				count++
			}
		}
		if count < Majority(len(group)) {
			return fmt.Errorf("%w: %d of %d nodes signed, and a majority is %d", ErrRefused, count,
				len(group), Majority(len(group)))
		}
	}
	return nil
}

type wireSigned struct {
	MLDSA      []byte          `json:"mldsa,omitempty"`
	Nodes      []string        `json:"nodes"`
	Roots      []wireRoot      `json:"roots"`
	Signatures []NodeSignature `json:"signatures"`
}

type wireRoot struct {
	Root string `json:"root"`
	TxID string `json:"transaction_id"`
}

// MarshalJSON implements json.Marshaler. Keys are in byte order, as everywhere.
func (s *Signed) MarshalJSON() ([]byte, error) {
	w := wireSigned{
		MLDSA: s.MLDSA, Nodes: s.Nodes, Roots: make([]wireRoot, len(s.Roots)),
		Signatures: s.Signatures,
	}
	if w.Signatures == nil {
		w.Signatures = []NodeSignature{}
	}
	for i, r := range s.Roots {
		w.Roots[i] = wireRoot{Root: r.Root.Hex(), TxID: r.ID.String()}
	}
	return jsondoc.Marshal(w)
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *Signed) UnmarshalJSON(b []byte) error {
	parsed, err := Parse(b)
	if err == nil {
		*s = *parsed
	}
	return err
}

// MaxSize bounds the JSON of a signed statement.
const MaxSize = 256 << 10

// Parse reads the JSON of a signed statement. Its signatures are not verified.
func Parse(b []byte) (*Signed, error) {
	if len(b) > MaxSize {
		return nil, fmt.Errorf("%w: %d bytes are more than the limit of %d",
			ErrMalformed, len(b), MaxSize)
	}
	var w wireSigned
	if err := jsondoc.Unmarshal(b, &w); err != nil {
		return nil, fmt.Errorf("%w: not the JSON of a statement", ErrMalformed)
	}
	s := &Signed{Statement: Statement{Nodes: w.Nodes}}
	for _, r := range w.Roots {
		id, err := ledger.ParseTxID(r.TxID)
		root, bad := hex.DecodeString(r.Root)
		if err != nil || bad != nil || len(root) != len(ledger.Digest{}) {
			return nil, fmt.Errorf("%w: a root that is none", ErrMalformed)
		}
		s.Roots = append(s.Roots, Root{ID: id, Root: ledger.Digest(root)})
	}
	if err := s.validate(); err != nil {
		return nil, err
	}
	return s, s.setSignatures(&w)
}

func (s *Signed) setSignatures(w *wireSigned) error {
	if len(w.Signatures) > 2*MaxNodes {
		return fmt.Errorf("%w: %d signatures are more than the limit of %d", ErrMalformed,
			len(w.Signatures), 2*MaxNodes)
	}
	s.Signatures = w.Signatures
	for i := range s.Signatures {
		if i > 0 && s.Signatures[i].Node() <= s.Signatures[i-1].Node() {
			return fmt.Errorf("%w: its signatures are not in order of the nodes", ErrMalformed)
		}
	}
	if n := len(w.MLDSA); n != 0 && n != mldsa.MLDSA65SignatureSize {
		return fmt.Errorf("%w: its ML-DSA signature has %d bytes, not %d", ErrMalformed, n,
			mldsa.MLDSA65SignatureSize)
	}
	s.MLDSA = w.MLDSA
	return nil
}
