// Package snapshot reads, checks and writes snapshot files. A snapshot has the whole state of a
// service at one signature transaction, so that a node need not replay the ledger before it.
//
// A file is one sealed entry followed by a receipt, JSON or COSE. The entry's digest is the claims
// digest of a later transaction, the evidence, and the receipt is of that transaction. So the
// signature of the service covers the snapshot. Only the ledger entry shows that the transaction is
// evidence, and not a claim of a client.
//
// No step holds a whole snapshot in memory: a Builder writes one in pieces, and a Snapshot reads
// its file again for each use. The package is pure: the caller supplies the files.
package snapshot

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
)

// MaxViews bounds the view history that is read. Only the file's size bounds the number of maps,
// because an application may have one for each user.
const MaxViews = 1 << 20

// MaxEntry bounds the entry of a snapshot. Its private domain is one message of AES-GCM, and the
// frame alone is longer than what secret.MaxMessage lacks of 64 GiB.
const MaxEntry = 64 << 30

// MaxFile bounds a snapshot file: one entry and a receipt.
const MaxFile = MaxEntry + receipt.MaxReceipt

var (
	// ErrMalformed: the bytes are not a snapshot.
	ErrMalformed = errors.New("malformed snapshot")
	// ErrInvalid: the receipt does not prove the snapshot.
	ErrInvalid = errors.New("the snapshot is not valid")
	// ErrChanged: the file no longer has the bytes that were read first.
	ErrChanged = errors.New("the file changed while it was in use")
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

// Snapshot is a snapshot file that was read once. The methods for its maps and its tag read the
// file again, so that must stay open for them. They see the bytes of Digest, or return ErrChanged.
type Snapshot struct {
	State         // with the public maps that were asked for
	Public Counts // of all public maps
	Entry  []byte // the sealed entry alone; only Parse sets it
	Proof  []byte // the receipt, JSON or COSE; empty in a file still being written

	frame           frame
	digest          ledger.Digest // of the entry
	public, private *domain
	sealedBy        *atomic.Pointer[secret.Secret] // set once the tag is verified
}

// Read reads a snapshot file from front to back, and validates its public maps. It retains only the
// named ones, which must be small. Private maps stay sealed, see Open.
func Read(file File, maps ...string) (*Snapshot, error) {
	return read(file, maxRetained, func(name string) bool {
		return name == receipt.AuthorityTable || slices.Contains(maps, name)
	})
}

// Parse is Read for a file in memory, and retains all public maps.
func Parse(b []byte) (*Snapshot, error) {
	s, err := read(Bytes(b), math.MaxInt64, allMaps)
	if err == nil {
		s.Entry = slices.Clip(b[:s.frame.entrySize()])
	}
	return s, err
}

func read(file File, limit int64, wanted func(name string) bool) (*Snapshot, error) {
	s := &Snapshot{sealedBy: new(atomic.Pointer[secret.Secret])}
	if err := s.readFrameAndProof(file); err != nil {
		return nil, err
	}
	h := sha256.New().(hash.Cloner)
	h.Write(s.frame.encode())
	s.public = &domain{file: file, start: frameSize, size: s.frame.publicSize, before: h}
	p := s.public.newPass()
	p.first = true
	c := newMapCursor(p.size, p.nextPiece)
	s.State = c.readHead(s.frame.seqno)
	var err error
	if s.Maps, err = c.readMaps(wanted, limit); err != nil {
		return nil, err
	}
	s.Public = c.counts
	s.private = &domain{
		file: file, start: p.start + p.size, size: s.frame.privateSize, before: p.hash,
	}
	p = s.private.newPass()
	p.first = true
	if err := p.forEachPiece(func([]byte) {}); err != nil {
		return nil, err
	}
	p.hash.Sum(s.digest[:0])
	return s, nil
}

// CheckSize fails for a file that ends before its receipt. It reads only a few kilobytes.
func CheckSize(file File) error {
	s := new(Snapshot)
	err := s.readFrameAndProof(file)
	if err == nil && len(s.Proof) == 0 {
		err = fmt.Errorf("%w: it has no receipt", ErrMalformed)
	}
	return err
}

func (s *Snapshot) readFrameAndProof(file File) error {
	size, err := file.Size()
	if err != nil {
		return err
	}
	b := make([]byte, min(size, frameSize))
	if err := readFull(file, b, 0); err != nil {
		return err
	}
	if s.frame, err = parseFrame(b, size); err != nil {
		return err
	}
	rest := size - s.frame.entrySize()
	if rest > receipt.MaxReceipt {
		return fmt.Errorf("%w: the %d bytes after its entry are no receipt", ErrMalformed, rest)
	}
	s.Proof = make([]byte, rest)
	return readFull(file, s.Proof, s.frame.entrySize())
}

// Digest returns the digest that the evidence transaction claims.
func (s *Snapshot) Digest() ledger.Digest { return s.digest }

// PublicMaps returns a reader of the wanted public maps.
func (s *Snapshot) PublicMaps(wanted func(name string) bool) *MapReader {
	c := newMapCursor(s.public.size, s.public.newPass().nextPiece)
	c.readHead(s.frame.seqno)
	return &MapReader{cursor: c, wanted: wanted}
}

// VerifyTag checks the tag, which covers both domains, and shows that the writer of the snapshot
// had the secret. It decrypts nothing.
func (s *Snapshot) VerifyTag(key *secret.Secret) error {
	if key.Equal(s.sealedBy.Load()) {
		return nil
	}
	stream := key.NewStream(s.frame.iv())
	err := s.public.newPass().forEachPiece(stream.HashAdditional)
	if err == nil {
		err = s.private.newPass().forEachPiece(stream.HashCiphertext)
	}
	if err == nil {
		err = stream.Verify(s.frame.tag)
	}
	if err != nil {
		return fmt.Errorf("snapshot at %d: %w", s.Seqno, err)
	}
	s.sealedBy.Store(key)
	return nil
}

// privateCursor is the only way to the plaintext, and verifies the tag first.
func (s *Snapshot) privateCursor(key *secret.Secret) (*mapCursor, error) {
	if err := s.VerifyTag(key); err != nil {
		return nil, err
	}
	p, stream := s.private.newPass(), key.NewStream(s.frame.iv())
	return newMapCursor(p.size, func() ([]byte, error) {
		piece, err := p.nextPiece()
		if err != nil {
			return nil, err
		}
		return piece, stream.Crypt(piece)
	}), nil
}

// CountPrivate verifies the tag with the ledger secret valid at the snapshot, and then validates
// and counts the private maps.
func (s *Snapshot) CountPrivate(key *secret.Secret) (Counts, error) {
	c, err := s.privateCursor(key)
	if err != nil {
		return Counts{}, err
	}
	_, err = c.readMaps(noMaps, 0)
	return c.counts, err
}

// Open returns a reader of the private maps, once CountPrivate has passed.
func (s *Snapshot) Open(key *secret.Secret) (*MapReader, error) {
	if _, err := s.CountPrivate(key); err != nil {
		return nil, err
	}
	c, err := s.privateCursor(key)
	return &MapReader{cursor: c, wanted: allMaps}, err
}

// PrivateMaps is Open for maps that fit in memory.
func (s *Snapshot) PrivateMaps(key *secret.Secret) ([]Map, error) {
	c, err := s.privateCursor(key)
	if err != nil {
		return nil, err
	}
	return c.readMaps(allMaps, math.MaxInt64)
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
	v, err := s.verifyReceipt(serviceCertPEM, o)
	if err != nil {
		return nil, err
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
