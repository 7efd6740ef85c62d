package neural

import (
	"cmp"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// FuseNodes replaces chains of nodes by single ones that take the same steps while the data is in
// the cache. It begins at the end, so that the longest chain is found first.
func FuseNodes(g *op.Graph) error {
	for _, n := range slices.Backward(g.Nodes) {
		if n.IsDead() || n.Domain != op.Standard || n.Type(0) != tensor.Float32 {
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

// soleProducer returns the node that computes v, if it has that operator, v is its one output, and
// v is read once.
func soleProducer(v *op.Value, operator string) *op.Node {
	if n := v.ProducedBy(operator); n != nil && v.Reads() == 1 && len(n.Outputs) == 1 {
		return n
	}
	return nil
}

// inputOrNil returns input i of a node, or nil if there is no node.
func inputOrNil(n *op.Node, i int) *op.Value {
	if n == nil {
		return nil
	}
	return n.Input(i)
}

// isFloatConstant reports whether v is a constant of float32 with that shape.
func isFloatConstant(v *op.Value, shape ...int) bool {
	return v != nil && v.Constant != nil && v.Type == tensor.Float32 &&
		slices.Equal(v.Constant.Shape, shape)
}

// constantScalar returns the value of a constant scalar, or NaN.
func constantScalar(v *op.Value) float32 {
	var one [1]float32
	if !isFloatConstant(v) || op.ReadConstant(v.Constant, 0, one[:]) != nil {
		return float32(math.NaN())
	}
	return one[0]
}

// otherOperand returns the other input of a node that has the scalar s as one of its two, or nil.
func otherOperand(n *op.Node, s float32) *op.Value {
	for i := range 2 {
		if constantScalar(inputOrNil(n, i)) == s {
			return inputOrNil(n, 1-i)
		}
	}
	return nil
}

// isBiasedProduct reports whether a product has a constant matrix, and bias a constant for each
// column.
func isBiasedProduct(mul *op.Node, bias *op.Value) bool {
	if mul == nil || mul.Constant(1) == nil {
		return false
	}
	shape := mul.Constant(1).Shape
	return len(shape) == 2 && isFloatConstant(bias, shape[1])
}

// fuseBias fuses Add(MatMul(x, weights), bias).
func fuseBias(add *op.Node, sum, bias *op.Value) {
	if mul := soleProducer(sum, "MatMul"); isBiasedProduct(mul, bias) && mul.Type(0) ==
		tensor.Float32 {
		add.Replace("MatMul with Add", buildMatMul, mul.Input(0), mul.Input(1), bias)
	}
}

// fuseDynamic fuses Add(Mul(Cast(MatMulInteger(...)), scales), bias), where scales is the product
// of the scale from a DynamicQuantizeLinear and that of the weights.
func fuseDynamic(add *op.Node, sum, bias *op.Value) {
	scaling := soleProducer(sum, "Mul")
	cast := soleProducer(inputOrNil(scaling, 0), "Cast")
	mul, scales := soleProducer(inputOrNil(cast, 0), "MatMulInteger"), inputOrNil(scaling, 1).
		ProducedBy("Mul")
	if !isBiasedProduct(mul, bias) || cast.Outputs[0].Type != tensor.Float32 || scales == nil {
		return
	}
	left, right := scales.Input(0), scales.Input(1)
	if q := left.ProducedBy("DynamicQuantizeLinear"); q != nil && slices.Index(q.Outputs, left) ==
		1 &&
		(isFloatConstant(right) || isFloatConstant(right, bias.Constant.Shape...)) {
		add.Replace("MatMulInteger with Add", dynamicOp.buildMatMul,
			mul.Input(0), mul.Input(1), mul.Input(2), mul.Input(3), scaling.Input(1), bias)
	}
}

// fuseGelu fuses Mul(Mul(x, Add(Erf(Div(x, √2)), 1)), 0.5).
func fuseGelu(last *op.Node) {
	mul := soleProducer(otherOperand(last, 0.5), "Mul")
	for i := range 2 {
		x, erf := inputOrNil(mul,
			i), soleProducer(otherOperand(soleProducer(inputOrNil(mul, 1-i), "Add"), 1), "Erf")
		div := soleProducer(inputOrNil(erf, 0), "Div")
		if div != nil && div.Input(0) == x && constantScalar(div.Input(1)) == math.Sqrt2 {
			last.Replace("Gelu", floatOnlyBuild(elementwiseFunc(kernel.Gelu)), x)
			return
		}
	}
}

// fuseLayerNorm fuses Div(d, Sqrt(Add(ReduceMean(Pow(d, 2)), epsilon))), where d is
// Sub(x, ReduceMean(x)).
func fuseLayerNorm(div *op.Node) {
	d := div.Input(0)
	sub, add := d.ProducedBy("Sub"), soleProducer(inputOrNil(soleProducer(div.Input(1), "Sqrt"), 0),
		"Add")
	pow, epsilon := soleProducer(matchLastAxisMean(inputOrNil(add, 0)),
		"Pow"), constantScalar(inputOrNil(add, 1))
	if sub == nil || inputOrNil(pow, 0) != d || constantScalar(pow.Input(1)) != 2 ||
		epsilon != epsilon {
		return
	}
	if x := sub.Input(0); d.Reads() == 2 && matchLastAxisMean(sub.Input(1)) == x {
		div.Replace("LayerNormalization", floatOnlyBuild(layerNorm{-1, epsilon}.run), x)
	}
}

// matchLastAxisMean returns x if v is the mean over the last axis of x, which it keeps.
func matchLastAxisMean(v *op.Value) *op.Value {
	n := soleProducer(v, "ReduceMean")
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
		norm = soleProducer(last.Input(0), "BatchNormalization")
	}
	conv := soleProducer(cmp.Or(norm, last).Input(0), "Conv")
	if conv == nil {
		return
	}
	if norm != nil {
		if v.norm = constantAffine(norm, conv.Constant(1)); v.norm == nil {
			return
		}
	}
	last.Attrs = conv.Attrs
	last.Replace("Conv with "+last.Op, v.buildConv, conv.Inputs...)
}

// constantAffine returns a batch normalisation that has constants for each filter, or nil.
func constantAffine(n *op.Node, filters *op.Constant) *channelAffine {
	b := readBatchNorm(n)
	if b.training || filters == nil || len(filters.Shape) == 0 {
		return nil
	}
	var values [4][]float32
	for i := range values {
		if !isFloatConstant(n.Input(1+i), filters.Shape[0]) {
			return nil
		}
		values[i] = tensor.Data[float32](n.Tensor(1 + i))
	}
	if n.Fail(n.Reserve(8 * int64(filters.Shape[0]))); n.Err() != nil {
		return nil
	}
	buf := make([]float32, 2*filters.Shape[0])
	return newChannelAffine(buf, values[0], values[1], values[2], values[3], b.epsilon)
}
