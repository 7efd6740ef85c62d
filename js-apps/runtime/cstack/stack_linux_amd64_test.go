package cstack

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"unsafe"

	"modernc.org/libc"

	"concordat/tests/fixture"
)

// enter does what the rewritten engine does at the start of a function.
func (s *Stack) enter(n uintptr) uintptr {
	bp := s.Top
	if bp-s.Base >= s.Room {
		bp = s.Seek(0)
	}
	s.Top = bp + n
	return bp
}

// Random calls and returns: each frame and alloca is inside a segment, and keeps its content.
func TestFramesKeepTheirContent(t *testing.T) {
	tls := New()
	defer Close(tls)
	s, random := stackOf(tls), rand.New(rand.NewPCG(1, 2))
	fill := func(p, n uintptr, mark byte) []byte {
		seg := s.segments[s.current]
		if p < seg.base || p+n >= seg.base+seg.room+MaxFrame || p%16 != 0 {
			t.Fatalf("%d bytes at %x in the segment %x", n, p, seg)
		}
		memory := unsafe.Slice((*byte)(unsafe.Add(nil, p)), n)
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
		extra := fill(Alloca(tls, uint64(more)), more, ^depth)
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
	tls := New()
	defer Close(tls)
	s := stackOf(tls)
	fixture.Equal(t, s.bytes, 0)
	s.enter(1280)
	fixture.Equal(t, s.bytes, segmentBytes)
	fixture.Equal(t, IsLarge(tls), false)
	Alloca(tls, maxCachedBytes)
	fixture.Equal(t, IsLarge(tls), true)
}

func TestForeignTLSIsRefused(t *testing.T) {
	own, foreign := New(), libc.NewTLS()
	defer Close(own)
	defer foreign.Close()
	MustOwn(own)
	defer func() { fixture.Equal(t, recover() != nil, true) }()
	MustOwn(foreign)
}
