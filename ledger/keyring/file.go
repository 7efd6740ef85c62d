package keyring

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
)

const (
	// MaxFileSize is the size of the largest file, in bytes.
	MaxFileSize = 192 << 20

	// Magic begins each file.
	Magic = "concordat-keyring/1\n"

	maxNameSize   = 128
	subtreeSize   = 8 + 1 + len(Secret{})
	minSignedSize = ed25519.PublicKeySize + aes.BlockSize + sha256.Size
)

// The labels of the keys that follow from the file key.
const (
	labelSigning = 's'
	labelIV      = 'i'
	labelCipher  = 'e'
)

// Errors about a file.
var (
	ErrDamaged = errors.New("the file of the keyring is damaged")
	ErrForeign = errors.New("the file belongs to another keyring")
)

// File is the content of a keyring's file.
type File struct {
	Name Name
	// Service is ServiceDigest of the service that wrote the file.
	Service [sha256.Size]byte
	Ring    *Ring
	// EraEnds is the history of the ring. Files of 0.5.0 have none.
	EraEnds []EraEnd
}

// EraEnd is the first leaf of a stripe that was unused when a recovery ended an era. The ring lacks
// the leaves from there on, although it has not erased the subjects that a longer ledger has there.
type EraEnd struct {
	Era  uint64
	Next Leaf
}

// eraEndMark begins the seed of a row that is an EraEnd. Such a row stands for a leaf that no
// subject ever gets, so nodes of 0.5.0 read it and puncture it.
const eraEndMark = "the end of era: "

func (e EraEnd) asSubtree(index int) subtree {
	seed := binary.BigEndian.AppendUint64([]byte(eraEndMark), e.Era)
	return subtree{first: Leaf(index), seed: Secret(binary.BigEndian.AppendUint64(seed, e.Next))}
}

// cutEraEnds takes them from the beginning of a parsed ring.
func (r *Ring) cutEraEnds() (ends []EraEnd) {
	for ; len(r.subtrees) > 0; r.subtrees = r.subtrees[1:] {
		row, ok := bytes.CutPrefix(r.subtrees[0].seed[:], []byte(eraEndMark))
		if !ok {
			break
		}
		ends = append(ends, EraEnd{binary.BigEndian.Uint64(row), binary.BigEndian.Uint64(row[8:])})
	}
	return ends
}

func (t subtree) appendRow(file []byte) []byte {
	return append(append(binary.BigEndian.AppendUint64(file, t.first), t.height), t.seed[:]...)
}

// ServiceDigest returns what stands in a file for the id of a service's key.
func ServiceDigest(keyID string) [sha256.Size]byte { return sha256.Sum256([]byte(keyID)) }

func signingKeys(fileKey Secret) (ed25519.PublicKey, ed25519.PrivateKey) {
	seed := fileKey.derive(labelSigning)
	private := ed25519.NewKeyFromSeed(seed[:])
	return private.Public().(ed25519.PublicKey), private
}

// IDOf returns the id of the keyring whose files have this key.
func IDOf(fileKey Secret) string {
	public, _ := signingKeys(fileKey)
	return publicKeyID(public)
}

func publicKeyID(public []byte) string {
	digest := sha256.Sum256(public)
	return hex.EncodeToString(digest[:16])
}

// Seal encrypts and signs the file. The IV follows from the content, so all nodes write the same
// bytes.
func (f *File) Seal(fileKey Secret) []byte {
	public, private := signingKeys(fileKey)
	file := append([]byte(Magic+f.Name.String()+"\n"), public...)
	rows := len(f.EraEnds) + f.Ring.Len()
	file = slices.Grow(file, minSignedSize+rows*subtreeSize+ed25519.SignatureSize)
	ivAt, bodyAt := len(file), len(file)+aes.BlockSize
	file = append(append(file, make([]byte, aes.BlockSize)...), f.Service[:]...)
	for i, end := range f.EraEnds {
		file = end.asSubtree(i).appendRow(file)
	}
	for _, t := range f.Ring.subtrees {
		file = t.appendRow(file)
	}
	ivKey := fileKey.derive(labelIV)
	mac := hmac.New(sha256.New, ivKey[:])
	mac.Write(file)
	copy(file[ivAt:bodyAt], mac.Sum(nil))
	crypt(fileKey, file[ivAt:bodyAt], file[bodyAt:])
	digest := sha256.Sum256(file)
	return append(file, ed25519.Sign(private, digest[:])...)
}

// crypt encrypts or decrypts in place. It works in pieces, since the garbage collector would make
// all goroutines wait for one long call of assembly code.
func crypt(fileKey Secret, iv, body []byte) {
	key := fileKey.derive(labelCipher)
	block, _ := aes.NewCipher(key[:]) // the size is right
	stream := cipher.NewCTR(block, iv)
	for piece := range slices.Chunk(body, 64<<10) {
		stream.XORKeyStream(piece, piece)
	}
}

// Verify returns the name that a file must have. It needs no secret: it shows that the file is
// whole, and that a holder of the key behind the name's ID wrote it. The caller compares that ID
// with the ledger's.
func Verify(file []byte) (Name, error) {
	name, _, err := verify(file)
	return name, err
}

// TempSuffix follows the name of a file while that is written.
const TempSuffix = ".tmp"

// LegacyTempName is the name under which nodes of 0.5.0 write each file.
const LegacyTempName = "keyring.tmp"

// HeaderSize is how many bytes NameInHeader needs.
const HeaderSize = len(Magic) + maxNameSize + 1

// NameInHeader returns the name with which a file begins. It is not verified.
func NameInHeader(header []byte) (Name, bool) {
	line, _, _ := bytes.Cut(bytes.TrimPrefix(header, []byte(Magic)), []byte("\n"))
	return ParseName(string(line))
}

// verify also returns the IV and the ciphertext.
func verify(file []byte) (Name, []byte, error) {
	rest, hasMagic := bytes.CutPrefix(file, []byte(Magic))
	line, rest, _ := bytes.Cut(rest, []byte("\n"))
	if !hasMagic || len(line) > maxNameSize || len(file) > MaxFileSize ||
		len(rest) < minSignedSize+ed25519.SignatureSize {
		return Name{}, nil, ErrDamaged
	}
	name, ok := ParseName(string(line))
	public, signatureAt := rest[:ed25519.PublicKeySize], len(file)-ed25519.SignatureSize
	digest := sha256.Sum256(file[:signatureAt])
	if !ok || publicKeyID(public) != name.ID ||
		!ed25519.Verify(public, digest[:], file[signatureAt:]) {
		return Name{}, nil, ErrDamaged
	}
	return name, rest[len(public) : len(rest)-ed25519.SignatureSize], nil
}

// Open verifies and decrypts a file.
func Open(file []byte, fileKey Secret) (*File, error) {
	name, sealed, err := verify(file)
	if err != nil {
		return nil, err
	}
	if name.ID != IDOf(fileKey) {
		return nil, ErrForeign
	}
	body := bytes.Clone(sealed[aes.BlockSize:])
	defer clear(body)
	crypt(fileKey, sealed[:aes.BlockSize], body)
	ring, err := parseRing(body[sha256.Size:])
	if err != nil {
		return nil, err
	}
	ends := ring.cutEraEnds()
	return &File{Name: name, Service: [sha256.Size]byte(body), Ring: ring, EraEnds: ends}, nil
}

func parseRing(rows []byte) (*Ring, error) {
	if len(rows)%subtreeSize != 0 {
		return nil, ErrDamaged
	}
	ring, next := &Ring{make([]subtree, 0, len(rows)/subtreeSize)}, Leaf(0)
	for row := range slices.Chunk(rows, subtreeSize) {
		t := subtree{binary.BigEndian.Uint64(row), row[8], Secret(row[9:])}
		if t.height > treeHeight || t.first < next || t.first >= Leaves ||
			t.first%(1<<t.height) != 0 {
			return nil, ErrDamaged
		}
		ring.subtrees, next = append(ring.subtrees, t), t.end()
	}
	return ring, nil
}
