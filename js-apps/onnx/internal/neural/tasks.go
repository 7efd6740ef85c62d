package neural

import (
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// taskProducts is the number of multiplications in a task of a product.
const taskProducts = 1 << 20

// parallelFor is ParallelRanges for a function of one item.
func parallelFor(c *op.Call, count, size int, f func(worker, i int)) error {
	return c.ParallelRanges(count, size, func(worker, from, to int) {
		for i := from; i < to; i++ {
			f(worker, i)
		}
	})
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// A tileGrid is count products of m rows of k elements with k rows of n elements.
type tileGrid struct{ count, m, k, n int }

// A tile is a part of the result of one of a grid's products.
type tile struct{ product, row, rows, col, cols int }

// tileHeight and tileWidth return the size of a whole tile.
func (g tileGrid) tileHeight() int { return max(1, min(g.m, kernel.RowBlock)) }

func (g tileGrid) tileWidth() int {
	const most = 16 // panels
	return kernel.Panel * min(most, 1+taskProducts/(g.tileHeight()*max(g.k, 1)*kernel.Panel))
}

// tileHeightFor lowers the tiles of a single product, so that each thread has rows of its own:
// those that it also has in the operators before and after.
func (g tileGrid) tileHeightFor(threads int) int {
	const step, least = 6, 48 // rows that a kernel takes at once; rows that pay for reading a panel
	if share := step * ceilDiv(g.m, step*threads); g.count == 1 && share >= least {
		return min(g.tileHeight(), share)
	}
	return g.tileHeight()
}

// forEachTile calls f for each tile.
func (g tileGrid) forEachTile(c *op.Call, f func(worker int, t tile)) error {
	height, width := g.tileHeightFor(c.Threads), g.tileWidth()
	down, across := ceilDiv(g.m, height), ceilDiv(g.n, width)
	return parallelFor(c, g.count*down*across,
		height*g.k*min(width, g.n)/(taskProducts/op.TaskElements),
		func(worker, i int) {
			row, col := i/across%down*height, i%across*width
			f(worker, tile{i / across / down, row, min(height, g.m-row), col, min(width, g.n-col)})
		})
}

// workerScratch is scratch memory with a part for each worker.
type workerScratch[T any] struct {
	all  []T
	size int
}

func (r workerScratch[T]) forWorker(worker int) []T { return r.all[worker*r.size:][:r.size] }

func newWorkerScratch[T tensor.Element](c *op.Call, sizes ...int) (workerScratch[T], error) {
	all, err := op.Scratch[T](c, append([]int{c.Threads}, sizes...)...)
	return workerScratch[T]{all, len(all) / c.Threads}, err
}
