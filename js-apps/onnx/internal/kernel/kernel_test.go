package kernel

import (
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"testing"

	_ "concordat/tests/fixture/watchdog"
)

var special = []float32{
	0, float32(math.Copysign(0, -1)), 1, -1, 0.5, 1.5, 2.5, -87, 88.7228, 88.73, 89, 4, -4, 9,
	float32(math.NaN()), float32(math.Inf(1)), float32(math.Inf(-1)), math.MaxFloat32,
	-math.MaxFloat32, math.SmallestNonzeroFloat32, -math.SmallestNonzeroFloat32, 0x1p-126,
}

// randomFloats returns ordinary numbers, with odd ones of every kind among them if rough is set.
func randomFloats(r *rand.Rand, n int, rough bool) []float32 {
	x := make([]float32, n)
	for i := range x {
		switch kind := r.IntN(12); {
		case rough && kind == 0:
			x[i] = special[r.IntN(len(special))]
		case rough && kind == 1:
			x[i] = math.Float32frombits(r.Uint32())
		default:
			x[i] = float32(r.NormFloat64() * float64(int(1)<<r.IntN(6)))
		}
	}
	return x
}

func sameFloat(a, b float32) bool {
	return math.Float32bits(a) == math.Float32bits(b) || a != a && b != b
}

// runBothKernels returns what f computes in assembly, if there is any, after comparing it with
// plain Go.
func runBothKernels(t *testing.T, name string, f func() []float32) []float32 {
	t.Helper()
	got, had := f(), fast
	fast = false
	defer func() { fast = had }()
	for i, want := range f() {
		if !sameFloat(got[i], want) {
			t.Fatalf("%s: element %d of %d is %g in assembly and %g in Go", name, i, len(got), got[i], want)
		}
	}
	return got
}

func TestAssemblyEqualsPlainGo(t *testing.T) {
	unary := func(f func(dst, x []float32)) func(dst, a, b []float32) {
		return func(dst, a, _ []float32) { f(dst, a) }
	}
	scalar := func(f func(dst, x []float32, s float32)) func(dst, a, b []float32) {
		return func(dst, a, b []float32) { f(dst, a, b[0]) }
	}
	for name, f := range map[string]func(dst, a, b []float32){
		"Add": Add, "Sub": Sub, "Mul": Mul, "Div": Div, "Max": Max,
		"AddScalar": scalar(AddScalar), "SubScalar": scalar(SubScalar),
		"MulScalar": scalar(MulScalar), "DivScalar": scalar(DivScalar),
		"Relu": unary(Relu), "Sqrt": unary(Sqrt), "Exp": unary(Exp), "Erf": unary(Erf),
		"Tanh": unary(Tanh), "Sigmoid": unary(Sigmoid), "Gelu": unary(Gelu), "Softmax": unary(Softmax),
		"Sum":   func(dst, a, _ []float32) { dst[0] = Sum(a) },
		"Range": func(dst, a, _ []float32) { dst[0], dst[len(dst)-1] = MinMax(a) },
		"Float": func(dst, a, _ []float32) {
			Float(dst, convert(a, func(v float32) int32 { return int32(math.Float32bits(v)) }))
		},
		"Quantize": func(dst, a, b []float32) {
			q := make([]uint8, len(a))
			Quantize(q, a, b[0], uint8(len(a)*7))
			copy(dst, convert(q, func(v uint8) float32 { return float32(v) }))
		},
	} {
		r := rand.New(rand.NewPCG(1, 2))
		for round := range 2000 {
			n := 1 + r.IntN(100)
			a, b := randomFloats(r, n, round%2 == 0), randomFloats(r, n, round%2 == 0)
			runBothKernels(t, name, func() []float32 {
				dst := append(slices.Clone(a), make([]float32, 32)...) // must stay zero
				f(dst[:n], dst[:n], b)
				return dst
			})
		}
	}
}

func convert[A, B any](x []A, f func(A) B) (y []B) {
	for _, v := range x {
		y = append(y, f(v))
	}
	return y
}

func TestFMARoundsOnce(t *testing.T) {
	exact := func(x float32) *big.Float { return big.NewFloat(float64(x)).SetPrec(600) }
	r, twice := rand.New(rand.NewPCG(3, 4)), 0
	for range 50000 {
		// The product is nearly half of c's last place, also where c is subnormal.
		e, d := r.IntN(260)-150, float64(1+r.IntN(300))*0x1p-23
		c := float32(math.Ldexp(float64(1-2*r.IntN(2))*(1+r.Float64()), e))
		e = max(e, -126) - 24
		a := float32(math.Ldexp(1+d, e/2))
		b := float32(math.Ldexp((1-d)*float64(1-2*r.IntN(2)), e-e/2))
		if r.IntN(4) == 0 {
			a, b = float32(r.NormFloat64()), c*float32(r.NormFloat64())
		}
		sum := exact(a)
		want, _ := sum.Add(sum.Mul(sum, exact(b)), exact(c)).Float32()
		if got := FMA(a, b, c); !sameFloat(got, want) {
			t.Fatalf("FMA(%x, %x, %x) = %x, want %x", a, b, c, got, want)
		}
		if float32(math.FMA(float64(a), float64(b), float64(c))) != want {
			twice++
		}
	}
	if twice < 1000 {
		t.Errorf("only %d cases tell one rounding from two", twice)
	}
}

func TestProductsAreChains(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for round := range 600 {
		m, k := r.IntN(15)+round%50/49*RowBlock, r.IntN(14)+round%7/6*stepBlock
		n, rough := r.IntN(40), round%3 == 0
		lda, ldc := k+r.IntN(3), n+r.IntN(3)
		a, w, bias := randomFloats(r, m*lda, rough), randomFloats(r, k*n, rough), randomFloats(r, n,
			rough)
		rowStride, colStride := n, 1
		if round%2 == 0 {
			rowStride, colStride, bias = 1, k, nil
		}
		b := Pack(randomFloats(r, PackedLen(k, n), true), w, k, n, rowStride, colStride)
		want := make([]float32, m*ldc+Panel)
		var starts, taps []int32
		for i := range k {
			taps = append(taps, int32(i))
		}
		for i := range m {
			starts = append(starts, int32(i*lda))
			for j := range n {
				sum := &want[i*ldc+j]
				for l := range k {
					*sum = FMA(a[i*lda+l], w[l*rowStride+j*colStride], *sum)
				}
				if bias != nil {
					*sum += bias[j]
				}
			}
		}
		epilogue := Epilogue{bias, randomFloats(r, n, rough), randomFloats(r, n, rough), round%5 >
			1}
		runBothKernels(t, "Finish", func() []float32 {
			c := make([]float32, len(want))
			MatMulAt(c, ldc, a, starts, NewTaps(taps), b, epilogue)
			return c
		})
		for name, f := range map[string]func(c []float32){
			"MatMul":   func(c []float32) { MatMul(c, ldc, a, lda, m, b, bias) },
			"MatMulAt": func(c []float32) { MatMulAt(c, ldc, a, starts, NewTaps(taps), b, Epilogue{Bias: bias}) },
		} {
			got := runBothKernels(t, name, func() []float32 {
				c := make([]float32, len(want))
				f(c)
				return c
			})
			if !slices.EqualFunc(got, want, sameFloat) {
				t.Fatalf("%s of %d x %d x %d:\n%v, want\n%v", name, m, k, n, got, want)
			}
		}
	}
}

func TestProductsOfIntegersAreExact(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for round := range 900 {
		m, k, n := r.IntN(15)+round%50/49*RowBlock, r.IntN(40)+round%11/10*1030, 1+r.IntN(40)
		limit, zero := []int{maxSmall, maxSmall + 1, 127}[round%3], uint8(r.Uint32())
		w := ByteMatrix[int8]{K: k, N: n, Data: make([]int8, k*n), RowStride: n, ColStride: 1}
		w.Zero = make([]int8, n)
		for i := range w.Data { // the ends of the ranges are frequent
			w.Data[i] = int8(min(max(r.IntN(400)-200, -limit), limit))
			w.Zero[i%n] = int8(r.IntN(256) * (limit / 127))
		}
		b, _ := w.Pack(func(n int) ([]int32, error) { return slices.Repeat([]int32{-1}, n), nil })
		a, spread, want := make([]uint8, k), make([]uint8, m*b.Stride()), make([]int32, m*n)
		for i := range m {
			for l := range a {
				a[l] = uint8(min(r.IntN(500), 255))
				for j := range n {
					weight := int32(w.Data[l*n+j]) - int32(w.Zero[j])
					want[i*n+j] += (int32(a[l]) - int32(zero)) * weight
				}
			}
			b.PackLeftRow(spread[i*b.Stride():][:b.Stride()], a)
		}
		scale, shift := randomFloats(r, n, true), randomFloats(r, n, true)
		runBothKernels(t, "IntMatMul", func() []float32 {
			got := make([]int32, m*n)
			if IntMatMul(got, n, spread, zero, m, b); !slices.Equal(got, want) {
				t.Fatalf("%d x %d x %d within %d:\n%v, want\n%v", m, k, n, limit, got, want)
			}
			scaled := make([]float32, m*n)
			ScaledIntMatMul(scaled, n, spread, zero, m, b, scale, shift)
			return scaled
		})
	}
}

func TestTranspose(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	for range 300 {
		rows, cols := r.IntN(30), r.IntN(30)
		lds, ldd := cols+r.IntN(3), rows+r.IntN(3)
		src, got, want := randomFloats(r, rows*lds, false), make([]float32, 1000), make([]float32,
			1000)
		for i := range rows * cols {
			want[i%cols*ldd+i/cols] = src[i/cols*lds+i%cols]
		}
		if Transpose(got, ldd, src, lds, rows, cols); !slices.Equal(got, want) {
			t.Fatalf("%d x %d is wrong", rows, cols)
		}
	}
}

func TestShortSlicesNeverReachAssembly(t *testing.T) {
	buf := make([]float32, 1024) // so that only the check can notice
	x, short := buf[:256], buf[:255]
	b, taps := Packed(x, 16, 16), NewTaps(make([]int32, 16))
	ints, _ := ByteMatrix[int8]{K: 16, N: 16, Data: []int8{0}}.Pack(func(n int) ([]int32, error) {
		return make([]int32, n), nil
	})
	for name, f := range map[string]func(){
		"a":         func() { Add(x, short, x) },
		"b":         func() { Add(x, x, short) },
		"scalar":    func() { AddScalar(x, short, 1) },
		"unary":     func() { Exp(x, short) },
		"quantize":  func() { Quantize(make([]uint8, 256), short, 1, 0) },
		"from":      func() { Transpose(x, 16, short, 16, 16, 16) },
		"to":        func() { Transpose(short, 16, x, 16, 16, 16) },
		"packed":    func() { Packed(short, 16, 16) },
		"overflow":  func() { Packed(x, 1<<60, 16) },
		"columns":   func() { b.Columns(0, 17) },
		"left":      func() { MatMul(x, 16, short, 16, 16, b, nil) },
		"result":    func() { MatMul(short, 16, x, 16, 16, b, nil) },
		"stride":    func() { MatMul(x, 16, x, 1<<62, 5, b, nil) },
		"backwards": func() { MatMul(x, -16, x, 16, 2, b, nil) },
		"bias":      func() { MatMul(x, 16, x, 16, 16, b, x[:15]) },
		"start":     func() { MatMulAt(x, 16, x, []int32{256}, taps, b, Epilogue{}) },
		"before":    func() { MatMulAt(x, 16, x, []int32{-1}, taps, b, Epilogue{}) },
		"taps":      func() { MatMulAt(x, 16, x, []int32{0}, NewTaps(make([]int32, 15)), b, Epilogue{}) },
		"shift":     func() { MatMulAt(x, 16, x, nil, taps, b, Epilogue{Scale: x[:16]}) },
		"tap":       func() { NewTaps([]int32{-1}) },
		"bytes":     func() { IntMatMul(make([]int32, 256), 16, make([]uint8, 255), 0, 16, ints) },
		"sums":      func() { IntMatMul(make([]int32, 255), 16, make([]uint8, 256), 0, 16, ints) },
	} {
		func() {
			defer func() {
				if _, checked := recover().(string); !checked {
					t.Errorf("%s: no check refused it", name)
				}
			}()
			f()
		}()
	}
}

func BenchmarkProducts(b *testing.B) {
	const m, k, n = 128, 384, 1536
	r := rand.New(rand.NewPCG(1, 1))
	measure := func(name string, f func()) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f()
			}
			b.ReportMetric(2*m*k*n*float64(b.N)/float64(b.Elapsed()), "Gop/s")
		})
	}
	a, c, w := randomFloats(r, m*k, false), make([]float32,
		m*n), Packed(randomFloats(r, k*n, false), k, n)
	measure("float32", func() { MatMul(c, n, a, k, m, w, nil) })
	for name, v := range map[string]int8{"small": 1, "int8": 100} {
		w, _ := ByteMatrix[int8]{K: k, N: n, Data: []int8{v}}.Pack(func(n int) ([]int32, error) {
			return make([]int32, n), nil
		})
		a, c := make([]uint8, m*w.Stride()), make([]int32, m*n)
		measure(name, func() { IntMatMul(c, n, a, 0, m, w) })
	}
}
