package op

import (
	"fmt"
	"slices"
)

// buffer is memory of a run that one or several tensors lie in.
type buffer struct {
	words []uint64 // nil for strings, which are left to the collector
	bytes int64
	refs  int
}

// bufferPool has the memory of one run at a time. Only the run's own goroutine uses it.
type bufferPool struct {
	limit     int64
	live      int64     // bytes that tensors asked for
	allocated int64     // bytes of all buffers, live and free
	free      []*buffer // in the order of their release
}

// maxFree bounds the search for a buffer.
const maxFree = 64

// reserveBytes adds bytes to those in use. Only what was asked for counts, so whether a run fits
// its limit does not depend on the runs before it.
func (p *bufferPool) reserveBytes(bytes int64) error {
	if bytes > p.limit-p.live {
		return fmt.Errorf("the memory of this run is %w of %d bytes", ErrLimit, p.limit)
	}
	p.live += bytes
	return nil
}

// acquireBuffer returns a buffer with any content. It prefers the one released last, which is still
// cached.
func (p *bufferPool) acquireBuffer(bytes int64) (*buffer, error) {
	if err := p.reserveBytes(bytes); err != nil {
		return nil, err
	}
	words := int((bytes + 7) / 8)
	for i, b := range slices.Backward(p.free) {
		if len(b.words) >= words && len(b.words) <= words+words/8+8 {
			p.free = slices.Delete(p.free, i, i+1)
			b.bytes, b.refs = bytes, 1
			return b, nil
		}
	}
	p.allocated += 8 * int64(words)
	for p.allocated > p.limit && len(p.free) > 0 {
		p.dropOldest()
	}
	return &buffer{words: poisonedWords(words), bytes: bytes, refs: 1}, nil
}

// poisonedWords returns memory that is not zero. So an operator that leaves an element unwritten
// fails its first test, and does not pass on what an earlier run left there.
func poisonedWords(n int) []uint64 {
	words := make([]uint64, n)
	for i := range words {
		words[i] = 0x7171717171717171
	}
	return words
}

func (p *bufferPool) dropOldest() {
	p.allocated -= 8 * int64(len(p.free[0].words))
	p.free = slices.Delete(p.free, 0, 1)
}

// releaseBuffer takes a reference from b, which may be nil.
func (p *bufferPool) releaseBuffer(b *buffer) {
	if b == nil {
		return
	}
	if b.refs--; b.refs > 0 {
		return
	}
	p.live -= b.bytes
	if b.words == nil {
		return
	}
	if len(p.free) == maxFree {
		p.dropOldest()
	}
	p.free = append(p.free, b)
}
