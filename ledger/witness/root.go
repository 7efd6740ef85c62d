// Package witness is what an organisation remembers of a ledger, and what follows from it.
//
// A Root is the service's signature over the ledger up to a point, signed once more by a member who
// saw it. A Checkpoint is what the organisation knows beyond that, and could not verify. A
// recovered service must continue both (Memory.Decide), or the member accepts a Loss. Two roots
// that are not on one history make a Proof, and Proof.Judge tells a fork from what honest services
// do. docs/spec/roots.md has the formats and the rules.
//
// The package is pure. It reads ledgers through merkle.Edges, and trusts nothing that they return.
package witness

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
)

const (
	rootFormat = "concordat/root/v1"
	// MaxFile bounds the text of a root or a proof.
	MaxFile = 256 << 10
	// maxRootSize bounds a root as Marshal writes it, so that any two fit into a proof.
	maxRootSize = 120 << 10
	// MaxLosses bounds the losses that a root has with it.
	MaxLosses = 16
)

// ErrInvalid: a text is no root, loss or proof, or its parts do not fit each other.
var ErrInvalid = errors.New("not valid")

// ErrMalformed is the ErrInvalid of a text that does not even have the form of one.
var ErrMalformed = fmt.Errorf("%w", ErrInvalid)

func invalidError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Root is a signature transaction that somebody saw. New and Parse check all of it, but not whose
// certificates it has: see Trust.
type Root struct {
	ID       ledger.TxID   // of the signature transaction
	Digest   ledger.Digest // the signed root, over everything before ID
	Service  string        // id of the key that signed
	SignedAt uint64        // seconds since the epoch
	Member   string        // id of the member who saw it, "" if none signed
	// Follower is the id of the certificate with which that member's follower signed, "" if the
	// member did.
	Follower string

	file    rootFile
	earlier *Root
}

// rootFile is a Root as JSON.
type rootFile struct {
	Format      string `json:"format"`
	ServiceCert string `json:"service_cert"`
	Signature   []byte `json:"signature"`
	// End is the edge of the signature transaction itself. Its siblings make the signed root.
	End *merkle.Branch `json:"end"`
	// First leads from entry 1 to the signed root, and tells which ledger this is.
	First  *merkle.Branch `json:"first,omitempty"`
	Commit *commitProof   `json:"commit,omitempty"`
	Member *Seal          `json:"member,omitempty"`
	Losses []*Loss        `json:"losses,omitempty"`
	// Unverified is missing if the organisation knows of nothing ahead of the root.
	Unverified *checkpointSection `json:"unverified,omitempty"`
	// Earlier is the newest root with a commit, if this one has none.
	Earlier *rootFile `json:"earlier,omitempty"`
}

// commitProof shows that the transaction before the signature was committed. A signature alone does
// not: a primary signs first. But nodes reveal commit evidence only after the commit.
type commitProof struct {
	WriteSet []byte         `json:"write_set_digest"`
	Evidence string         `json:"commit_evidence"`
	Claims   []byte         `json:"claims_digest"`
	Branch   *merkle.Branch `json:"branch"`
}

// ErrNotSigned: the service itself did not sign, as in CCF before version 6.
var ErrNotSigned = errors.New("the entry has no signature by the service")

// New returns the root of a signature transaction. serviceCert is the PEM certificate in force
// there. If edges lack the beginning of the ledger, the root does not say which ledger it is of.
func New(e *ledger.Entry, serviceCert string, edges merkle.Edges) (*Root, error) {
	c, err := receipt.ParseCovering(e.Public.Writes)
	if err != nil {
		return nil, err
	}
	if c.COSE == nil {
		return nil, ErrNotSigned
	}
	tree := c.Tree.Frontier()
	f := rootFile{
		Format: rootFormat, ServiceCert: serviceCert, Signature: c.COSE, End: tree.Edge(e.Leaf()),
	}
	if first, err := edges.Branch(1, e.Seqno); err == nil && first.Root() == tree.Root() {
		f.First = first
	}
	return f.verify()
}

// Parse reads a root, and checks every signature and branch in it.
func Parse(text []byte) (*Root, error) { return parseFile[Root](text) }

// parseFile reads the file of a type that checks itself.
func parseFile[T any](text []byte) (v *T, err error) {
	if len(text) > MaxFile {
		return nil, fmt.Errorf("%w: it has more than %d bytes", ErrMalformed, MaxFile)
	}
	switch err = json.Unmarshal(text, &v); {
	case errors.Is(err, ErrInvalid):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	case v == nil:
		return nil, fmt.Errorf("%w: it is empty", ErrMalformed)
	}
	return v, nil
}

func encodeFile(v any) []byte {
	text, _ := json.MarshalIndent(v, "", " ") // texts, numbers and bytes cannot fail
	return append(text, '\n')
}

// Marshal returns the content of a root's file.
func (r *Root) Marshal() []byte { return encodeFile(r) }

// MarshalJSON implements json.Marshaler.
func (r *Root) MarshalJSON() ([]byte, error) { return json.Marshal(&r.file) }

// UnmarshalJSON implements json.Unmarshaler, with all checks.
func (r *Root) UnmarshalJSON(text []byte) error {
	var f rootFile
	if err := json.Unmarshal(text, &f); err != nil {
		return err
	}
	if len(encodeFile(&f)) > maxRootSize {
		return invalidError("the root does not fit into a proof: it has more than %d bytes",
			maxRootSize)
	}
	checked, err := f.verify()
	if err == nil {
		*r = *checked
	}
	return err
}

// verify checks every signature and branch in the file, and returns the root.
func (f rootFile) verify() (*Root, error) {
	if f.Format != rootFormat || f.End == nil || len(f.Losses) > MaxLosses {
		return nil, fmt.Errorf("%w: it is no root of format %s", ErrMalformed, rootFormat)
	}
	r := &Root{Digest: f.End.Before().Root(), file: f}
	steps := []func() error{
		r.verifyServiceSignature, r.verifyBranches, r.verifyMemberSignature, r.verifyCheckpoints,
		r.verifyEarlier,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *Root) verifyServiceSignature() error {
	cert, key, err := parseCertAndKey(r.file.ServiceCert)
	if err != nil {
		return invalidError("the service's certificate: %v", err)
	}
	s, err := cose.ParseRoot(r.file.Signature)
	if err == nil {
		err = s.Verify(key, r.Digest)
	}
	if err != nil {
		return invalidError("the service's signature: %v", err)
	}
	r.ID, r.Service, r.SignedAt = s.TxID, keys.CertKeyID(cert), s.IssuedAt
	if end := r.file.End; end.Index != r.ID.Seqno || end.Size != end.Index+1 {
		return invalidError("its tree does not end with transaction %s", r.ID)
	}
	return nil
}

// coversBranch reports whether a branch leads from a leaf to the signed root.
func (r *Root) coversBranch(b *merkle.Branch, index uint64) bool {
	return b != nil && b.Index == index && b.Size == r.ID.Seqno && b.Root() == r.Digest
}

func (r *Root) verifyBranches() error {
	if first := r.file.First; first != nil && !r.coversBranch(first, 1) {
		return invalidError("its first entry is not under the signed root")
	}
	c := r.file.Commit
	if c == nil {
		return nil
	}
	const size = len(ledger.Digest{})
	if len(c.WriteSet) != size || len(c.Claims) != size || !r.coversBranch(c.Branch, r.ID.Seqno-1) {
		return invalidError("its committed transaction is not the last one under the signed root")
	}
	claims := ledger.Digest(c.Claims)
	parts := &receipt.Components{
		WriteSetDigest: ledger.Digest(c.WriteSet), CommitEvidence: c.Evidence, Claims: &claims,
	}
	if leafDigest(parts) != c.Branch.Leaf {
		return invalidError("its commit evidence is not that of the transaction")
	}
	return nil
}

func (r *Root) verifyMemberSignature() (err error) {
	for _, l := range r.file.Losses {
		if l == nil {
			return invalidError("a loss is empty")
		}
	}
	if r.file.Member != nil {
		r.Member, r.Follower, err = r.file.Member.verifyObservation(cose.TypeRoot,
			r.Statement().Marshal())
	}
	return err
}

func (r *Root) verifyEarlier() (err error) {
	switch f := r.file.Earlier; {
	case f == nil:
		return nil
	case f.Commit == nil || f.Earlier != nil || r.Committed():
		return invalidError("it has an earlier root that it does not need")
	}
	r.earlier, err = r.file.Earlier.verify()
	return err
}

// committedRoot returns the root itself, or else an earlier one with proof of its commit.
func (r *Root) committedRoot() *Root { return cmp.Or(r.earlier, r) }

// After returns the root as the successor of one on the same ledger. If it has no proof of its
// commit, it keeps the newest root that has. A signature that follows another one never has.
func (r *Root) After(old *Root) *Root {
	if r.Committed() || !old.committedRoot().Committed() {
		return r
	}
	with := *r
	// The root itself has the losses and checkpoints.
	with.earlier = old.committedRoot().WithLosses(nil).WithCheckpoints(nil)
	with.file.Earlier = &with.earlier.file
	return &with
}

// WithReceipt returns the root with the commit evidence in the JSON receipt of the transaction
// before it.
func (r *Root) WithReceipt(text []byte) (*Root, error) {
	got, err := receipt.Parse(text)
	if err != nil {
		return nil, err
	}
	c := got.Components
	if c == nil || c.Claims == nil {
		return nil, invalidError("the receipt has no commit evidence")
	}
	edge, err := merkle.EdgeFromPath(r.ID.Seqno-1, leafDigest(c), got.Proof)
	if err != nil {
		return nil, err
	}
	f := r.file
	f.Earlier, f.Commit = nil, &commitProof{
		c.WriteSetDigest[:], c.CommitEvidence, c.Claims[:], edge,
	}
	return f.verify()
}

func leafDigest(c *receipt.Components) ledger.Digest {
	return (&receipt.Receipt{Components: c}).Root()
}

// WithSeal returns the root with a member's signature over its Statement.
func (r *Root) WithSeal(s *Seal) (*Root, error) {
	f := r.file
	f.Member = s
	return f.verify()
}

// WithLosses returns the root with the last of these losses, in place of those that it had.
func (r *Root) WithLosses(losses []*Loss) *Root {
	with := *r
	with.file.Losses = losses[max(len(losses)-MaxLosses, 0):]
	return &with
}

// Committed reports whether the root has proof that everything under it was committed.
func (r *Root) Committed() bool { return r.file.Commit != nil }

// Seal returns the member's signature, nil if there is none.
func (r *Root) Seal() *Seal { return r.file.Member }

// Losses returns the losses that came with the root. Each has its own signature.
func (r *Root) Losses() []*Loss { return r.file.Losses }

// Ledger returns the leaf of entry 1, which all services of one ledger share. It is zero if the
// root does not say.
func (r *Root) Ledger() ledger.Digest {
	if r.file.First == nil {
		return ledger.Digest{}
	}
	return r.file.First.Leaf
}

// On reports whether a ledger has this root.
func (r *Root) On(edges merkle.Edges) (bool, error) {
	e, err := edges.At(r.ID.Seqno - 1)
	return err == nil && e.Root() == r.Digest, err
}
