package main

import "fmt"

// A product multiplies the rows of a job by one panel, in tiles of a few rows and 16 columns.
//
//	DI       the job             R8..R13  the rows of the tile
//	R14      the next row of a, or the next of its starts
//	R15      the next row of c   SI       what to prefetch
//	BX       the panel           CX       the steps left
//	AX       the index in a row  DX       the next tap
//	Y0..Y11  the sums            Y12, Y13 a step of the panel; Y14 a step of a row
//
// The job's rows count down.
type product struct {
	name      string
	height    int    // of a whole tile
	scattered bool   // rows have starts and taps
	add       string // adds the bias
	multiply  string // adds the product of Y14 and register 1 to register 2
}

// unrolled is the number of steps in one round of the inner loop.
const unrolled = 4

func (p *program) products() {
	const fma = "VFMADD231PS Y%d, Y14, Y%d"
	const accumulate = "; VPADDD Y15, Y%[2]d, Y%[2]d"
	for _, k := range []product{
		{"floats", 6, false, "VADDPS", fma},
		{"floatsAt", 6, true, "VADDPS", fma},
		{"bytes", 4, false, "VPADDD", "VPMADDUBSW Y%d, Y14, Y15; VPMADDWD Y11, Y15, Y15" + accumulate},
		{"words", 6, false, "VPADDD", "VPMADDWD Y%d, Y14, Y15" + accumulate},
	} {
		p.function(k.name, "(j *job)", 8, func() { p.product(k) })
	}
}

func (p *program) product(k product) {
	p.emit("MOVQ j+0(FP), DI; MOVQ job_c(DI), R15")
	p.emit("MOVQ job_steps(DI), SI; SHLQ $6, SI; ADDQ job_b(DI), SI")
	p.emit("VPCMPEQW Y11, Y11, Y11; VPSRLW $15, Y11, Y11") // ones, for bytes
	if k.scattered {
		p.emit("MOVQ job_starts(DI), R14")
	} else {
		p.emit("MOVQ job_a(DI), R14")
	}
	for rows := k.height; rows > 0; rows-- {
		p.emit("rows%d:; CMPQ job_rows(DI), $%[1]d; JLT rows%d", rows, rows-1)
		p.begin(k, rows)
		p.steps(k, rows, unrolled)
		p.steps(k, rows, 1)
		p.store(k, rows)
		p.emit("SUBQ $%d, job_rows(DI); JMP rows%[1]d", rows)
	}
	p.emit("rows0:")
}

// begin finds the rows of a tile, and clears or loads its sums.
func (p *program) begin(k product, rows int) {
	p.emit("MOVQ job_a(DI), AX")
	for r := range rows {
		if k.scattered {
			p.emit("MOVL (R14), BX; LEAQ (AX)(BX*4), R%d; ADDQ $4, R14", 8+r)
		} else {
			p.emit("MOVQ R14, R%d; ADDQ job_lda(DI), R14", 8+r)
		}
		p.emit("VPXOR Y%d, Y%[1]d, Y%[1]d; VPXOR Y%d, Y%[2]d, Y%[2]d", 2*r, 2*r+1)
	}
	p.emit("CMPB job_resume(DI), $0; JEQ begun%d; MOVQ R15, AX", rows)
	for r := range rows {
		p.emit("VMOVUPS (AX), Y%d; VMOVUPS 32(AX), Y%d; ADDQ job_ldc(DI), AX", 2*r, 2*r+1)
	}
	p.emit("begun%d:", rows)
	p.emit("MOVQ job_b(DI), BX; MOVQ job_steps(DI), CX; MOVQ job_taps(DI), DX; XORQ AX, AX")
}

// steps writes a loop that takes n steps at a time, while as many are left.
func (p *program) steps(k product, rows, n int) {
	label := fmt.Sprintf("rows%dby%d", rows, n)
	p.emit("CMPQ CX, $%d; JLT %sdone; PCALIGN $32; %[2]s:", n, label)
	for i := range n {
		offset := 4 * i
		if k.scattered {
			p.emit("MOVL %d(DX), AX", offset)
			offset = 0
		}
		p.emit("VMOVUPS %d(BX), Y12; VMOVUPS %d(BX), Y13", 64*i, 64*i+32)
		for r := range rows {
			p.emit("VBROADCASTSS %d(R%d)(AX*4), Y14", offset, 8+r)
			p.emit(k.multiply, 12, 2*r)
			p.emit(k.multiply, 13, 2*r+1)
		}
	}
	if n == unrolled {
		p.emit("PREFETCHT1 (SI); ADDQ job_prefetchStride(DI), SI")
	}
	if k.scattered {
		p.emit("ADDQ $%d, DX", 4*n)
	} else {
		p.emit("ADDQ $%d, AX", n)
	}
	p.emit("ADDQ $%d, BX; SUBQ $%d, CX; CMPQ CX, $%[2]d; JGE %s; %[3]sdone:", 64*n, n, label)
}

// store finishes the sums, and writes them.
func (p *program) store(k product, rows int) {
	each := func(format string) { // with the offset of the column, and the register
		for i := range 2 * rows {
			p.emit(format, i%2*32, i)
		}
	}
	p.emit("MOVQ job_bias(DI), AX; TESTQ AX, AX; JZ scale%d", rows)
	each(k.add + " %d(AX), Y%d, Y%[2]d")
	p.emit("scale%d:; MOVQ job_scale(DI), AX; TESTQ AX, AX; JZ relu%[1]d", rows)
	if k.add == "VPADDD" {
		each("VCVTDQ2PS Y%[2]d, Y%[2]d")
	}
	p.emit("MOVQ job_shift(DI), BX")
	each("VMULPS %d(AX), Y%d, Y%[2]d; VADDPS %[1]d(BX), Y%[2]d, Y%[2]d")
	p.emit("relu%d:; CMPB job_relu(DI), $0; JEQ store%[1]d; VXORPS Y14, Y14, Y14", rows)
	each("VMAXPS Y%[2]d, Y14, Y%[2]d; VADDPS Y14, Y%[2]d, Y%[2]d")
	p.emit("store%d:", rows)
	for r := range rows {
		p.emit("VMOVUPS Y%d, (R15); VMOVUPS Y%d, 32(R15); ADDQ job_ldc(DI), R15", 2*r, 2*r+1)
	}
}
