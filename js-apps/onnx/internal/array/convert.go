package array

import (
	"errors"
	"math"
	"strconv"
	"unsafe"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// As returns the elements of t as T: its own if it has that type, else scratch.
func As[T tensor.Element](c *op.Call, t *tensor.Tensor) ([]T, error) {
	t, err := AsType(c, t, tensor.TypeOf[T]())
	return tensor.Data[T](t), err
}

// AsType is As for a type that is known only at run time.
func AsType(c *op.Call, t *tensor.Tensor, typ tensor.Type) (*tensor.Tensor, error) {
	if t.Type() == typ {
		return t, nil
	}
	dst, err := c.NewOutput(-1, typ, t.Shape())
	if err != nil {
		return nil, err
	}
	return dst, Convert(c, dst, t)
}

// ToCategories returns scratch with numbers as int64. NaN becomes the least one and not 0, so that
// a missing value does not pass for the first category.
func ToCategories(c *op.Call, t *tensor.Tensor) ([]int64, error) {
	copied, err := c.NewOutput(-1, tensor.Int64, t.Shape())
	if err != nil {
		return nil, err
	}
	err = Convert(c, copied, t)
	list := tensor.Data[int64](copied)
	markMissing(list, tensor.Data[float32](t))
	markMissing(list, tensor.Data[float64](t))
	return list, err
}

func markMissing[T tensor.Float](dst []int64, x []T) {
	for i, v := range x {
		if v != v {
			dst[i] = math.MinInt64
		}
	}
}

// Convert fills dst with the elements of src, which has as many; not both are strings. Integers
// wrap around. A floating-point number loses its fraction and stops at the ends of an integer's
// range, and NaN becomes 0: Go leaves these cases to the processor.
func Convert(c *op.Call, dst, src *tensor.Tensor) error {
	switch src.Type() {
	case tensor.Float32:
		return convertNumbers(c, dst, tensor.Data[float32](src))
	case tensor.Float64:
		return convertNumbers(c, dst, tensor.Data[float64](src))
	case tensor.Int8:
		return convertNumbers(c, dst, tensor.Data[int8](src))
	case tensor.Int16:
		return convertNumbers(c, dst, tensor.Data[int16](src))
	case tensor.Int32:
		if dst.Type() == tensor.Float32 {
			return Map(c, tensor.Data[float32](dst), tensor.Data[int32](src), kernel.Float)
		}
		return convertNumbers(c, dst, tensor.Data[int32](src))
	case tensor.Int64:
		return convertNumbers(c, dst, tensor.Data[int64](src))
	case tensor.Uint8, tensor.Bool:
		return convertNumbers(c, dst, tensor.Bits[uint8](src))
	case tensor.Uint16:
		return convertNumbers(c, dst, tensor.Data[uint16](src))
	case tensor.Uint32:
		return convertNumbers(c, dst, tensor.Data[uint32](src))
	case tensor.Uint64:
		return convertNumbers(c, dst, tensor.Data[uint64](src))
	}
	return convertStrings(c, dst, tensor.Data[string](src))
}

func convertNumbers[T tensor.Number](c *op.Call, dst *tensor.Tensor, src []T) error {
	switch dst.Type() {
	case tensor.Float32:
		return Map(c, tensor.Data[float32](dst), src, castElements)
	case tensor.Float64:
		return Map(c, tensor.Data[float64](dst), src, castElements)
	case tensor.Int8:
		return Map(c, tensor.Data[int8](dst), src, toInteger)
	case tensor.Int16:
		return Map(c, tensor.Data[int16](dst), src, toInteger)
	case tensor.Int32:
		return Map(c, tensor.Data[int32](dst), src, toInteger)
	case tensor.Int64:
		return Map(c, tensor.Data[int64](dst), src, toInteger)
	case tensor.Uint8:
		return Map(c, tensor.Data[uint8](dst), src, toInteger)
	case tensor.Uint16:
		return Map(c, tensor.Data[uint16](dst), src, toInteger)
	case tensor.Uint32:
		return Map(c, tensor.Data[uint32](dst), src, toInteger)
	case tensor.Uint64:
		return Map(c, tensor.Data[uint64](dst), src, toInteger)
	case tensor.Bool:
		return Map(c, tensor.Data[bool](dst), src, toBool)
	}
	const longest = 24 // bytes of a number's text
	if err := c.Reserve(longest * int64(len(src))); err != nil {
		return err
	}
	return Map(c, tensor.Data[string](dst), src, formatNumbers)
}

func castElements[R, T tensor.Number](dst []R, src []T) {
	for i, v := range src {
		dst[i] = R(v)
	}
}

// TypeBounds returns the least and the greatest value of a type, for floats the infinities.
func TypeBounds[T tensor.Number]() (lo, hi T) {
	if tensor.TypeOf[T]().IsFloat() {
		return T(math.Inf(-1)), T(math.Inf(1))
	}
	if lo-1 > 0 {
		return 0, lo - 1
	}
	lo = T(int64(-1) << (8*unsafe.Sizeof(lo) - 1))
	return lo, lo - 1
}

func toInteger[R tensor.Integer, T tensor.Number](dst []R, src []T) {
	if !tensor.TypeOf[T]().IsFloat() {
		castElements(dst, src)
		return
	}
	lo, hi := TypeBounds[R]()
	for i, v := range src {
		dst[i] = saturate(float64(v), lo, hi)
	}
}

// FromFloat returns the conversion that Convert makes from float64 to T.
func FromFloat[T tensor.Number]() func(float64) T {
	if tensor.TypeOf[T]().IsFloat() {
		return func(x float64) T { return T(x) }
	}
	lo, hi := TypeBounds[T]()
	return func(x float64) T { return saturate(x, lo, hi) }
}

func saturate[T tensor.Number](x float64, lo, hi T) T {
	switch {
	case x != x:
		return 0
	case x <= float64(lo):
		return lo
	case x >= float64(hi):
		return hi
	}
	return T(x)
}

func toBool[T tensor.Number](dst []bool, src []T) {
	for i, v := range src {
		dst[i] = v != 0
	}
}

// formatNumbers writes floats with eight digits, as onnxruntime does.
func formatNumbers[T tensor.Number](dst []string, src []T) {
	float := tensor.TypeOf[T]().IsFloat()
	for i, v := range src {
		switch x := float64(v); {
		case math.IsInf(x, 1):
			dst[i] = "INF"
		case math.IsInf(x, -1):
			dst[i] = "-INF"
		case float:
			dst[i] = strconv.FormatFloat(x, 'g', 8, 64)
		case v < 0:
			dst[i] = strconv.FormatInt(int64(v), 10)
		default:
			dst[i] = strconv.FormatUint(uint64(v), 10)
		}
	}
}

func convertStrings(c *op.Call, dst *tensor.Tensor, src []string) error {
	switch dst.Type() {
	case tensor.Float32, tensor.Float64, tensor.Bool:
		return parseNumbers(c, dst, src, func(s string) (float64, error) {
			return strconv.ParseFloat(s, 64)
		})
	case tensor.Uint64:
		return parseNumbers(c, dst, src, func(s string) (uint64, error) {
			return strconv.ParseUint(s, 10, 64)
		})
	}
	return parseNumbers(c, dst, src, func(s string) (int64, error) {
		return strconv.ParseInt(s, 10, 64)
	})
}

func parseNumbers[T tensor.Number](
	c *op.Call, dst *tensor.Tensor, src []string, read func(string) (T, error),
) error {
	numbers, err := op.Scratch[T](c, len(src))
	if err != nil {
		return err
	}
	for i, s := range src {
		if numbers[i], err = read(s); err != nil {
			return errors.New("a string is not a number of the type asked for")
		}
		if err := c.CountWork(len(s)); err != nil {
			return err
		}
	}
	return convertNumbers(c, dst, numbers)
}
