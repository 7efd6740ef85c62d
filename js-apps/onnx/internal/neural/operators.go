// Package neural has the operators that take the time in neural networks: products of matrices,
// convolution, pooling, normalisation, resizing and quantisation. They check shapes, cut the work
// into tasks for several threads, and leave the arithmetic to package kernel.
//
// No bit of a result depends on the tasks, on the threads or on a fusion.
package neural

import (
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

const (
	windowAttrs    = "auto_pad dilations kernel_shape pads strides "
	convAttrs      = windowAttrs + "group"
	recurrentAttrs = "activations clip direction hidden_size layout "
	resizeAttrs    = "antialias axes coordinate_transformation_mode cubic_coeff_a exclude_outside " +
		"extrapolation_value keep_aspect_ratio_policy mode nearest_mode"
)

// Operators are those of this package.
var Operators = slices.Concat(operatorsV1, op.SinceV2(operatorsV2...))

var operatorsV2 = []op.Operator{
	{Name: "ConvTranspose", Since: 1, MinIn: 2, MaxIn: 3, Attrs: convAttrs + " output_padding output_shape", Build: buildConvTranspose},
	{Name: "GroupNormalization", Since: 18, MinIn: 3, MaxIn: 3, Attrs: "epsilon num_groups stash_type", Build: buildGroupNorm},
	{Name: "InstanceNormalization", Since: 6, MinIn: 3, MaxIn: 3, Attrs: "epsilon", Build: buildGroupNorm},
	{Name: "RNN", Since: 7, MinIn: 3, MaxIn: 6, MaxOut: 2, Attrs: recurrentAttrs, Build: simpleCell.buildRecurrent},
	{Name: "GRU", Since: 7, MinIn: 3, MaxIn: 6, MaxOut: 2, Attrs: recurrentAttrs + "linear_before_reset", Build: gruCell.buildRecurrent},
	{Name: "LSTM", Since: 7, MinIn: 3, MaxIn: 8, MaxOut: 3, Attrs: recurrentAttrs + "input_forget", Build: lstmCell.buildRecurrent},
}

var operatorsV1 = []op.Operator{
	{Name: "MatMul", Since: 1, MinIn: 2, MaxIn: 2, Build: buildMatMul},
	{Name: "Gemm", Since: 7, MinIn: 2, MaxIn: 3, Attrs: "alpha beta transA transB", Build: buildGemm},
	{Name: "Conv", Since: 1, MinIn: 2, MaxIn: 3, Attrs: convAttrs, Build: convolution{}.buildConv},

	{Name: "MatMulInteger", Since: 10, MinIn: 2, MaxIn: 4, Results: op.FixedResults(tensor.Int32), Build: integerOp.buildMatMul},
	{Name: "ConvInteger", Since: 10, MinIn: 2, MaxIn: 4, Attrs: convAttrs, Results: op.FixedResults(tensor.Int32), Build: integerOp.buildConv},
	{Name: "QLinearMatMul", Since: 10, MinIn: 8, MaxIn: 8, Results: qLinearResultTypes, Build: qLinearOp.buildMatMul},
	{Name: "QLinearConv", Since: 10, MinIn: 8, MaxIn: 9, Attrs: convAttrs, Results: qLinearResultTypes, Build: qLinearOp.buildConv},
	{Name: "QuantizeLinear", Since: 10, MinIn: 2, MaxIn: 3, Attrs: "axis block_size output_dtype precision saturate", Results: quantizedType, Build: buildQuantize},
	{Name: "DequantizeLinear", Since: 10, MinIn: 2, MaxIn: 3, Attrs: "axis block_size output_dtype", Results: op.FixedResults(tensor.Float32), Build: buildDequantize},
	{Name: "DynamicQuantizeLinear", Since: 11, MinIn: 1, MaxIn: 1, MaxOut: 3, Results: op.FixedResults(tensor.Uint8, tensor.Float32, tensor.Uint8), Build: floatOnlyBuild(runDynamicQuantize)},

	{Name: "AveragePool", Since: 1, MinIn: 1, MaxIn: 1, Attrs: windowAttrs + "ceil_mode count_include_pad", Build: buildAveragePool},
	{Name: "MaxPool", Since: 1, MinIn: 1, MaxIn: 1, MaxOut: 2, Attrs: windowAttrs + "ceil_mode storage_order", Results: maxPoolResultTypes, Build: buildMaxPool},
	{Name: "GlobalAveragePool", Since: 1, MinIn: 1, MaxIn: 1, Build: floatOnlyBuild(globalPool(mean))},
	{Name: "GlobalMaxPool", Since: 1, MinIn: 1, MaxIn: 1, Build: floatOnlyBuild(globalPool(slices.Max[[]float32]))},

	{Name: "BatchNormalization", Since: 7, MinIn: 5, MaxIn: 5, MaxOut: 3, Attrs: "epsilon momentum spatial training_mode", Build: buildBatchNorm},
	{Name: "LayerNormalization", Since: 1, MinIn: 2, MaxIn: 3, MaxOut: 3, Attrs: "axis epsilon stash_type", Build: buildLayerNorm},
	{Name: "Softmax", Since: 1, MinIn: 1, MaxIn: 1, Attrs: "axis", Build: buildSoftmax},
	{Name: "LogSoftmax", Since: 1, MinIn: 1, MaxIn: 1, Attrs: "axis", Build: buildLogSoftmax},
	{Name: "Gelu", Since: 20, MinIn: 1, MaxIn: 1, Attrs: "approximate", Build: buildGelu},
	{Name: "Resize", Since: 10, MinIn: 1, MaxIn: 4, Attrs: resizeAttrs, Build: buildResize},
}

// requireInputType refuses a node that has an input of another type.
func requireInputType(n *op.Node, typ tensor.Type) {
	for i := range n.Inputs {
		n.RequireType(i, typ)
	}
}

// floatOnlyBuild builds an operator that has no attributes, and inputs of float32.
func floatOnlyBuild(f op.Func) op.Build {
	return func(n *op.Node) (op.Func, error) {
		requireInputType(n, tensor.Float32)
		return f, nil
	}
}

// enumAttr returns a string attribute, and refuses any but the given values. The first is the
// default.
func enumAttr(n *op.Node, name string, values ...string) string {
	v := n.Text(name, values[0])
	if !slices.Contains(values, v) {
		n.Fail(fmt.Errorf("the attribute %s must be one of %v", name, values))
	}
	return v
}

// floatInput returns the elements of input i, or nil if it is left out.
func floatInput(c *op.Call, i int) []float32 { return tensor.Data[float32](c.Input(i)) }

// checkInputLen checks that input i, if it is there, has one of the numbers of elements.
func checkInputLen(c *op.Call, i int, lengths ...int) error {
	if t := c.Input(i); t != nil && !slices.Contains(lengths, t.Len()) {
		return fmt.Errorf("input %d is %s: its number of elements must be in %v", i, t, lengths)
	}
	return nil
}

// sliceOrNil returns x[from:to], or nil for nil.
func sliceOrNil[T any](x []T, from, to int) []T {
	if x == nil {
		return nil
	}
	return x[from:to]
}

// cyclicAt returns element i of x repeated without end, or zero if x is empty.
func cyclicAt[T any](x []T, i int) (v T) {
	if len(x) > 0 {
		v = x[i%len(x)]
	}
	return v
}

// broadcastSourceIndex returns the index in a tensor of the element that becomes element i when the
// tensor is broadcast to a larger shape.
func broadcastSourceIndex(i int, shape, larger tensor.Shape) int {
	index, stride := 0, 1
	for axis := 1; axis <= len(shape); axis++ {
		size, stretched := shape[len(shape)-axis], larger[len(larger)-axis]
		index += i % stretched % size * stride
		i, stride = i/stretched, stride*size
	}
	return index
}

// broadcastInput returns input i broadcast to a shape: one row of its last width elements if all
// rows are the same, else all rows. It returns nil if the input is left out.
func broadcastInput[T tensor.Element](c *op.Call, i int, shape tensor.Shape,
	width int) ([]T, error) {
	t := c.Input(i)
	if t == nil {
		return nil, nil
	}
	if both, err := op.Broadcast(t.Shape(), shape); err != nil || !slices.Equal(both, shape) {
		return nil, fmt.Errorf("input %d is %s, and does not broadcast to %s", i, t, shape)
	}
	data, dims := tensor.Data[T](t), t.Shape()
	for len(dims) > 0 && dims[0] == 1 {
		dims = dims[1:]
	}
	tail := shape[len(shape)-len(dims):]
	if len(data) == width && tail.Product() == width {
		return data, nil
	}
	if tail.Product() > width {
		width = shape.Product()
	}
	all, err := op.Scratch[T](c, min(width, shape.Product()))
	if err != nil {
		return nil, err
	}
	return all, c.ParallelRanges(len(all), 1, func(_, from, to int) {
		for j := from; j < to; j++ {
			all[j] = data[broadcastSourceIndex(j, dims, shape)]
		}
	})
}

// cyclicRow returns row r of the result of broadcastInput.
func cyclicRow[T any](x []T, r, width int) []T { return x[r*width%len(x):][:width] }
