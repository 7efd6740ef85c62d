package secret

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"concordat/ledger"
)

// checkStream compares a message in random pieces of up to maxPiece bytes with the standard
// library's.
func checkStream(t *testing.T, seed uint64, maxPiece int, additional, plain []byte) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)})
	rng := rand.New(random)
	key, err := Generate(random)
	if err != nil {
		t.Fatal(err)
	}
	var iv [ledger.IVSize]byte
	random.Read(iv[:])
	inPieces := func(b []byte, f func([]byte)) {
		for len(b) > 0 {
			n := min(len(b), rng.IntN(maxPiece+1))
			f(b[:n])
			b = b[n:]
		}
	}
	s, got := key.NewStream(iv), bytes.Clone(plain)
	inPieces(additional, s.HashAdditional)
	inPieces(got, func(piece []byte) {
		if err := s.Crypt(piece); err != nil {
			t.Fatal(err)
		}
	})
	inPieces(got, s.HashCiphertext)
	tag := s.Tag()
	if !bytes.Equal(append(got, tag[:]...), key.Seal(nil, iv[:], plain, additional)) {
		t.Fatalf("seed %d: differs with %d and %d bytes", seed, len(additional), len(plain))
	}
	if err := s.Verify(tag); err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	tag[rng.IntN(len(tag))] ^= 1 << rng.IntN(8)
	if err := s.Verify(tag); !errors.Is(err, ErrOpen) {
		t.Fatalf("seed %d: another tag: %v", seed, err)
	}
}

func TestAStreamHasTheBytesOfTheStandardLibrary(t *testing.T) {
	data := make([]byte, 3<<20)
	rand.NewChaCha8([32]byte{}).Read(data)
	for additional := range 35 {
		for plain := range 35 {
			checkStream(t, uint64(additional*35+plain), 40, data[:additional], data[50:][:plain])
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for seed := range uint64(100) {
		most := 1 << (seed%21 + 1)
		checkStream(t, seed, most/2, data[:rng.IntN(most)], data[999:][:rng.IntN(most)])
	}
}

func FuzzStream(f *testing.F) {
	f.Add(uint64(1), uint8(7), []byte("public"), bytes.Repeat([]byte("private"), 9))
	f.Add(uint64(2), uint8(255), make([]byte, 64), []byte{})
	f.Fuzz(func(t *testing.T, seed uint64, maxPiece uint8, additional, plain []byte) {
		checkStream(t, seed, int(maxPiece)+1, additional, plain)
	})
}

func TestAStreamEndsBeforeItsCounterRepeats(t *testing.T) {
	key, err := FromBytes(make([]byte, Size))
	if err != nil {
		t.Fatal(err)
	}
	s := key.NewStream([ledger.IVSize]byte{})
	s.crypted = (1<<32-2)*16 - 3
	piece := make([]byte, 4)
	if err := s.Crypt(piece); !errors.Is(err, ErrTooLong) || !bytes.Equal(piece, make([]byte, 4)) {
		t.Errorf("one byte too many: %x, %v", piece, err)
	}
	if err := s.Crypt(piece[:3]); err != nil {
		t.Errorf("the last bytes: %v", err)
	}
	if text := fmt.Sprintf("%v %+v", s, *s); text != redacted+" "+redacted {
		t.Errorf("it prints as %s", text)
	}
}
