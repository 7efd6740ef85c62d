package memimage

import (
	"bytes"
	"math/rand/v2"
	"syscall"
	"testing"

	"concordat/tests/fixture"
)

// mapRandomMemory maps some sequences of pages and fills them.
func mapRandomMemory(t *testing.T, r *rand.Rand, pages ...int) [][]byte {
	t.Helper()
	var all [][]byte
	for _, n := range pages {
		if n == 0 { // in place of a freed block
			all = append(all, nil)
			continue
		}
		mem := fixture.Must(syscall.Mmap(-1, 0, n*PageSize, syscall.PROT_READ|syscall.PROT_WRITE,
			syscall.MAP_ANON|syscall.MAP_PRIVATE))(t)
		t.Cleanup(func() { _ = syscall.Munmap(mem) })
		for i := range mem {
			mem[i] = byte(r.Uint32())
		}
		all = append(all, mem)
	}
	return all
}

func cloneMemory(memory [][]byte) (all [][]byte) {
	for _, mem := range memory {
		all = append(all, bytes.Clone(mem))
	}
	return all
}

func requireSameMemory(t *testing.T, what string, got, want [][]byte) {
	t.Helper()
	for i := range got {
		if !bytes.Equal(got[i], want[i]) {
			t.Fatalf("%s: run %d of the memory is not what it was", what, i)
		}
	}
}

// forEachRestoreMode runs a test twice: once copying everything, as in an enclave, and once
// watching writes.
func forEachRestoreMode(t *testing.T, f func(t *testing.T, watched bool)) {
	t.Run("copied", func(t *testing.T) { f(t, false) })
	for name, watch := range ways {
		t.Run(name, func(t *testing.T) {
			defer watch(t)()
			f(t, true)
		})
	}
}

// Writes to some pages or to all, and expects the whole content back each time.
func TestRestore(t *testing.T) {
	forEachRestoreMode(t, func(t *testing.T, watched bool) {
		r := rand.New(rand.NewPCG(3, 4))
		mem := mapRandomMemory(t, r, 256, 1, 0, 3000)
		want := cloneMemory(mem)
		m := Save(mem)
		defer m.Drop()
		if (m.tracker != nil) != watched {
			t.Fatalf("watched: %v, want %v", m.tracker != nil, watched)
		}
		requireSameMemory(t, "kept", mem, want)
		for round := range 30 {
			for range []int{0, 1, 40, 5000}[round%4] {
				run := mem[[]int{0, 1, 3}[r.IntN(3)]]
				run[r.IntN(len(run))]++
			}
			if round%10 == 9 { // like a garbage collection
				for _, run := range mem {
					for i := 0; i < len(run); i += PageSize {
						run[i]++
					}
				}
			}
			m.Restore()
			requireSameMemory(t, "restored", mem, want)
		}
	})
}

// The last written content stays, and can be changed.
func TestDrop(t *testing.T) {
	forEachRestoreMode(t, func(t *testing.T, _ bool) {
		mem := mapRandomMemory(t, rand.New(rand.NewPCG(5, 6)), minTrackedBytes/PageSize)
		m := Save(mem)
		mem[0][7*PageSize]++
		want := cloneMemory(mem)
		m.Drop()
		requireSameMemory(t, "dropped", mem, want)
		clear(mem[0])
		fixture.SlicesEqual(t, mem[0], make([]byte, len(mem[0])),
			"the memory cannot be written any more")
	})
}
