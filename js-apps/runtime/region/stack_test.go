//go:build linux && amd64

package region

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"modernc.org/libc"

	"concordat/tests/fixture"
)

// enter does what the rewritten engine does at the start of a function.
func (s *Region) enter(n uintptr) uintptr {
	bp := s.Top
	if bp-s.Base >= s.Room {
		bp = s.Seek(0)
	}
	s.Top = bp + n
	return bp
}

// Random calls and returns: each frame and alloca is inside a segment, and keeps its content.
func TestFramesKeepTheirContent(t *testing.T) {
	s, random := newRegion(t, Wide), rand.New(rand.NewPCG(1, 2))
	fill := func(p, n uintptr, mark byte) []byte {
		seg := s.segments[s.current]
		if p < seg.At || p+n >= seg.At+seg.room+MaxFrame || p%16 != 0 {
			t.Fatalf("%d bytes at %x in the segment %x", n, p, seg)
		}
		memory := s.Bytes(p, int(n))
		copy(memory, bytes.Repeat([]byte{mark}, int(n)))
		return memory
	}
	var call func(depth byte)
	call = func(depth byte) {
		size := []uintptr{16, 1280, MaxFrame}[random.IntN(3)]
		sizes := []uintptr{0, 24, 9000, segmentBytes - MaxFrame, 70000}
		more := sizes[random.IntN(1+random.IntN(5))]
		bp := s.enter(size)
		frame := fill(bp, size, depth)
		extra := fill(s.Alloca(uint64(more)), more, ^depth)
		for depth < 30 && random.IntN(2) == 0 {
			call(depth + 1)
		}
		if bytes.Count(frame, []byte{depth}) != len(frame) ||
			bytes.Count(extra, []byte{^depth}) != len(extra) {
			t.Fatalf("a frame at depth %d was overwritten", depth)
		}
		s.Top = bp
	}
	for range 300 {
		call(1)
	}
	if len(s.segments) < 5 || len(s.segments) > 60 {
		t.Errorf("%d segments", len(s.segments))
	}
}

func TestMemoryFollowsUse(t *testing.T) {
	s := newRegion(t, Wide)
	fixture.Equal(t, s.stackBytes, 0)
	s.enter(1280)
	fixture.Equal(t, s.stackBytes, segmentBytes)
	fixture.Equal(t, s.HasLargeStack(), false)
	s.Alloca(maxCachedBytes)
	fixture.Equal(t, s.HasLargeStack(), true)
}

func TestForeignTLSIsRefused(t *testing.T) {
	own, foreign := newRegion(t, Wide).Handle(), libc.NewTLS()
	defer foreign.Close()
	MustOwn(own)
	defer func() { fixture.Equal(t, recover() != nil, true) }()
	MustOwn(foreign)
}

// The measure stays right while Go moves the stack.
func TestTheGoroutineStackIsMeasured(t *testing.T) {
	const frameBytes, depth = 4096, 500
	var descend func(n int) int
	descend = func(n int) int {
		var frame [frameBytes]byte
		if frame[n] = 1; n == 0 {
			return goroutineStackBytes()
		}
		return descend(n-1) + int(frame[n-1])
	}
	used := descend(depth) - goroutineStackBytes()
	fixture.Equal(t, used > depth*frameBytes && used < depth*(frameBytes+256), true, used)
}
