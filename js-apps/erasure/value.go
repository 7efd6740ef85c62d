package erasure

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"slices"

	"concordat/ledger/keyring"
)

// A sealed value has its format, the number of its subjects, a reference to the key of each, a
// nonce, the ciphertext and its tag.
const (
	valueFormat = 1
	refsAt      = 2
	refSize     = len(SubjectID{}) + 8
	nonceSize   = 16
	tagSize     = 16

	// MaxTouched is the most subjects for which one value can be sealed.
	MaxTouched = 255
	// Overhead is how many bytes Session.Seal adds to a value.
	Overhead = refsAt + refSize + nonceSize + tagSize
)

// keyRef names the key that a subject has until its next erasure.
type keyRef struct {
	subject SubjectID
	leaf    keyring.Leaf
}

type subjectKey struct {
	keyRef
	seed keyring.Secret
	salt [saltSize]byte
}

// touchedSubjects is a set that stops growing once it has more than MaxTouched.
type touchedSubjects struct {
	refs  []keyRef
	first [1]keyRef // spares most runs an allocation
}

func (t *touchedSubjects) add(ref keyRef) {
	if t.refs == nil {
		t.refs = t.first[:0]
	}
	if len(t.refs) <= MaxTouched && !slices.Contains(t.refs, ref) {
		t.refs = append(t.refs, ref)
	}
}

func headerSize(subjects int) int { return refsAt + subjects*refSize + nonceSize }

// zeroIV serves all values, since each has a key of its own.
var zeroIV = make([]byte, 12)

func valueCipher(keys []subjectKey, header []byte) cipher.AEAD {
	input := append(make([]byte, 0, 128), header...)
	for i := range keys {
		input = append(append(input, keys[i].seed[:]...), keys[i].salt[:]...)
	}
	key := sha256.Sum256(input)
	block, _ := aes.NewCipher(key[:]) // the size is right
	aead, _ := cipher.NewGCM(block)   // and so is that of AES's blocks
	return aead
}

func sealValue(random io.Reader, keys []subjectKey, value []byte) ([]byte, error) {
	header := make([]byte, 0, headerSize(len(keys))+len(value)+tagSize)
	header = append(header, valueFormat, byte(len(keys)))
	for i := range keys {
		header = binary.BigEndian.AppendUint64(append(header, keys[i].subject[:]...), keys[i].leaf)
	}
	header = header[:len(header)+nonceSize]
	if _, err := io.ReadFull(random, header[len(header)-nonceSize:]); err != nil {
		return nil, err
	}
	return valueCipher(keys, header).Seal(header, zeroIV, value, nil), nil
}

// parseRefs appends the references in a sealed value.
func parseRefs(refs []keyRef, sealed []byte) ([]keyRef, error) {
	if len(sealed) < Overhead || sealed[0] != valueFormat || sealed[1] == 0 ||
		len(sealed) < headerSize(int(sealed[1]))+tagSize {
		return nil, ErrNotSealed
	}
	for i := range int(sealed[1]) {
		ref := sealed[refsAt+i*refSize:]
		refs = append(refs, keyRef{SubjectID(ref), binary.BigEndian.Uint64(ref[len(SubjectID{}):])})
	}
	return refs, nil
}

// openValue takes a value that parseRefs has accepted, and the keys for its references.
func openValue(keys []subjectKey, sealed []byte) ([]byte, error) {
	header, body := sealed[:headerSize(len(keys))], sealed[headerSize(len(keys)):]
	value, err := valueCipher(keys, header).Open([]byte{}, zeroIV, body, nil)
	if err != nil {
		return nil, ErrNotSealed
	}
	return value, nil
}
