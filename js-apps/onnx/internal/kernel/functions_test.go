package kernel

import (
	"math"
	"testing"
)

// isNear reports whether got is within a relative error of want, or both are NaN.
func isNear(got, want, tolerance float64) bool {
	return got == want || got != got && want != want ||
		!math.IsInf(want, 0) && math.Abs(got-want) <= tolerance*math.Abs(want)
}

func sigmoid(x float64) float64 { return 1 / (1 + math.Exp(-x)) }

// The tolerances are those of docs/spec/onnx.md.
func TestFunctionsOfFloat32AreAccurate(t *testing.T) {
	for _, f := range []struct {
		name      string
		got       func(float32) float32
		want      func(float64) float64
		tolerance float64
	}{
		{"exp", Exp32, math.Exp, 2e-7}, {"sigmoid", Sigmoid32, sigmoid, 3e-7},
		{"erf", Erf32, math.Erf, 5e-7}, {"tanh", Tanh32, math.Tanh, 5e-7},
		{"log", func(x float32) float32 { return float32(Log64(float64(x))) }, math.Log, 0},
	} {
		check := func(x float32) {
			got, want := float64(f.got(x)), float64(float32(f.want(float64(x))))
			if !isNear(got, want, f.tolerance) && !(math.Abs(got-want) < 2e-38) {
				t.Fatalf("%s(%g) = %g, want %g", f.name, x, got, want)
			}
		}
		for bits := uint64(0); bits < 1<<32; bits += 4099 {
			check(math.Float32frombits(uint32(bits)))
		}
		for _, x := range special {
			check(x)
		}
	}
	if Exp32(0) != 1 || Erf32(4) != 1 || Tanh32(-10) != -1 || Sigmoid32(0) != 0.5 {
		t.Error("a value that must be exact is not:", Exp32(0), Erf32(4), Tanh32(-10), Sigmoid32(0))
	}
}

func TestFunctionsOfFloat64AreAccurate(t *testing.T) {
	softplus := func(x float64) float64 { return max(x, 0) + math.Log1p(math.Exp(-math.Abs(x))) }
	for name, f := range map[string][2]func(float64) float64{
		"exp": {Exp64, math.Exp}, "log": {Log64, math.Log}, "erf": {Erf64, math.Erf},
		"tanh": {Tanh64, math.Tanh}, "sigmoid": {Sigmoid64, sigmoid}, "sin": {Sin64, math.Sin},
		"cos": {Cos64, math.Cos}, "softplus": {Softplus64, softplus},
	} {
		xs := []float64{0, 1, math.Inf(1), math.NaN(), 800, 1e-300}
		for x := 1e-9; x < 700; x *= 1.003 {
			xs = append(xs, x)
		}
		for _, x := range xs {
			for _, x := range []float64{x, -x} {
				if got, want := f[0](x), f[1](x); !isNear(got, want, 1e-14) {
					t.Fatalf("%s(%g) = %g, want %g", name, x, got, want)
				}
			}
		}
	}
}

func TestPowHasTheSpecialCasesOfIEEE754(t *testing.T) {
	values := []float64{0, 0.3, 0.5, 1, 2, 3, 7.25, 64, 65, 66, 1e30, math.Inf(1), math.NaN()}
	for _, v := range values {
		values = append(values, -v)
	}
	for _, x := range values {
		for _, y := range values {
			got, want := Pow64(x, y), math.Pow(x, y)
			if !isNear(got, want, 1e-13) || got == got && math.Signbit(got) != math.Signbit(want) {
				t.Errorf("pow(%g, %g) = %g, want %g", x, y, got, want)
			}
		}
	}
}
