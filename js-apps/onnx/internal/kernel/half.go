package kernel

import "math"

// FromFloat16 returns the number that has these bits in IEEE 754's binary16.
func FromFloat16(bits uint16) float32 {
	sign, size := uint32(bits&0x8000)<<16, uint32(bits&0x7fff)
	switch {
	case size >= 0x7c00: // infinite, or NaN
		size = 0x7f80_0000 | size<<13
	case size >= 0x0400:
		size = size<<13 + (127-15)<<23
	default: // subnormal
		size = math.Float32bits(float32(size) * 0x1p-24)
	}
	return math.Float32frombits(sign | size)
}

// RoundToFloat16 returns the nearest number that binary16 has, with ties to even.
func RoundToFloat16(x float64) float32 {
	const overflow = 65520 // halfway between the greatest number and 2^16
	if !(math.Abs(x) < overflow) {
		return float32(x * math.Inf(1))
	}
	_, exponent := math.Frexp(x)
	unit := math.Ldexp(1, max(exponent-11, -24))
	return float32(math.RoundToEven(x/unit) * unit)
}
