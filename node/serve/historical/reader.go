package historical

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/padding"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/node/storage/archive"
)

// maxSegment bounds the search for the signature transaction over a transaction, in entries. No
// segment of this service is longer, and CCF signs every 5,000 by default.
const maxSegment = 20_000

// Source returns entries from memory, or from files that anybody may have changed. All its results
// are checked here.
type Source interface {
	ReadEntry(seqno ledger.Seqno) ([]byte, error)
}

// RunSource is a Source that also returns several entries at once, back to back: from first on, up
// to last, about maxBytes together but at least one.
type RunSource interface {
	ReadRun(first, last ledger.Seqno, maxBytes int) (raw []byte, to ledger.Seqno, err error)
}

// CopySource is a Source that knows further places that may have an entry. Each function fetches it
// from one of them, and returns nil if that fails.
type CopySource interface {
	Copies(seqno ledger.Seqno) []func() []byte
}

// Secrets finds the ledger secret that sealed an entry.
type Secrets interface {
	At(seqno ledger.Seqno) (*secret.Secret, bool)
}

// Reader reads committed transactions and verifies all that it reads.
//
// A view and a seqno identify one plaintext for ever, and only holders of the ledger secret can
// make the tag of an entry. So an entry is the committed one if it opens, is at its seqno, and has
// the view that consensus knows for that seqno. The view matters: an entry that an election rolled
// back may still lie on some disk, with an authentic tag and even with an authentic signature over
// it.
type Reader struct {
	Source Source
	// Secrets finds ledger secrets. If more can be added, as to a secret.Chain, the reader adds
	// older ones that it finds on the ledger.
	Secrets Secrets
	// ViewAt returns the view of a committed seqno.
	ViewAt func(ledger.Seqno) (ledger.View, bool)
	// NewestSecretRow returns the seqno of the newest row with an older secret, 0 if there is none.
	// It is only called for a secret whose predecessor's row is not known.
	NewestSecretRow func() ledger.Seqno
	// Archive is the one that Source reads from, nil if there is none. With one, Lacks must report
	// whether an old entry is in none of the node's files.
	Archive *archive.Archive
	Lacks   func(ledger.Seqno) bool
	// OnFailure, if set, learns of entries whose file may be damaged. It must not block.
	OnFailure func(ledger.Seqno)
}

// Transaction is one committed transaction with the signature transaction over it, both
// authenticated.
type Transaction struct {
	ID           ledger.TxID
	Entry        *ledger.Entry
	Writes       ledger.WriteSet // public and private, in order of map name
	Nonce        [32]byte        // of the commit evidence
	Cover        *receipt.Covering
	IsSig        bool // it is itself a signature transaction, and Cover is its own
	chargedBytes int  // bytes held
	// identities lead to the service that signed, if that is not the present one.
	identities Identities
}

// Identities lead from the present service to those before it.
type Identities interface {
	// Certificates returns those that a JSON receipt needs beside that of the node.
	Certificates(id ledger.TxID, node string) ([]string, error)
	// Endorsements returns those that a COSE receipt needs, newest first.
	Endorsements(id ledger.TxID) ([][]byte, error)
	// Recovering reports whether a transaction is of an earlier service while the present one is
	// not open yet.
	Recovering(id ledger.TxID) bool
	// Certified returns the authority's certificate for the present service, nil if there is none.
	Certified() *x509.Certificate
	// CertifiedPEM returns that certificate as PEM, "" if there is none.
	CertifiedPEM() string
}

// Evidence returns the commit evidence, which shows that the transaction committed.
func (t *Transaction) Evidence() string { return ledger.CommitEvidence(t.ID, t.Nonce) }

// Receipt returns the transaction's JSON receipt. If an earlier service signed it, it has a
// certificate for that service by the present one.
func (t *Transaction) Receipt() (*receipt.Receipt, error) {
	certs, err := t.Certificates()
	if err != nil {
		return nil, err
	}
	r, err := receipt.Build(t.Entry, t.Evidence(), t.Cover, certs)
	if err == nil {
		r.CAEndorsement = t.CAEndorsement()
	}
	return r, err
}

// CAEndorsement returns the authority's certificate for the present service as PEM, or "".
func (t *Transaction) CAEndorsement() string {
	if t.identities == nil {
		return ""
	}
	return t.identities.CertifiedPEM()
}

func (t *Transaction) certified() *x509.Certificate {
	if t.identities == nil {
		return nil
	}
	return t.identities.Certified()
}

// Certificates returns the service endorsements of the JSON receipt, none if the present service
// signed, or if no node did.
func (t *Transaction) Certificates() ([]string, error) {
	if t.identities == nil || t.Cover.ServiceOnly {
		return nil, nil
	}
	return t.identities.Certificates(t.ID, t.Cover.Node.Cert)
}

// Endorsements returns those that the COSE receipt needs if an earlier service signed: one
// COSE_Sign1 for each recovery since, newest first.
func (t *Transaction) Endorsements() ([][]byte, error) {
	if t.identities == nil {
		return nil, nil
	}
	return t.identities.Endorsements(t.ID)
}

// COSEReceipt returns the transaction's COSE receipt; a signature transaction has none.
func (t *Transaction) COSEReceipt() ([]byte, error) {
	b, err := receipt.BuildCOSE(t.Entry, t.Evidence(), t.Cover)
	if service := t.certified(); err == nil && service != nil {
		return cose.AddSignerChain(b, append(t.earlierSigner(), service))
	}
	return b, err
}

// earlierSigner returns the present service's certificate for the earlier one that signed. Without
// it a COSE receipt is still good for those who know that key, so a failure gives none.
func (t *Transaction) earlierSigner() []*x509.Certificate {
	endorsements, err := t.Certificates()
	if err != nil || len(endorsements) != 1 {
		return nil
	}
	cert, err := keys.ParseCertPEM([]byte(endorsements[0]))
	if err != nil {
		return nil
	}
	return []*x509.Certificate{cert}
}

// ErrDamaged means that the bytes of an entry are not those that the service wrote.
var ErrDamaged = errors.New("the stored ledger is damaged")

// Open reads one entry and authenticates it, without the signature over it.
func (r *Reader) Open(seqno ledger.Seqno) (*Transaction, error) {
	raw, err := r.Source.ReadEntry(seqno)
	if err != nil {
		return nil, r.blameArchive(seqno, fmt.Errorf("reading entry %d: %w", seqno, err))
	}
	t, err := r.openEntry(raw, seqno)
	return t, r.blameArchive(seqno, err)
}

// OpenRun reads some of the entries first..last in one go, at least one.
func (r *Reader) OpenRun(first, last ledger.Seqno, maxBytes int) ([]*Transaction, error) {
	run, err := r.readRun(first, last, maxBytes)
	if err != nil {
		return nil, r.blameArchive(first, err)
	}
	run.raw = bytes.Clone(run.raw) // a cached entry must not keep its source's whole buffer alive
	list := make([]*Transaction, run.last-first+1)
	for i := range list {
		seqno := first + ledger.Seqno(i)
		raw, err := run.cut(seqno)
		if err == nil {
			list[i], err = run.reader.openEntry(raw, seqno)
		}
		if err != nil {
			return nil, r.blameArchive(first, err)
		}
	}
	return list, nil
}

// Public returns the public part of a committed entry.
func (r *Reader) Public(seqno ledger.Seqno) (ledger.WriteSet, error) {
	t, err := r.Open(seqno)
	if err != nil {
		return nil, err
	}
	return t.Entry.Public.Writes, nil
}

// parseCommitted parses one entry and checks its seqno and view.
func (r *Reader) parseCommitted(raw []byte, seqno ledger.Seqno) (*ledger.Entry, error) {
	e, err := ledger.ParseEntry(raw)
	if err != nil {
		return nil, fmt.Errorf("entry %d: %w: %w", seqno, ErrDamaged, err)
	}
	if e.Seqno != seqno {
		return nil, fmt.Errorf("entry %d says it is %d: %w", seqno, e.Seqno, ErrDamaged)
	}
	if view, ok := r.ViewAt(seqno); !ok || view != e.View {
		return nil, fmt.Errorf("entry %s is not the committed one, which is of view %d: %w",
			e.ID(), view, ErrDamaged)
	}
	return e, nil
}

// openWrites is openCopy. In place of a damaged entry it takes another copy, if there is a good
// one.
func (r *Reader) openWrites(raw []byte, seqno ledger.Seqno) (*ledger.Entry, *secret.Secret,
	ledger.WriteSet, error) {
	e, s, writes, err := r.openCopy(raw, seqno)
	if !errors.Is(err, ErrDamaged) {
		return e, s, writes, err
	}
	r.reportFailure(seqno)
	source, ok := r.Source.(CopySource)
	if !ok {
		return nil, nil, nil, err
	}
	for _, fetch := range source.Copies(seqno) {
		if e, s, writes, err := r.openCopy(fetch(), seqno); err == nil {
			return e, s, writes, nil
		}
	}
	return nil, nil, nil, err
}

// openCopy authenticates one entry by its GCM tag and decodes both domains.
func (r *Reader) openCopy(raw []byte, seqno ledger.Seqno) (e *ledger.Entry, s *secret.Secret,
	writes ledger.WriteSet, err error) {
	if e, err = r.parseCommitted(raw, seqno); err != nil {
		return nil, nil, nil, err
	}
	if s, err = r.secretAt(seqno); err != nil {
		return nil, nil, nil, err
	}
	private, err := s.Open(e)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("entry %d: %w: %w", seqno, ErrDamaged, err)
	}
	return e, s, mergeWriteSets(e.Public.Writes, private), nil
}

// openEntry does the same as openWrites, and adds what a receipt needs of the entry.
func (r *Reader) openEntry(raw []byte, seqno ledger.Seqno) (*Transaction, error) {
	e, s, writes, err := r.openWrites(raw, seqno)
	if err != nil {
		return nil, err
	}
	return &Transaction{
		ID: e.ID(), Entry: e, Writes: padding.Strip(writes),
		Nonce:        s.CommitNonce(e.ID()),
		chargedBytes: 2 * len(e.Raw),
		IsSig:        receipt.IsSignature(e.Public.Writes),
	}, nil
}

// mergeWriteSets returns two write sets of distinct maps as one, in order of map name.
func mergeWriteSets(a, b ledger.WriteSet) ledger.WriteSet {
	switch {
	case len(a) == 0:
		return b
	case len(b) == 0:
		return a
	}
	out := make(ledger.WriteSet, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if a[0].Name < b[0].Name {
			out, a = append(out, a[0]), a[1:]
		} else {
			out, b = append(out, b[0]), b[1:]
		}
	}
	return append(append(out, a...), b...)
}

// verifyLeaf verifies that the transaction is a leaf of the tree that the signature covers.
func (t *Transaction) verifyLeaf() error {
	if t.IsSig {
		return nil
	}
	leaf, ok := t.Cover.Tree.Leaf(t.ID.Seqno)
	if !ok || leaf != t.Entry.Leaf() {
		return fmt.Errorf("entry %s is not what signature %s covers: %w", t.ID,
			t.Cover.Node.TxID, ErrDamaged)
	}
	return nil
}
