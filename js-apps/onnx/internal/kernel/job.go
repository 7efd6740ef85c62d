package kernel

import "unsafe"

// RowBlock is the number of rows that meet all panels before the next rows do. They stay in the
// second cache meanwhile.
const RowBlock = 132

// stepBlock is the number of steps that meet all rows before the next steps do. They stay in the
// first cache meanwhile. Storing a sum and loading it again changes nothing.
const stepBlock = 256

// The kinds of job.
const (
	floats = iota
	floatsAt
	bytes
	words
)

// A job tells the assembly to multiply rows of a by the panel b. A step is four bytes of each row
// and 64 bytes of the panel. Strides are in bytes. Its maker has checked all lengths.
type job struct {
	kind           int
	a, b, c        unsafe.Pointer
	lda, ldc       int
	rows, steps    int
	starts, taps   unsafe.Pointer // for floatsAt: step i of row r reads a[starts[r]+taps[i]]
	resume         bool           // the sums begin at c, not at zero
	prefetchStride int            // how far to read ahead after the panel, every four steps

	// An Epilogue. Sums of integers have a bias of integers, and become floats before the scale.
	bias, scale, shift unsafe.Pointer
	relu               bool
}

// multiplyPanel writes the first width columns of the product to c.
func (j job) multiplyPanel(c []float32, ldc, width int, f Epilogue) {
	if width == Panel {
		j.multiplyInBlocks(c, ldc, f)
		return
	}
	var wide [RowBlock * Panel]float32
	var bias, scale, shift [Panel]float32
	j.multiplyInBlocks(wide[:], Panel,
		Epilogue{padToPanel(&bias, f.Bias), padToPanel(&scale, f.Scale), padToPanel(&shift,
			f.Shift), f.Relu})
	for r := range j.rows {
		for i := range width {
			c[r*ldc+i] = wide[r*Panel+i]
		}
	}
}

func padToPanel(buf *[Panel]float32, x []float32) []float32 {
	if copy(buf[:], x) == 0 {
		return nil
	}
	return buf[:]
}

func dataPointer(x []float32) unsafe.Pointer { return unsafe.Pointer(unsafe.SliceData(x)) }

// multiplyInBlocks writes all columns of the product to c, in blocks of steps of about equal size.
func (j job) multiplyInBlocks(c []float32, ldc int, f Epilogue) {
	j.c, j.ldc, j.prefetchStride = dataPointer(c), 4*ldc, min(64, 4*64*6/j.rows)
	blocks := (j.steps + stepBlock - 1) / stepBlock
	size := ((j.steps+blocks-1)/blocks + 3) &^ 3
	for done := 0; done < j.steps; done += size {
		block := j // the assembly counts its rows down
		block.b, block.resume = unsafe.Add(j.b, 64*done), done > 0
		if block.steps = min(size, j.steps-done); done+size >= j.steps {
			block.bias, block.scale, block.shift = dataPointer(f.Bias), dataPointer(f.Scale),
				dataPointer(f.Shift)
			block.relu = f.Relu
		}
		if j.kind == floatsAt {
			block.taps = unsafe.Add(j.taps, 4*done)
		} else {
			block.a = unsafe.Add(j.a, 4*done)
		}
		block.callAssembly()
	}
}

func (j *job) callAssembly() {
	switch j.kind {
	case floats:
		floatsAVX(j)
	case floatsAt:
		floatsAtAVX(j)
	case bytes:
		bytesAVX(j)
	case words:
		wordsAVX(j)
	}
}
