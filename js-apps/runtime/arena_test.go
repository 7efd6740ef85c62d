package runtime

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"concordat/js-apps/runtime/region"
	"concordat/tests/fixture"
)

func TestSizeClassesFitRequestedSizes(t *testing.T) {
	for n := 1; n < largeBytes; n++ {
		c := sizeToClass(n)
		if c < 0 || c >= numSizeClasses {
			t.Fatalf("classOf(%d) = %d, of %d", n, c, numSizeClasses)
		}
		if s := classToSize(c); s < n || s%8 != 0 {
			t.Fatalf("sizeOf(classOf(%d)) = %d", n, s)
		}
		if c > 0 && classToSize(c-1) >= n {
			t.Fatalf("%d has class %d though %d would do", n, c, c-1)
		}
	}
}

func newTestArena(t *testing.T, maxMapped int) *arena {
	r := region.New(region.Host{MayMove: func(int) bool { return true }})
	a := &arena{region: r, maxMapped: maxMapped}
	t.Cleanup(func() { a.unmapAll(); r.Close() })
	return a
}

// block is a block that the arena should have.
type block struct {
	p    uintptr
	fill []byte
}

func (b block) check(t *testing.T, a *arena) {
	t.Helper()
	if !bytes.Equal(a.region.Bytes(b.p, len(b.fill)), b.fill) {
		t.Fatal("a block lost its content")
	}
}

func allocate(t *testing.T, a *arena, r *rand.Rand, n int) block {
	t.Helper()
	p := a.alloc(n)
	if p == 0 {
		t.Fatal("no memory")
	}
	if p%8 != 0 || a.blockSize(p) < n {
		t.Fatalf("block at %x of %d bytes for %d", p, a.blockSize(p), n)
	}
	fill := bytes.Repeat([]byte{byte(r.Uint32())}, n)
	copy(a.region.Bytes(p, n), fill)
	return block{p, fill}
}

// Allocates and frees at random. It checks that no two blocks share memory, and that reset restores
// exactly the baseline.
func TestArenaModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	a := newTestArena(t, 256<<20)
	sizes := func() int {
		return 1 + r.IntN([]int{64, 512, 5000, 70000, 2 * largeBytes}[r.IntN(5)])
	}
	var live []block
	churn := func(n int) {
		for range n {
			if len(live) > 0 && r.IntN(5) < 2 {
				k := r.IntN(len(live))
				live[k].check(t, a)
				a.dealloc(live[k].p)
				live[k] = live[len(live)-1]
				live = live[:len(live)-1]
				continue
			}
			live = append(live, allocate(t, a, r, sizes()))
		}
	}
	churn(400)
	fixture.Check(t, a.saveBaseline())
	baseline := append([]block(nil), live...)
	mapped := a.mapped
	for range 5 {
		churn(300)
		a.resetToBaseline()
		live = append(live[:0], baseline...)
		for _, b := range live {
			b.check(t, a)
		}
		if a.mapped != mapped {
			t.Fatalf("reset leaves %d bytes mapped, want %d", a.mapped, mapped)
		}
	}
}

func TestArenaIsCapped(t *testing.T) {
	a := newTestArena(t, 8<<20)
	got := 0
	for a.alloc(10000) != 0 {
		got += 10000
	}
	if a.mapped > a.maxMapped || got < a.maxMapped/2 {
		t.Errorf("mapped %d, handed out %d, of %d", a.mapped, got, a.maxMapped)
	}
	for _, n := range []int{1 << 30, 1<<62 - 1, 8 << 20} {
		fixture.Equal(t, a.alloc(n), 0, n, "bytes")
	}
}

// evaluator returns a function that runs scripts and compares their results.
func evaluator(t *testing.T, i *Isolate) func(script, want string) {
	return func(script, want string) {
		t.Helper()
		fixture.Check(t, i.Run(t.Context(), Limits{
			HeapBytes: 64 << 20, StackBytes: 1 << 20, Time: time.Minute,
		}, func() error {
			v := i.Eval("t.js", script)
			defer i.Free(v)
			if text, ok := i.Text(v); !ok || text != want {
				t.Errorf("%s is %q, not %q", script, text, want)
			}
			return nil
		}))
	}
}

// Memory freed after DropBaseline is returned, large blocks included, and the isolate continues
// with the content of its baseline.
func TestDropBaseline(t *testing.T) {
	i := newTestIsolate(t)
	run := evaluator(t, i)
	run("globalThis.big = new Uint8Array(4 << 20).fill(7); big.length", "4194304")
	fixture.Check(t, i.SaveBaseline())
	run("big = undefined", "undefined")
	i.Reset()
	run("big[big.length - 1]", "7")
	i.DropBaseline()
	mapped := i.arena.mapped
	run("big = undefined; globalThis.mark = 1", "1")
	if i.arena.mapped > mapped-4<<20 {
		t.Errorf("%d of %d bytes are still mapped", i.arena.mapped, mapped)
	}
	run("mark", "1")
}

// Copies all memory, as in an enclave.
func TestResetOfALargeHeap(t *testing.T) {
	i := newTestIsolate(t)
	run := evaluator(t, i)
	run("globalThis.rows = []; for (let k = 0; k < 1e5; k++) rows.push({ k }); rows.length",
		"100000")
	fixture.Check(t, i.SaveBaseline())
	for range 3 {
		run("for (const row of rows) row.k = 'secret'; globalThis.left = rows[77].k", "secret")
		i.Reset()
		run("[rows[0].k, rows[99999].k, typeof left].join()", "0,99999,undefined")
		i.Reset()
	}
}
