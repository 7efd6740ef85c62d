package kernel

import "math"

// The constants of the functions in this file. They are variables because the assembly reads them.
// gen/fit.py writes the coefficients, in fitted.go.
var (
	one, half, sqrt2 float32 = 1, 0.5, math.Sqrt2

	log2e   float32 = math.Log2E
	ln2High float32 = 0.693359375 // has nine bits, so that its multiples are exact
	ln2Low  float32 = math.Ln2 - 0.693359375
	rounder float32 = 3 << 22 // a sum with it has no bits after the point

	// The least and the greatest argument that a function computes with.
	expRange  = [2]float32{-87, 89}
	erfRange  = [2]float32{-4, 4}
	tanhRange = [2]float32{-10, 10}
	unitRange = [2]float32{-1, 1}
)

// FMA returns a*b + c, rounded once.
func FMA(a, b, c float32) float32 {
	p, q := float64(float64(a)*float64(b)), float64(c) // both are exact
	s := p + q
	// A second rounding can err only if s lies halfway between two float32. Then its last 28 bits
	// are zero. Rounding an inexact sum to odd moves it off that point, to the right side.
	if bits := math.Float64bits(s); bits<<36 == 0 {
		t := s - p
		if lost := (p - (s - t)) + (q - t); lost > 0 || lost < 0 {
			if (lost > 0) == (s > 0) {
				return float32(math.Float64frombits(bits + 1))
			}
			return float32(math.Float64frombits(bits - 1))
		}
	}
	return float32(s)
}

// horner evaluates a polynomial with the coefficients c, the highest first.
func horner(c []float32, x float32) float32 {
	p := c[0]
	for _, v := range c[1:] {
		p = float32(p*x) + v
	}
	return p
}

func clamp(x float32, to *[2]float32) float32 { return min(max(x, to[0]), to[1]) }

// Exp32 returns e to the power x. Below -87 it returns 0, so that no result is subnormal.
func Exp32(x float32) float32 {
	switch {
	case x != x:
		return x
	case x < expRange[0]:
		return 0
	}
	x = min(x, expRange[1])
	n := (float32(x*log2e) + rounder) - rounder
	r := (x - float32(n*ln2High)) - float32(n*ln2Low)
	k := int32(n)
	return float32(horner(expP[:], r) * powerOfTwo(k>>1) * powerOfTwo(k-k>>1))
}

func powerOfTwo(k int32) float32 { return math.Float32frombits(uint32(k+127) << 23) }

// oddRational returns x p(x²) / q(x²), limited to -1..1.
func oddRational(x float32, p, q []float32) float32 {
	return clamp(x*horner(p, x*x)/horner(q, x*x), &unitRange)
}

// Erf32 returns the error function of x.
func Erf32(x float32) float32 { return oddRational(clamp(x, &erfRange), erfP[:], erfQ[:]) }

// Tanh32 returns the hyperbolic tangent of x.
func Tanh32(x float32) float32 { return oddRational(clamp(x, &tanhRange), tanhP[:], tanhQ[:]) }

// Sigmoid32 returns 1 / (1 + exp(-x)).
func Sigmoid32(x float32) float32 { return one / (Exp32(-x) + one) }

// gelu32 takes the five steps that exporters write for GELU, so that fusing them changes no bit.
func gelu32(x float32) float32 { return x * (Erf32(x/sqrt2) + one) * half }

// Pow returns x to the power y.
func Pow(x, y float32) float32 { return float32(Pow64(float64(x), float64(y))) }

// mapWithAssembly sets dst to f(x), with the help of f's assembly.
func mapWithAssembly(dst, x []float32, f func(float32) float32, assembly func(dst, x []float32)) {
	for i := unaryHead(assembly, dst, x); i < len(dst); i++ {
		dst[i] = f(x[i])
	}
}

// Exp applies Exp32.
func Exp(dst, x []float32) { mapWithAssembly(dst, x, Exp32, expAVX) }

// Erf applies Erf32.
func Erf(dst, x []float32) { mapWithAssembly(dst, x, Erf32, erfAVX) }

// Tanh applies Tanh32.
func Tanh(dst, x []float32) { mapWithAssembly(dst, x, Tanh32, tanhAVX) }

// Sigmoid applies Sigmoid32.
func Sigmoid(dst, x []float32) { mapWithAssembly(dst, x, Sigmoid32, sigmoidAVX) }

// Gelu sets dst to x (erf(x / √2) + 1) / 2.
func Gelu(dst, x []float32) { mapWithAssembly(dst, x, gelu32, geluAVX) }

// mapViaFloat64 sets dst to f(x), rounded to float32.
func mapViaFloat64(dst, x []float32, f func(float64) float64) {
	assertLengths(len(x) == len(dst))
	for i, v := range x {
		dst[i] = float32(f(float64(v)))
	}
}

// Log applies Log64, and rounds.
func Log(dst, x []float32) { mapViaFloat64(dst, x, Log64) }

// Sin applies Sin64, and rounds.
func Sin(dst, x []float32) { mapViaFloat64(dst, x, Sin64) }

// Cos applies Cos64, and rounds.
func Cos(dst, x []float32) { mapViaFloat64(dst, x, Cos64) }

// Softplus applies Softplus64, and rounds.
func Softplus(dst, x []float32) { mapViaFloat64(dst, x, Softplus64) }
