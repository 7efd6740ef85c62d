package kernel

import "math"

// The functions of package math differ between processors in the last bit. Those in this file sum
// Taylor series, and use only what IEEE 754 defines exactly.

// ln 2 and π/2 as sums of float64.
const (
	ln2A    = 0x1.62e42fefa39efp-1
	ln2B    = 0x1.abc9e3b39803fp-56
	halfPiA = 0x1.921fb54442d18p0
	halfPiB = 0x1.1a62633145c07p-54
)

// inverseFactorial[n] is 1/n!. Up to 18! the factorials are exact.
var inverseFactorial = func() (c [19]float64) {
	factorial := 1.0
	for n := range c {
		factorial *= float64(max(n, 1))
		c[n] = 1 / factorial
	}
	return c
}()

// taylorSeries returns 1/first! + x/(first+step)! + x²/(first+2 step)! + ..., up to the term with
// last!.
func taylorSeries(x float64, first, step, last int) float64 {
	p := inverseFactorial[last]
	for n := last - step; n >= first; n -= step {
		p = float64(p*x) + inverseFactorial[n]
	}
	return p
}

// expParts returns p and k with exp(x) = (p + 1) 2^k.
func expParts(x float64) (p float64, k int) {
	n := math.RoundToEven(x * math.Log2E)
	r := math.FMA(-n, ln2B, math.FMA(-n, ln2A, x))
	return float64(r * taylorSeries(r, 1, 1, 14)), int(n)
}

// Exp64 returns e to the power x.
func Exp64(x float64) float64 {
	if x != x {
		return x
	}
	p, k := expParts(min(max(x, -750), 750))
	return math.Ldexp(p+1, k)
}

// Expm164 returns exp(x) - 1 for x ≤ 0, accurately also if x is tiny.
func Expm164(x float64) float64 {
	if x != x {
		return x
	}
	p, k := expParts(max(x, -750))
	return math.Ldexp(p, k) + (math.Ldexp(1, k) - 1)
}

// logRatio returns log((1+s) / (1-s)) for |s| < 0.18.
func logRatio(s float64) float64 {
	z, p := s*s, 1.0/23
	for n := 21.0; n > 0; n -= 2 {
		p = float64(p*z) + 1/n
	}
	return float64((s + s) * p)
}

// Log64 returns the natural logarithm of x.
func Log64(x float64) float64 {
	switch {
	case x == 0:
		return math.Inf(-1)
	case x < 0:
		return math.NaN()
	case x != x || math.IsInf(x, 1):
		return x
	}
	m, e := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, e = m+m, e-1
	}
	return math.FMA(float64(e), ln2A, logRatio((m-1)/(m+1)))
}

// Sigmoid64 returns 1 / (1 + exp(-x)).
func Sigmoid64(x float64) float64 { return 1 / (Exp64(-x) + 1) }

// Log1p64 returns log(1 + x) for x ≥ 0, accurately also if x is tiny.
func Log1p64(x float64) float64 {
	if x < 0.25 {
		return logRatio(x / (x + 2))
	}
	return Log64(x + 1)
}

// Softplus64 returns log(1 + exp(x)).
func Softplus64(x float64) float64 { return max(x, 0) + Log1p64(Exp64(-math.Abs(x))) }

// Tanh64 returns the hyperbolic tangent of x.
func Tanh64(x float64) float64 {
	if x != x {
		return x
	}
	a := min(math.Abs(x), 20)
	p, k := expParts(a + a)
	t := math.Ldexp(p, k) + (math.Ldexp(1, k) - 1)
	return math.Copysign(t/(t+2), x)
}

// Erf64 returns the error function of x.
func Erf64(x float64) float64 {
	a := math.Abs(x)
	if a >= 6 {
		return math.Copysign(1, x)
	}
	z := float64(a * a)
	sum := a
	for term, n := a, 3.0; term > sum*0x1p-54; n += 2 {
		term = term * (z + z) / n
		sum += term
	}
	return math.Copysign(min(sum*Exp64(-z)*(2/math.SqrtPi), 1), x)
}

// Sin64 returns the sine of x.
func Sin64(x float64) float64 {
	if x == 0 {
		return x
	}
	return shiftedSine(x, 0)
}

// Cos64 returns the cosine of x.
func Cos64(x float64) float64 { return shiftedSine(x, 1) }

// shiftedSine returns sin(x + quarters π/2). Beyond 2^45 its period is the float64 nearest to 2π.
func shiftedSine(x float64, quarters int64) float64 {
	if math.Abs(x) > 0x1p45 {
		x = math.Mod(x, 4*halfPiA)
	}
	if x != x {
		return x
	}
	n := math.RoundToEven(x * (2 / math.Pi))
	r := math.FMA(-n, halfPiB, math.FMA(-n, halfPiA, x))
	quarters += int64(n)
	var y float64
	if quarters&1 == 0 {
		y = float64(r * taylorSeries(-(r*r), 1, 2, 17))
	} else {
		y = taylorSeries(-(r * r), 0, 2, 18)
	}
	if quarters&2 != 0 {
		return -y
	}
	return y
}

// Pow64 returns x to the power y, with the special cases of IEEE 754.
func Pow64(x, y float64) float64 {
	integer := y == math.Trunc(y)
	switch {
	case y == 0 || x == 1 || x == -1 && math.IsInf(y, 0):
		return 1
	case integer && math.Abs(y) <= 64:
		if y < 0 {
			return 1 / integerPower(x, int(-y))
		}
		return integerPower(x, int(y))
	case x < 0 && !integer && !math.IsInf(x, 0):
		return math.NaN()
	case y == 0.5:
		return math.Sqrt(math.Abs(x))
	}
	p := Exp64(float64(y * Log64(math.Abs(x))))
	if math.Abs(math.Mod(y, 2)) == 1 {
		return math.Copysign(p, x)
	}
	return p
}

// integerPower multiplies the squares x, x², x⁴, ... that the bits of n name, the lowest first.
func integerPower(x float64, n int) float64 {
	p := 1.0
	for ; n > 0; n >>= 1 {
		if n&1 == 1 {
			p = float64(p * x)
		}
		x *= x
	}
	return p
}
