package main

import (
	"fmt"
	"strings"
)

// An element-wise function is a list of steps on the registers {x}, {a}, {b} and {c}. {in} and
// {in2} are the inputs in memory, and the result is left in {x}. Y15 holds a constant, Y14 the
// scalar argument or zero. A loop takes each step for several registers in turn, because a step
// has to wait for the one before it.
type steps []string

const (
	streams = 3
	load    = "VMOVUPS {in}, {x}"
)

// The numbers of coefficients in fitted.go.
const expTerms, erfPTerms, erfQTerms, tanhPTerms, tanhQTerms = 7, 6, 6, 5, 5

// with takes a step with element i of a variable of package kernel in Y15.
func with(variable string, i int, step string) steps {
	return steps{fmt.Sprintf("VBROADCASTSS ·%s+%d(SB), Y15", variable, 4*i), step}
}

func join(parts ...steps) (all steps) {
	for _, part := range parts {
		all = append(all, part...)
	}
	return all
}

// clamp limits {x} to a range. The order of the operands keeps a NaN.
func clamp(to string) steps {
	return join(with(to, 0, "VMAXPS {x}, Y15, {x}"), with(to, 1, "VMINPS {x}, Y15, {x}"))
}

// horner leaves in register p the value of a polynomial at register x.
func horner(coefficients string, terms int, x, p string) steps {
	s := with(coefficients, 0, "VMULPS Y15, "+x+", "+p)
	for i := 1; i < terms; i++ {
		if i > 1 {
			s = append(s, "VMULPS "+x+", "+p+", "+p)
		}
		s = join(s, with(coefficients, i, "VADDPS Y15, "+p+", "+p))
	}
	return s
}

func odd(name string, pTerms, qTerms int) steps {
	return join(clamp(name+"Range"), steps{"VMULPS {x}, {x}, {a}"},
		horner(name+"P", pTerms, "{a}", "{b}"), horner(name+"Q", qTerms, "{a}", "{c}"),
		steps{"VMULPS {b}, {x}, {x}", "VDIVPS {c}, {x}, {x}"}, clamp("unitRange"))
}

func exp() steps {
	return join(
		with("expRange", 0, "VCMPPS $5, Y15, {x}, {c}"), // not less
		clamp("expRange"),
		with("log2e", 0, "VMULPS Y15, {x}, {a}"),
		with("rounder", 0, "VADDPS Y15, {a}, {a}"), steps{"VSUBPS Y15, {a}, {a}"},
		with("ln2High", 0, "VMULPS Y15, {a}, {b}"), steps{"VSUBPS {b}, {x}, {x}"},
		with("ln2Low", 0, "VMULPS Y15, {a}, {b}"), steps{"VSUBPS {b}, {x}, {x}"},
		horner("expP", expTerms, "{x}", "{b}"),
		steps{"VCVTPS2DQ {a}, {a}", "VPSRAD $1, {a}, {x}", "VPSUBD {x}, {a}, {a}"},
		steps{"VPSLLD $23, {x}, {x}", "VPSLLD $23, {a}, {a}"},
		with("one", 0, "VPADDD Y15, {x}, {x}"), steps{"VPADDD Y15, {a}, {a}"},
		steps{"VMULPS {x}, {b}, {x}", "VMULPS {a}, {x}, {x}", "VANDPS {c}, {x}, {x}"})
}

func (p *program) vectors() {
	for _, name := range []string{"add", "sub", "mul", "div"} {
		instruction := "V" + strings.ToUpper(name) + "PS "
		p.binary(name, steps{load, instruction + "{in2}, {x}, {x}"})
		p.function(name+"Scalar", "(dst, x []float32, s float32)", 52, func() {
			p.emit("MOVQ x_base+24(FP), SI; VBROADCASTSS s+48(FP), Y14")
			p.loop(steps{load, instruction + "Y14, {x}, {x}"})
		})
	}
	// VMAXPS returns its second source for zeros and for NaN, so both orders are combined.
	p.binary("max", steps{load, "VMOVUPS {in2}, {a}", "VCMPPS $3, {a}, {x}, {c}",
		"VMAXPS {a}, {x}, {b}", "VMAXPS {x}, {a}, {x}", "VANDPS {b}, {x}, {x}",
		"VORPS {c}, {x}, {x}"})
	erf, plusOne := odd("erf", erfPTerms, erfQTerms), with("one", 0, "VADDPS Y15, {x}, {x}")
	p.unary("relu", "float32", steps{"VMAXPS {in}, Y14, {x}", "VADDPS Y14, {x}, {x}"})
	p.unary("sqrt", "float32", steps{"VSQRTPS {in}, {x}"})
	p.unary("float", "int32", steps{"VCVTDQ2PS {in}, {x}"})
	p.unary("exp", "float32", steps{load}, exp())
	p.unary("erf", "float32", steps{load}, erf)
	p.unary("tanh", "float32", steps{load}, odd("tanh", tanhPTerms, tanhQTerms))
	p.unary("sigmoid", "float32", steps{"VSUBPS {in}, Y14, {x}"}, exp(), plusOne,
		steps{"VDIVPS {x}, Y15, {x}"})
	p.unary("gelu", "float32", steps{load}, with("sqrt2", 0, "VDIVPS Y15, {x}, {x}"), erf, plusOne,
		steps{"VMULPS {in}, {x}, {x}"}, with("half", 0, "VMULPS Y15, {x}, {x}"))
	p.reductions()
	p.conversions()
	p.transpose()
}

func (p *program) unary(name, input string, body ...steps) {
	p.function(name, "(dst []float32, x []"+input+")", 48, func() {
		p.emit("MOVQ x_base+24(FP), SI; VXORPS Y14, Y14, Y14")
		p.loop(join(body...))
	})
}

func (p *program) binary(name string, body steps) {
	p.function(name, "(dst, a, b []float32)", 72, func() {
		p.emit("MOVQ a_base+24(FP), SI; MOVQ b_base+48(FP), DX")
		p.loop(body)
	})
}

// loop takes the steps for all of dst, whose length is a multiple of eight.
func (p *program) loop(body steps) {
	p.emit("MOVQ dst_base+0(FP), DI; MOVQ dst_len+8(FP), CX; XORQ AX, AX")
	for _, n := range []int{streams, 1} {
		p.emit("by%d:; LEAQ %d(AX), BX; CMPQ BX, CX; JGT after%[1]d", n, 8*n)
		for _, step := range join(body, steps{"VMOVUPS {x}, {out}"}) {
			for i := range n {
				if i == 0 || strings.Contains(step, "{") {
					p.emit("%s", operands(i).Replace(step))
				}
			}
		}
		p.emit("MOVQ BX, AX; JMP by%d; after%[1]d:", n)
	}
}

func operands(stream int) *strings.Replacer {
	y := func(i int) string { return fmt.Sprint("Y", 4*stream+i) }
	at := func(base string) string { return fmt.Sprintf("%d(%s)(AX*4)", 32*stream, base) }
	return strings.NewReplacer("{x}", y(0), "{a}", y(1), "{b}", y(2), "{c}", y(3),
		"{in}", at("SI"), "{in2}", at("DX"), "{out}", at("DI"))
}

// The functions below take at least eight elements, and a multiple of eight.

func (p *program) reductions() {
	const next = "ADDQ $32, SI; SUBQ $8, CX; JGT loop"
	p.function("sum", "(lane *[8]float32, x []float32)", 32, func() {
		p.emit("MOVQ x_base+8(FP), SI; MOVQ x_len+16(FP), CX; VXORPS Y0, Y0, Y0")
		p.emit("loop:; VADDPS (SI), Y0, Y0; " + next)
		p.emit("MOVQ lane+0(FP), DI; VMOVUPS Y0, (DI)")
	})
	p.function("range", "(x []float32, above, below float32) (lo, hi float32)", 40, func() {
		p.emit("MOVQ x_base+0(FP), SI; MOVQ x_len+8(FP), CX")
		p.emit("VBROADCASTSS above+24(FP), Y0; VBROADCASTSS below+28(FP), Y1")
		p.emit("loop:; VMOVUPS (SI), Y2; VMINPS Y0, Y2, Y0; VMAXPS Y1, Y2, Y1; " + next)
		for i, instruction := range []string{"VMINPS", "VMAXPS"} {
			folds := []string{"VEXTRACTF128 $1, Y", "VPERMILPS $14, X", "VPERMILPS $1, X"}
			for _, fold := range folds {
				p.emit("%s%d, X2; %s X2, X%[2]d, X%[2]d", fold, i, instruction)
			}
		}
		p.emit("VMOVSS X0, lo+32(FP); VMOVSS X1, hi+36(FP)")
	})
}

func (p *program) conversions() {
	p.function("quantize", "(dst []uint8, x []float32, scale, zero float32)", 56, func() {
		p.emit("MOVQ dst_base+0(FP), DI; MOVQ dst_len+8(FP), CX; MOVQ x_base+24(FP), SI")
		p.emit("VBROADCASTSS scale+48(FP), Y2; VBROADCASTSS zero+52(FP), Y3")
		p.emit("VXORPS Y4, Y4, Y4; MOVL $0x437f0000, AX; VMOVD AX, X5; VBROADCASTSS X5, Y5") // 255
		p.emit("loop:; VMOVUPS (SI), Y0; VDIVPS Y2, Y0, Y0; VROUNDPS $0, Y0, Y0; VADDPS Y3, Y0, Y0")
		p.emit("VMAXPS Y4, Y0, Y0; VMINPS Y5, Y0, Y0; VCVTPS2DQ Y0, Y0; VEXTRACTI128 $1, Y0, X1")
		p.emit("VPACKSSDW X1, X0, X0; VPACKUSWB X0, X0, X0; VMOVQ X0, (DI)")
		p.emit("ADDQ $32, SI; ADDQ $8, DI; SUBQ $8, CX; JGT loop")
	})
	p.function("widen", "(dst, x []uint8)", 48, func() {
		p.emit("MOVQ dst_base+0(FP), DI; MOVQ x_base+24(FP), SI; MOVQ x_len+32(FP), CX")
		p.emit("loop:; VPMOVZXBW (SI), X0; VMOVDQU X0, (DI)")
		p.emit("ADDQ $8, SI; ADDQ $16, DI; SUBQ $8, CX; JGT loop")
	})
}

// transpose turns eight columns into eight rows, in squares of eight.
func (p *program) transpose() {
	p.function("transpose", "(dst []float32, ldd int, src []float32, lds, rows int)", 72, func() {
		p.emit("MOVQ dst_base+0(FP), DI; MOVQ ldd+24(FP), DX; MOVQ src_base+32(FP), SI")
		p.emit("MOVQ lds+56(FP), BX; MOVQ rows+64(FP), CX; loop:")
		for i := range 8 {
			p.emit("VMOVUPS (SI), Y%d; LEAQ (SI)(BX*4), SI", i)
		}
		for i := 0; i < 8; i += 2 {
			p.emit("VUNPCKLPS Y%d, Y%d, Y%d; VUNPCKHPS Y%[1]d, Y%[2]d, Y%[4]d", i+1, i, 8+i, 9+i)
		}
		for i, from := range []int{8, 9, 12, 13} {
			p.emit("VUNPCKLPD Y%d, Y%d, Y%d", from+2, from, 2*i)
			p.emit("VUNPCKHPD Y%d, Y%d, Y%d", from+2, from, 2*i+1)
		}
		p.emit("MOVQ DI, AX")
		for i := range 8 {
			p.emit("VPERM2F128 $%#x, Y%d, Y%d, Y8", 0x20+i/4*0x11, i%4+4, i%4)
			p.emit("VMOVUPS Y8, (AX); LEAQ (AX)(DX*4), AX")
		}
		p.emit("ADDQ $32, DI; SUBQ $8, CX; JGT loop")
	})
}
