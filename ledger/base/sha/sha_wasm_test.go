package sha

import (
	"crypto/sha256"
	"math/rand"
	"testing"
)

// TestSumIsThatOfTheStandardLibrary tries every length of a few blocks at every alignment, and a
// long message.
func TestSumIsThatOfTheStandardLibrary(t *testing.T) {
	random := make([]byte, 3<<20)
	rand.New(rand.NewSource(1)).Read(random)
	messages := [][]byte{nil, random}
	for n := range 5 * sha256.BlockSize {
		for from := range 8 {
			messages = append(messages, random[n+from:][:n])
		}
	}
	for _, m := range messages {
		if got, want := Sum256(m), sha256.Sum256(m); got != want {
			t.Fatalf("%d bytes: %x, want %x", len(m), got, want)
		}
	}
}
