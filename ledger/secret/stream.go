package secret

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"concordat/ledger"
)

// MaxMessage is the most that AES-GCM encrypts under one IV. After it the counter of 32 bits would
// repeat.
const MaxMessage = 1<<36 - 2*aes.BlockSize

// ErrTooLong is returned for a message above MaxMessage.
var ErrTooLong = errors.New("AES-GCM cannot encrypt more than 64 GiB under one IV")

// Stream is one AES-GCM message in pieces of any size, with the bytes of Secret.Seal. Cipher and
// tag are separate, so that a reader can verify a whole message before it decrypts any of it.
//
// The standard library has no such mode, but does nearly all the work. The cipher is its CTR. Its
// tag of a piece, given as additional data, yields the GHASH of that piece, and powers of the hash
// key join the pieces (NIST SP 800-38D, section 6.4). These tags share an IV, so two of them give
// the hash key away: they never leave this type.
type Stream struct {
	aead      cipher.AEAD
	iv        [ledger.IVSize]byte
	keyStream cipher.Stream
	crypted   uint64 // bytes of keyStream that are used

	hashKey element
	mask    element // the tag of an empty message
	sum     element // GHASH of the whole blocks so far
	// partial is the beginning of the next block.
	partial                []byte
	additional, ciphertext uint64 // bytes that were hashed
}

// NewStream begins a message. As with Seal, an IV must never encrypt two different plaintexts.
func (s *Secret) NewStream(iv [ledger.IVSize]byte) *Stream {
	block, err := aes.NewCipher(s.key[:])
	if err != nil {
		panic("secret: " + err.Error()) // the key has the right length
	}
	var hashKey, counter [aes.BlockSize]byte
	block.Encrypt(hashKey[:], hashKey[:])
	copy(counter[:], iv[:])
	counter[aes.BlockSize-1] = 2 // block 1 is the mask
	return &Stream{
		aead: s.aead, iv: iv, keyStream: cipher.NewCTR(block, counter[:]),
		hashKey: loadElement(hashKey[:]), mask: loadElement(s.aead.Seal(nil, iv[:], nil, nil)),
	}
}

// Format keeps key material out of every log.
func (Stream) Format(f fmt.State, _ rune) { io.WriteString(f, redacted) }

// Crypt encrypts or decrypts the next piece in place. It authenticates nothing.
func (s *Stream) Crypt(piece []byte) error {
	if uint64(len(piece)) > MaxMessage-s.crypted {
		return ErrTooLong
	}
	s.crypted += uint64(len(piece))
	s.keyStream.XORKeyStream(piece, piece)
	return nil
}

// HashAdditional adds a piece of the additional data to the tag. All of it must come before the
// ciphertext.
func (s *Stream) HashAdditional(piece []byte) {
	if s.ciphertext > 0 {
		panic("secret: additional data after ciphertext")
	}
	s.additional += uint64(len(piece))
	s.hashPiece(piece)
}

// HashCiphertext adds a piece of the ciphertext to the tag.
func (s *Stream) HashCiphertext(piece []byte) {
	if s.ciphertext == 0 && len(piece) > 0 {
		s.endBlock()
	}
	s.ciphertext += uint64(len(piece))
	s.hashPiece(piece)
}

// Tag ends the message. Only the tag of a whole message may leave the process.
func (s *Stream) Tag() (tag [ledger.TagSize]byte) {
	s.endBlock()
	lengths := element{s.additional * 8, s.ciphertext * 8}
	t := s.sum.add(lengths).mul(s.hashKey).add(s.mask)
	binary.BigEndian.PutUint64(tag[:], t.high)
	binary.BigEndian.PutUint64(tag[8:], t.low)
	return tag
}

// Verify ends the message, and returns ErrOpen unless it has this tag.
func (s *Stream) Verify(tag [ledger.TagSize]byte) error {
	if want := s.Tag(); subtle.ConstantTimeCompare(want[:], tag[:]) != 1 ||
		s.ciphertext > MaxMessage {
		return ErrOpen
	}
	return nil
}

func (s *Stream) hashPiece(piece []byte) {
	if len(s.partial) > 0 {
		n := min(len(piece), aes.BlockSize-len(s.partial))
		s.partial, piece = append(s.partial, piece[:n]...), piece[n:]
		if len(s.partial) < aes.BlockSize {
			return
		}
		s.endBlock()
	}
	whole := len(piece) - len(piece)%aes.BlockSize
	s.hashBlocks(piece[:whole])
	s.partial = append(s.partial, piece[whole:]...)
}

// endBlock hashes the partial block, filled with zeros.
func (s *Stream) endBlock() {
	if len(s.partial) > 0 {
		var block [aes.BlockSize]byte
		copy(block[:], s.partial)
		s.sum, s.partial = s.sum.add(loadElement(block[:])).mul(s.hashKey), s.partial[:0]
	}
}

// hashBlocks sets sum to sum·Hⁿ + GHASH(blocks). The library's tag is mask + (GHASH(blocks) +
// lengths)·H, with one factor H too many. So it gets all blocks but the last, which takes the
// place of the lengths.
func (s *Stream) hashBlocks(blocks []byte) {
	if len(blocks) == 0 {
		return
	}
	for n, power := len(blocks)/aes.BlockSize, s.hashKey; n > 0; n, power = n>>1, power.mul(power) {
		if n&1 == 1 {
			s.sum = s.sum.mul(power)
		}
	}
	last := len(blocks) - aes.BlockSize
	tag := loadElement(s.aead.Seal(nil, s.iv[:], nil, blocks[:last]))
	lengths := element{high: uint64(last) * 8}
	s.sum = s.sum.add(tag).add(s.mask).add(lengths.add(loadElement(blocks[last:])).mul(s.hashKey))
}

// element is a value of GF(2¹²⁸), in GCM's order of bits.
type element struct{ high, low uint64 }

func loadElement(b []byte) element {
	return element{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

func (x element) add(y element) element { return element{x.high ^ y.high, x.low ^ y.low} }

// mul is algorithm 1 of SP 800-38D. No branch and no index depends on an operand.
func (x element) mul(y element) (z element) {
	const reduction = 0xe1 << 56
	for range 128 {
		bit, carry := -(x.high >> 63), -(y.low & 1)
		z = z.add(element{y.high & bit, y.low & bit})
		x = element{x.high<<1 | x.low>>63, x.low << 1}
		y = element{y.high>>1 ^ reduction&carry, y.low>>1 | y.high<<63}
	}
	return z
}
