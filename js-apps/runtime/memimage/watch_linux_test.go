package memimage

import (
	"math/rand/v2"
	"testing"

	"concordat/tests/fixture"
)

// ways are the ways to learn which pages were written. Each returns a function that ends it.
var ways = map[string]func(t *testing.T) func(){
	"as this kernel does best": func(t *testing.T) func() { return watching(t, true) },
	"as all kernels do":        func(t *testing.T) func() { return watching(t, false) },
}

func watching(t *testing.T, best bool) (end func()) {
	if err := WatchWrites(); err != nil {
		fixture.Missing(t, err)
	}
	if !best {
		processPagemap.Store(&pagemap{fd: processPagemap.Load().fd})
	}
	return func() { processPagemap.Store(nil) }
}

// TestRestoreReleasesUnchangedPages: after a call that wrote everything, later calls only pay for
// the pages that they write.
func TestRestoreReleasesUnchangedPages(t *testing.T) {
	defer watching(t, true)()
	mem := mapRandomMemory(t, rand.New(rand.NewPCG(7, 8)), 2000)
	m := Save(mem)
	defer m.Drop()
	own := func() (n int) {
		fixture.Check(t, processPagemap.Load().forEachWritten(mem[0], new(pagemapScan), func(int) {
			n++
		}))
		return n
	}
	write := func(pages int) {
		for i := range pages {
			mem[0][i*PageSize]++
		}
	}
	for _, c := range []struct{ write, own int }{
		{1, 1}, {30, 30}, {1, 30}, {2000, 2000}, {1, 0}, {3, 3},
	} {
		write(c.write)
		m.Restore()
		if n := own(); n != c.own {
			t.Errorf("after %d pages were written and put back, %d are the process's own, want %d",
				c.write, n, c.own)
		}
	}
}

// TestScanSurvivesStackMove: the kernel's results arrive although they are written to the stack,
// which moves between two ioctls.
func TestScanSurvivesStackMove(t *testing.T) {
	defer watching(t, true)()
	p := processPagemap.Load()
	if !p.hasScanIoctl {
		t.Skip("this kernel is asked in another way")
	}
	mem := mapRandomMemory(t, rand.New(rand.NewPCG(9, 10)), 2000)
	m := Save(mem)
	defer m.Drop()
	for i := 0; i < 2000; i += 2 { // more pages than fit into one answer
		mem[0][i*PageSize]++
	}
	told := make(chan int)
	go func() { // a new stack is small
		var s pagemapScan
		n := 0
		fixture.NoError(t, s.forEachWritten(p.fd, mem[0], func(at int) {
			if at == 2*n*PageSize {
				n++
			}
			growStack(4 * n)
		}))
		told <- n
	}()
	fixture.Equal(t, <-told, 1000, "pages were told in order")
}

// growStack takes half a KiB of stack for each call.
//
//go:noinline
func growStack(calls int) byte {
	var frame [512]byte
	if calls > 0 {
		frame[calls%len(frame)] = growStack(calls - 1)
	}
	return frame[calls%len(frame)]
}
