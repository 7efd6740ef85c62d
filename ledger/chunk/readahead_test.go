package chunk

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
)

// countingFile is a file that counts reads, and fails from some byte on.
type countingFile struct {
	File
	content []byte
	bad     int64
	reads   int
}

var errBlock = errors.New("input/output error")

func (f *countingFile) ReadAt(b []byte, at int64) (int, error) {
	f.reads++
	n, err := bytes.NewReader(f.content).ReadAt(b, at)
	if end := at + int64(n); end > f.bad {
		return int(max(0, f.bad-at)), errBlock
	}
	return n, err
}

// Reads through a window give the bytes and errors of the file.
func TestReadAheadMatchesPlainReads(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 1))
		f := &countingFile{content: make([]byte, 1+rng.IntN(4*windowBytes)), bad: 1 << 40}
		for i := range f.content {
			f.content[i] = byte(rng.Uint32())
		}
		if seed%2 == 1 {
			f.bad = rng.Int64N(int64(len(f.content)))
		}
		a := &readAheadFile{File: f}
		for range 500 {
			size := 1 + rng.IntN(600)
			if rng.IntN(20) == 0 {
				size = 1 + rng.IntN(2*windowBytes)
			}
			at, got, want := rng.Int64N(int64(len(f.content))+100),
				make([]byte, size), make([]byte, size)
			n, err := a.ReadAt(got, at)
			m, wantErr := f.ReadAt(want, at)
			if errors.Is(wantErr, io.EOF) && m == size {
				wantErr = nil
			}
			if n != m || !bytes.Equal(got[:n], want[:m]) || !errors.Is(err, wantErr) {
				t.Fatalf("seed %d: %d bytes at %d: %d, %v; the file says %d, %v", seed, size, at,
					n, err, m, wantErr)
			}
		}
	}
}

// A walk reads forward in two places at once, and needs few reads of the file.
func TestAWalkReadsAhead(t *testing.T) {
	f := &countingFile{content: make([]byte, 8*windowBytes), bad: 1 << 40}
	a := &readAheadFile{File: f}
	b := make([]byte, 500)
	for i := range int64(4 * windowBytes / 500) {
		_, _ = a.ReadAt(b[:8], 7*windowBytes+4*i)
		_, _ = a.ReadAt(b, 500*i)
	}
	if f.reads > 8 {
		t.Errorf("%d reads of the file", f.reads)
	}
}
