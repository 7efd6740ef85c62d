package neural

import (
	"cmp"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// Rewrite replaces chains of nodes by single ones that take the same steps while the data is in
// the cache. It begins at the end, so that the longest chain is found first.
func Rewrite(g *op.Graph) error {
	for _, n := range slices.Backward(g.Nodes) {
		if n.Dead() || n.Domain != op.Standard || n.Type(0) != tensor.Float32 {
			continue
		}
		switch n.Op {
		case "Add":
			a, b := n.Input(0), n.Input(1)
			if a.Constant != nil {
				a, b = b, a
			}
			fuseBias(n, a, b)
			fuseDynamic(n, a, b)
		case "Mul":
			fuseGelu(n)
		case "Div":
			fuseLayerNorm(n)
		case "Relu", "BatchNormalization":
			fuseConv(n)
		}
	}
	return nil
}

// only returns the node that computes v, if it has that operator, v is its one output, and v is
// read once.
func only(v *op.Value, operator string) *op.Node {
	if n := v.From(operator); n != nil && v.Reads() == 1 && len(n.Outputs) == 1 {
		return n
	}
	return nil
}

// input returns input i of a node, or nil if there is no node.
func input(n *op.Node, i int) *op.Value {
	if n == nil {
		return nil
	}
	return n.Input(i)
}

// constant reports whether v is a constant of float32 with that shape.
func constant(v *op.Value, shape ...int) bool {
	return v != nil && v.Constant != nil && v.Type == tensor.Float32 &&
		slices.Equal(v.Constant.Shape, shape)
}

// scalar returns the value of a constant scalar, or NaN.
func scalar(v *op.Value) float32 {
	var one [1]float32
	if !constant(v) || op.Read(v.Constant, 0, one[:]) != nil {
		return float32(math.NaN())
	}
	return one[0]
}

// beside returns the other input of a node that has the scalar s as one of its two, or nil.
func beside(n *op.Node, s float32) *op.Value {
	for i := range 2 {
		if scalar(input(n, i)) == s {
			return input(n, 1-i)
		}
	}
	return nil
}

// biased reports whether a product has a constant matrix, and bias a constant for each column.
func biased(mul *op.Node, bias *op.Value) bool {
	if mul == nil || mul.Constant(1) == nil {
		return false
	}
	shape := mul.Constant(1).Shape
	return len(shape) == 2 && constant(bias, shape[1])
}

// fuseBias fuses Add(MatMul(x, weights), bias).
func fuseBias(add *op.Node, sum, bias *op.Value) {
	if mul := only(sum, "MatMul"); biased(mul, bias) && mul.Type(0) == tensor.Float32 {
		add.Replace("MatMul with Add", buildMatMul, mul.Input(0), mul.Input(1), bias)
	}
}

// fuseDynamic fuses Add(Mul(Cast(MatMulInteger(...)), scales), bias), where scales is the product
// of the scale from a DynamicQuantizeLinear and that of the weights.
func fuseDynamic(add *op.Node, sum, bias *op.Value) {
	scaling := only(sum, "Mul")
	cast := only(input(scaling, 0), "Cast")
	mul, scales := only(input(cast, 0), "MatMulInteger"), input(scaling, 1).From("Mul")
	if !biased(mul, bias) || cast.Outputs[0].Type != tensor.Float32 || scales == nil {
		return
	}
	left, right := scales.Input(0), scales.Input(1)
	if q := left.From("DynamicQuantizeLinear"); q != nil && slices.Index(q.Outputs, left) == 1 &&
		(constant(right) || constant(right, bias.Constant.Shape...)) {
		add.Replace("MatMulInteger with Add", dynamic.matMul,
			mul.Input(0), mul.Input(1), mul.Input(2), mul.Input(3), scaling.Input(1), bias)
	}
}

// fuseGelu fuses Mul(Mul(x, Add(Erf(Div(x, √2)), 1)), 0.5).
func fuseGelu(last *op.Node) {
	mul := only(beside(last, 0.5), "Mul")
	for i := range 2 {
		x, erf := input(mul, i), only(beside(only(input(mul, 1-i), "Add"), 1), "Erf")
		div := only(input(erf, 0), "Div")
		if div != nil && div.Input(0) == x && scalar(div.Input(1)) == math.Sqrt2 {
			last.Replace("Gelu", onFloats(elementwise(kernel.Gelu)), x)
			return
		}
	}
}

// fuseLayerNorm fuses Div(d, Sqrt(Add(ReduceMean(Pow(d, 2)), epsilon))), where d is
// Sub(x, ReduceMean(x)).
func fuseLayerNorm(div *op.Node) {
	d := div.Input(0)
	sub, add := d.From("Sub"), only(input(only(div.Input(1), "Sqrt"), 0), "Add")
	pow, epsilon := only(averaged(input(add, 0)), "Pow"), scalar(input(add, 1))
	if sub == nil || input(pow, 0) != d || scalar(pow.Input(1)) != 2 || epsilon != epsilon {
		return
	}
	if x := sub.Input(0); d.Reads() == 2 && averaged(sub.Input(1)) == x {
		div.Replace("LayerNormalization", onFloats(layerNorm{-1, epsilon}.run), x)
	}
}

// averaged returns x if v is the mean over the last axis of x, which it keeps.
func averaged(v *op.Value) *op.Value {
	n := only(v, "ReduceMean")
	if n == nil || n.Input(1) != nil || !n.Bool("keepdims", true) ||
		!slices.Equal(n.Ints("axes"), []int{-1}) || n.Err() != nil {
		return nil
	}
	return n.Input(0)
}

// fuseConv fuses a convolution with the BatchNormalization, the Relu or both that follow it.
func fuseConv(last *op.Node) {
	v := convolution{relu: last.Op == "Relu"}
	norm := last
	if v.relu {
		norm = only(last.Input(0), "BatchNormalization")
	}
	conv := only(cmp.Or(norm, last).Input(0), "Conv")
	if conv == nil {
		return
	}
	if norm != nil {
		if v.norm = constantAffine(norm, conv.Constant(1)); v.norm == nil {
			return
		}
	}
	last.Attrs = conv.Attrs
	last.Replace("Conv with "+last.Op, v.build, conv.Inputs...)
}

// constantAffine returns a batch normalisation that has constants for each filter, or nil.
func constantAffine(n *op.Node, filters *op.Constant) *affine {
	b := readBatchNorm(n)
	if b.training || filters == nil || len(filters.Shape) == 0 {
		return nil
	}
	var values [4][]float32
	for i := range values {
		if !constant(n.Input(1+i), filters.Shape[0]) {
			return nil
		}
		values[i] = tensor.Data[float32](n.Tensor(1 + i))
	}
	if n.Fail(n.Reserve(8 * int64(filters.Shape[0]))); n.Err() != nil {
		return nil
	}
	room := make([]float32, 2*filters.Shape[0])
	return newAffine(room, values[0], values[1], values[2], values[3], b.epsilon)
}
