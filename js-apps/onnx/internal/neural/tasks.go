package neural

import (
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// taskProducts is the number of multiplications in a task of a product.
const taskProducts = 1 << 20

// each is Spread for a function of one item.
func each(c *op.Call, count, size int, f func(worker, i int)) error {
	return c.Spread(count, size, func(worker, from, to int) {
		for i := from; i < to; i++ {
			f(worker, i)
		}
	})
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// A grid is count products of m rows of k elements with k rows of n elements.
type grid struct{ count, m, k, n int }

// A tile is a part of the result of one of a grid's products.
type tile struct{ product, row, rows, col, cols int }

// height and width return the size of a whole tile.
func (g grid) height() int { return max(1, min(g.m, kernel.RowBlock)) }

func (g grid) width() int {
	const most = 16 // panels
	return kernel.Panel * min(most, 1+taskProducts/(g.height()*max(g.k, 1)*kernel.Panel))
}

// heightFor lowers the tiles of a single product, so that each thread has rows of its own: those
// that it also has in the operators before and after.
func (g grid) heightFor(threads int) int {
	const step, least = 6, 48 // rows that a kernel takes at once; rows that pay for reading a panel
	if share := step * ceilDiv(g.m, step*threads); g.count == 1 && share >= least {
		return min(g.height(), share)
	}
	return g.height()
}

// run calls f for each tile.
func (g grid) run(c *op.Call, f func(worker int, t tile)) error {
	height, width := g.heightFor(c.Threads), g.width()
	down, across := ceilDiv(g.m, height), ceilDiv(g.n, width)
	return each(c, g.count*down*across, height*g.k*min(width, g.n)/(taskProducts/op.TaskElements),
		func(worker, i int) {
			row, col := i/across%down*height, i%across*width
			f(worker, tile{i / across / down, row, min(height, g.m-row), col, min(width, g.n-col)})
		})
}

// rooms is scratch memory with a part for each worker.
type rooms[T any] struct {
	all  []T
	size int
}

func (r rooms[T]) of(worker int) []T { return r.all[worker*r.size:][:r.size] }

func newRooms[T tensor.Element](c *op.Call, sizes ...int) (rooms[T], error) {
	all, err := op.Scratch[T](c, append([]int{c.Threads}, sizes...)...)
	return rooms[T]{all, len(all) / c.Threads}, err
}
