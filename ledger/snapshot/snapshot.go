// Package snapshot reads, checks and writes snapshot files. A snapshot has the whole state of a
// service at one signature transaction, so that a node need not replay the ledger before it.
//
// A file is one sealed entry followed by a receipt, JSON or COSE. The entry's digest is the claims
// digest of a later transaction, the evidence, and the receipt is of that transaction. So the
// signature of the service covers the snapshot. Only the ledger entry shows that the transaction is
// evidence, and not a claim of a client.
//
// The package is pure: it works on bytes.
package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
)

// MaxViews bounds the view history that is read. Only the file's size bounds the number of maps,
// because an application may have one for each user.
const MaxViews = 1 << 20

// MaxFile bounds a snapshot file that is read: one entry and a receipt.
const MaxFile = min(ledger.MaxEntrySize+receipt.MaxReceipt, math.MaxInt-1)

var (
	// ErrMalformed: the bytes are not a snapshot.
	ErrMalformed = errors.New("malformed snapshot")
	// ErrInvalid: the receipt does not prove the snapshot.
	ErrInvalid = errors.New("the snapshot is not valid")
)

// Name is a parsed name of a snapshot file.
type Name struct {
	Seqno     ledger.Seqno // of the state, always a signature transaction
	Evidence  ledger.Seqno // of the evidence transaction
	Committed bool         // the file is complete and carries a receipt
}

const committedSuffix = ".committed"

// ParseName reads snapshot_<seqno>_<evidence>[.committed].
func ParseName(s string) (Name, bool) {
	base, committed := strings.CutSuffix(s, committedSuffix)
	rest, ok := strings.CutPrefix(base, "snapshot_")
	first, second, both := strings.Cut(rest, "_")
	n := Name{Committed: committed}
	n.Seqno, n.Evidence = parseSeqno(first), parseSeqno(second)
	return n, ok && both && n.Seqno > 0 && n.Evidence > n.Seqno
}

func parseSeqno(s string) ledger.Seqno {
	if s == "" || s[0] < '1' || s[0] > '9' {
		return 0
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// String is the file name.
func (n Name) String() string {
	s := fmt.Sprintf("snapshot_%d_%d", n.Seqno, n.Evidence)
	if n.Committed {
		s += committedSuffix
	}
	return s
}

// Map is the content of one map at the snapshot.
type Map struct {
	Name string
	// Version is the seqno of the last change. It is 0 for a map that only ever removed keys that
	// it did not have.
	Version ledger.Seqno
	Items   []Item // in the order of the file
}

// Item is one key. Version is the seqno of its last write.
type Item struct {
	Key, Value []byte
	Version    ledger.Seqno
}

// State is the content of a snapshot.
type State struct {
	Seqno ledger.Seqno
	// Leaf is the Merkle leaf of the transaction at Seqno itself. The tree stored in that
	// transaction does not have it yet.
	Leaf ledger.Digest
	// Views[i] is the first seqno of view i+1.
	Views []ledger.Seqno
	Maps  []Map // of one domain, ascending by name
}

// Snapshot is a parsed snapshot file. It aliases the bytes from which it was read.
type Snapshot struct {
	State                    // with the public maps
	Entry      []byte        // the sealed entry alone
	Proof      []byte        // the receipt, JSON or COSE; empty in a file still being written
	entry      *ledger.Entry // parsed frame
	digest     ledger.Digest // of the entry
	sealedTail []byte        // the sealed private maps, and the rest of the file after them
}

// Parse reads a snapshot file. Private maps stay sealed, see PrivateMaps.
func Parse(b []byte) (*Snapshot, error) {
	h, err := ledger.ParseHeader(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if h.Total() > uint64(len(b)) {
		return nil, fmt.Errorf("%w: it needs %d bytes and has %d", ErrMalformed, h.Total(), len(b))
	}
	e, err := ledger.ParseEntry(b[:h.Total():h.Total()])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if !e.IsSnapshot || e.View != 0 || h.Flags != 0 {
		return nil, fmt.Errorf("%w: not a snapshot entry", ErrMalformed)
	}
	s := &Snapshot{
		Entry: e.Raw, Proof: b[h.Total():], entry: e, digest: e.WriteSetDigest(),
		sealedTail: b[h.Total()-uint64(len(e.Sealed)):],
	}
	s.State, err = parsePublic(e.PublicRaw)
	return s, err
}

// Digest returns the digest that the evidence transaction claims.
func (s *Snapshot) Digest() ledger.Digest { return s.digest }

// PrivateMaps opens the private maps with the ledger secret valid at the snapshot.
// The tag it checks covers the public maps too.
func (s *Snapshot) PrivateMaps(key *secret.Secret) ([]Map, error) {
	plain, err := s.decryptPrivate(key)
	if err != nil {
		return nil, err
	}
	return parseMaps(plain)
}

// Open does the same as PrivateMaps, but in the memory of the sealed bytes, for states of
// gigabytes. The sealed bytes are gone afterwards, and only State and Digest of the snapshot are
// left.
func (s *Snapshot) Open(key *secret.Secret) (*PrivateMapReader, error) {
	plain, err := s.openInPlace(key)
	if err != nil {
		return nil, err
	}
	return newOpened(plain)
}

func (s *Snapshot) openInPlace(key *secret.Secret) ([]byte, error) {
	end := len(s.entry.Sealed) + ledger.TagSize
	if len(s.sealedTail) < end { // there is no receipt after it that the tag could replace
		return s.decryptPrivate(key)
	}
	sealed, e := s.sealedTail[:end], s.entry
	copy(sealed[end-ledger.TagSize:], e.Tag)
	*s = Snapshot{State: s.State, digest: s.digest}
	plain, err := key.OpenInPlace(sealed, e.IV, e.PublicRaw)
	if err != nil {
		return nil, fmt.Errorf("snapshot at %d: %w", s.Seqno, err)
	}
	return plain, nil
}

// VerifyTag checks only the tag, which shows that the writer of the snapshot had the secret.
func (s *Snapshot) VerifyTag(key *secret.Secret) error {
	_, err := s.decryptPrivate(key)
	return err
}

func (s *Snapshot) decryptPrivate(key *secret.Secret) ([]byte, error) {
	plain, err := key.OpenBytes(s.entry)
	if err != nil {
		return nil, fmt.Errorf("snapshot at %d: %w", s.Seqno, err)
	}
	return plain, nil
}

// Verify checks that the receipt in the file is of a transaction of the service that claims the
// snapshot. That is half of the proof, because applications let clients choose claims. The other
// half is VerifyEvidenceEntry, or VerifyWithSecret. name, unless zero, must be the name of the
// file.
func (s *Snapshot) Verify(serviceCertPEM []byte, name Name,
	o receipt.Options) (*receipt.Verdict, error) {
	if len(bytes.TrimSpace(s.Proof)) == 0 {
		return nil, fmt.Errorf("%w: it has no receipt", ErrInvalid)
	}
	r, err := receipt.ParseEither(s.Proof)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if r.Components == nil || r.Components.Claims == nil || *r.Components.Claims != s.digest {
		return nil, fmt.Errorf("%w: its receipt is not about a snapshot with digest %s",
			ErrInvalid, s.digest.Hex())
	}
	if serviceCertPEM, err = s.resolveService(serviceCertPEM); err != nil {
		return nil, err
	}
	v, err := receipt.Verify(s.Proof, serviceCertPEM, o)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if v.Claims != s.digest {
		return nil, fmt.Errorf("%w: its receipt is not about it", ErrInvalid)
	}
	if v.TxID.Seqno <= s.Seqno {
		return nil, fmt.Errorf("%w: its evidence %v is not after it", ErrInvalid, v.TxID)
	}
	if name != (Name{}) && (name.Seqno != s.Seqno || name.Evidence != v.TxID.Seqno) {
		return nil, fmt.Errorf("%w: its name says %d and %d, it is of %d and proven at %d",
			ErrInvalid, name.Seqno, name.Evidence, s.Seqno, v.TxID.Seqno)
	}
	return v, nil
}

// parsePublic reads the public domain: type, seqno, a zero, the leaf, the view
// history, the maps.
func parsePublic(b []byte) (State, error) {
	r := &domainReader{b: b, off: 1}
	s := State{Seqno: r.readUint64()}
	if r.readUint64() != 0 {
		r.fail("max conflict version is not zero")
	}
	if leaf := r.readSized(); len(leaf) == len(s.Leaf) {
		copy(s.Leaf[:], leaf)
	} else {
		r.fail("leaf is not a digest")
	}
	views := r.readSized()
	if len(views)%8 != 0 || len(views)/8 > MaxViews {
		r.fail("view history is not a list of seqnos")
	}
	if r.err != nil {
		return s, r.err
	}
	s.Views = make([]ledger.Seqno, len(views)/8)
	for i := range s.Views {
		s.Views[i] = binary.LittleEndian.Uint64(views[8*i:])
	}
	var err error
	s.Maps, err = parseMaps(b[r.off:])
	return s, err
}
