package ml

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var featureOperators = []op.Operator{
	{Name: "ArrayFeatureExtractor", MinIn: 2, Build: buildArrayFeatureExtractor},
	{Name: "Binarizer", Attrs: "threshold", Build: buildBinarizer},
	{
		Name: "FeatureVectorizer", MaxIn: op.Variadic, Attrs: "inputdimensions",
		Results: float32Results,
		Build:   buildFeatureVectorizer,
	},
	{
		Name: "Imputer", Build: buildImputer,
		Attrs: "imputed_value_floats imputed_value_int64s " +
			"replaced_value_float replaced_value_int64",
	},
	{Name: "Normalizer", Attrs: "norm", Results: float32Results, Build: buildNormalizer},
	{Name: "Scaler", Attrs: "offset scale", Results: float32Results, Build: buildScaler},
}

func buildArrayFeatureExtractor(n *op.Node) (op.Func, error) {
	n.RequireType(1, tensor.Int64)
	return func(c *op.Call) error {
		x := c.Input(0)
		last := x.Rank() - 1
		if last < 0 {
			return errors.New("a scalar has no features")
		}
		shape := append(slices.Clone(x.Shape()[:last]), c.Input(1).Len())
		if last == 0 {
			shape = tensor.Shape{1, shape[0]}
		}
		indices, err1 := array.NormalizeIndices(c, c.Input(1), x.Shape()[last:])
		dst, err2 := c.NewOutput(0, x.Type(), shape)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		return array.Gather(c, dst, x, indices, x.Shape()[last], 1)
	}, nil
}

// transformAs returns a Func that changes the input as T, and gives the result the input's type.
func transformAs[T tensor.Number](change func(x []T, shape tensor.Shape) error) op.Func {
	return func(c *op.Call) error {
		in := c.Input(0)
		wide, err1 := c.NewOutput(-1, tensor.TypeOf[T](), in.Shape())
		dst, err2 := c.NewOutput(0, in.Type(), in.Shape())
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		return cmp.Or(array.Convert(c, wide, in), change(tensor.Data[T](wide), in.Shape()),
			array.Convert(c, dst, wide))
	}
}

func buildBinarizer(n *op.Node) (op.Func, error) {
	requireNumbers(n)
	threshold := float64(n.Float("threshold", 0))
	return transformAs(func(x []float64, _ tensor.Shape) error {
		for i, v := range x {
			if x[i] = 0; v > threshold {
				x[i] = 1
			}
		}
		return nil
	}), nil
}

func buildImputer(n *op.Node) (op.Func, error) {
	if requireNumbers(n); n.Type(0).IsFloat() {
		return buildTypedImputer(n, float64sAttr(n, "imputed_value_floats"),
			float64(n.Float("replaced_value_float", 0)))
	}
	return buildTypedImputer(n, n.Int64s("imputed_value_int64s"),
		int64(n.Int("replaced_value_int64", 0)))
}

func buildTypedImputer[T tensor.Number](n *op.Node, values []T, missing T) (op.Func, error) {
	if len(values) == 0 {
		return nil, errors.New("it has no values for the type of its input")
	}
	return transformAs(func(x []T, shape tensor.Shape) error {
		for i, v := range x {
			if v == missing || v != v && missing != missing {
				x[i] = values[i%len(values)]
			}
		}
		return checkColumnCount(shape, len(values))
	}), n.Reserve(8 * int64(cap(values)))
}

// checkColumnCount checks that a list has one value for all features, or one for each.
func checkColumnCount(shape tensor.Shape, values int) error {
	if have := shape[max(len(shape)-1, 0):].Product(); values != 1 && values != have {
		return featureCountError(have, values)
	}
	return nil
}

// buildScaler builds Scaler, which computes (x - offset) * scale. It repeats both lists, so that
// the kernels get many rows at once.
func buildScaler(n *op.Node) (op.Func, error) {
	requireNumbers(n)
	offset, scale := n.Floats("offset"), n.Floats("scale")
	columns := max(len(offset), len(scale), 1)
	if len(offset) > 1 && len(offset) != columns || len(scale) > 1 && len(scale) != columns {
		return nil, errLengths
	}
	size := columns * max(1024/columns, 1)
	if err := n.Reserve(8 * int64(size)); err != nil {
		return nil, err
	}
	offset, scale = repeatToSize(offset, 0, size), repeatToSize(scale, 1, size)
	if n.Type(0) == tensor.Float64 && n.V2() {
		return scaleDoubles(offset, scale, columns), nil
	}
	return func(c *op.Call) error {
		shape := c.Input(0).Shape()
		x, err1 := array.As[float32](c, c.Input(0))
		dst, err2 := op.MakeOutput[float32](c, 0, shape)
		if err := cmp.Or(checkColumnCount(shape, columns), err1, err2); err != nil {
			return err
		}
		for at := 0; at < len(x); at += size {
			part := dst[at:min(at+size, len(x))]
			kernel.Sub(part, x[at:][:len(part)], offset[:len(part)])
			kernel.Mul(part, part, scale[:len(part)])
		}
		return nil
	}, nil
}

// scaleDoubles rounds only the result: a large offset would cancel all digits of a float32.
func scaleDoubles(offset, scale []float32, columns int) op.Func {
	return func(c *op.Call) error {
		shape := c.Input(0).Shape()
		dst, err := op.MakeOutput[float32](c, 0, shape)
		if err := cmp.Or(checkColumnCount(shape, columns), err); err != nil {
			return err
		}
		for i, v := range tensor.Data[float64](c.Input(0)) {
			dst[i] = float32((v - float64(offset[i%columns])) * float64(scale[i%columns]))
		}
		return nil
	}
}

func repeatToSize(list []float32, otherwise float32, size int) []float32 {
	if len(list) == 0 {
		list = []float32{otherwise}
	}
	return slices.Repeat(list, size/len(list))
}

func buildNormalizer(n *op.Node) (op.Func, error) {
	requireNumbers(n)
	norms := []func([]float32) float32{slices.Max[[]float32], l1Norm, l2Norm}
	norm := norms[enumAttr(n, "norm", "MAX", "L1", "L2")]
	return func(c *op.Call) error {
		x, err1 := inputMatrix[float32](c, 0)
		dst, err2 := op.MakeOutput[float32](c, 0, c.Input(0).Shape())
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		for at := 0; at < len(dst); at += x.columns {
			row := x.data[at : at+x.columns]
			divideRow(dst[at:], row, norm(row))
		}
		return nil
	}, nil
}

func l1Norm(row []float32) (sum float32) {
	for _, v := range row {
		sum += math.Float32frombits(math.Float32bits(v) &^ (1 << 31))
	}
	return sum
}

func l2Norm(row []float32) float32 { return float32(math.Sqrt(dotProduct(row, row))) }

// buildFeatureVectorizer builds FeatureVectorizer, which joins inputs, each cut or filled with
// zeros to its number of columns.
func buildFeatureVectorizer(n *op.Node) (op.Func, error) {
	requireNumbers(n)
	widths, columns := n.Ints("inputdimensions"), 0
	if len(widths) != len(n.Inputs) {
		return nil, errLengths
	}
	for _, width := range widths {
		if columns += width; width < 0 || width > tensor.MaxLen {
			return nil, errLengths
		}
	}
	return func(c *op.Call) error {
		first, err1 := inputMatrix[float32](c, 0)
		out, err2 := newRowMatrix[float32](c, 0, first.rows, columns)
		if err := cmp.Or(err1, err2); err != nil || len(out.data) == 0 {
			return err
		}
		clear(out.data)
		at := 0
		for i, width := range widths {
			x, err := inputMatrix[float32](c, i)
			if err = cmp.Or(err, c.Err()); err != nil {
				return err
			}
			if x.rows != out.rows {
				return fmt.Errorf("the inputs have %d and %d rows", out.rows, x.rows)
			}
			for r := range x.rows {
				copy(out.row(r)[at:at+width], x.row(r))
			}
			at += width
		}
		return nil
	}, nil
}
