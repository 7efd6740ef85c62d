package digests

import (
	"math"
	"strings"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
)

const domain = "ai.onnx.ml."

// models returns all models by name. To test more, add one: those of the table must not change.
func models() map[string]*model {
	all := map[string]*model{}
	put := func(name string, opset int, build func(m *model)) {
		all[name] = newModel(opset)
		build(all[name])
		all[name].executor = onnx.Version1
		second := *all[name]
		second.executor = onnx.Version
		all[name+", second executor"] = &second
	}
	for _, typ := range []tensor.Type{tensor.Float32, tensor.Float64} {
		for name, build := range map[string]func(*model, tensor.Type){
			"functions": functions, "pairs": pairs, "reductions": reductions, "products": products,
		} {
			put(name+" of "+typ.String(), 17, func(m *model) { build(m, typ) })
		}
	}
	put("pairs of int64", 17, func(m *model) { pairs(m, tensor.Int64) })
	put("reductions of integers", 17, integerReductions)
	put("transformer block", 17, func(m *model) { transformer(m, dense) })
	put("transformer block in int8", 17, func(m *model) { transformer(m, quantizedDense) })
	for name, build := range map[string]func(*model){
		"casts": casts, "convolutional network": network, "convolutional network in int8": quantizedNetwork,
		"normalisations": normalisations, "resizing": resizing, "trees": trees,
		"linear models": linearModels, "support vector machines": svmModels,
	} {
		put(name, 21, build)
	}
	for name, build := range map[string]func(*model){
		"activations": activations, "recurrent networks": recurrent, "decoder": decoder,
		"term frequencies": termFrequencies,
	} {
		all[name] = newModel(24)
		all[name].executor = onnx.Version
		build(all[name])
	}
	return all
}

func functions(m *model, typ tensor.Type) {
	x := m.input(m.withSpecialValues(typ, 1, 1003))
	for op := range strings.FieldsSeq(`Abs Ceil Cos Erf Exp Floor HardSigmoid HardSwish LeakyRelu Log Neg
		Reciprocal Relu Round Sigmoid Sign Sin Softplus Sqrt Tanh`) {
		m.output(m.simpleNode(op, x))
	}
	m.output(m.simpleNode("Clip", x, m.weight(m.random(typ, 1))))
}

func pairs(m *model, typ tensor.Type) {
	a, b := m.input(m.withSpecialValues(typ, 1, 1003)), m.input(m.withSpecialValues(typ,
		len(specialValues), 1003))
	for op := range strings.FieldsSeq("Add Sub Mul Div Max Min Pow") {
		m.output(m.simpleNode(op, a, b), m.simpleNode(op, a, m.weight(m.random(typ, 4))))
	}
	m.output(m.node("Mod", attrs{"fmod": 1}, a, b), m.simpleNode("Sum", a, b, a))
	if typ.IsFloat() {
		m.output(m.simpleNode("Mean", a, b, a))
	}
}

func integerReductions(m *model) {
	for _, typ := range []tensor.Type{tensor.Int32, tensor.Int64, tensor.Uint64} {
		x := m.input(m.random(typ, 0, 9, 3))
		for op := range strings.FieldsSeq("L2 LogSum Mean") {
			m.output(m.node("Reduce"+op, attrs{"axes": []int{1}}, x))
		}
	}
}

func reductions(m *model, typ tensor.Type) {
	x := m.input(m.random(typ, 2, 5, 11, 37))
	rough := m.simpleNode("Reshape", m.input(m.withSpecialValues(typ, 1, 77)), m.ints(1, 11, 7))
	for _, x := range []string{x, rough} {
		for _, axis := range []int{1, 2} {
			for op := range strings.FieldsSeq("L1 L2 LogSum LogSumExp Max Mean Min Prod SumSquare") {
				m.output(m.node("Reduce"+op, attrs{"axes": []int{axis}}, x))
			}
			for op := range strings.FieldsSeq("Softmax LogSoftmax LpNormalization ArgMax ArgMin") {
				m.output(m.node(op, attrs{"axis": axis}, x))
			}
			m.output(m.simpleNode("ReduceSum", x, m.ints(0, int64(axis))))
			m.output(m.simpleNode("CumSum", x, m.weight(tensor.Scalar(int64(axis)))))
			m.output(m.multiOutputNode(2, "TopK", attrs{"axis": axis}, x, m.ints(4))...)
		}
	}
	number := func(v float32) string { return m.simpleNode("CastLike", m.scalar(v), x) }
	m.output(m.simpleNode("Range", m.simpleNode("Log", number(0.3)), number(9),
		m.simpleNode("Log", number(1.1))))
}

func products(m *model, typ tensor.Type) {
	a, b := m.input(m.random(typ, 1, 140, 300)), m.weight(m.random(typ, 1, 300, 19))
	m.output(m.simpleNode("MatMul", a, b), m.node("Gemm", attrs{"transA": 1}, b, b))
	m.output(m.node("Gemm", attrs{"alpha": 0.3, "beta": 1.7}, a, b, m.input(m.random(typ, 1, 140, 1))))
	tiny := m.input(m.random(typ, 0x1p-68, 20, 20)) // the products are subnormal in float32
	rough := m.simpleNode("Reshape", m.input(m.withSpecialValues(typ, 1, 50)), m.ints(25, 2))
	m.output(m.simpleNode("MatMul", tiny, tiny), m.node("Gemm", attrs{"transB": 1}, rough, rough))
}

func casts(m *model) {
	types := []tensor.Type{
		tensor.Float32, tensor.Float64, tensor.Int8, tensor.Uint8, tensor.Int16, tensor.Uint16,
		tensor.Int32, tensor.Uint32, tensor.Int64, tensor.Uint64,
	}
	for _, from := range types {
		x := m.input(m.withSpecialValues(from, 1, 701))
		for _, to := range append(types, tensor.Bool, tensor.String) {
			m.output(m.node("Cast", attrs{"to": int(to)}, x))
		}
	}
	x, scale := m.input(m.withSpecialValues(tensor.Float32, 1, 701)), m.scalar(0.04)
	for _, to := range types[2:6] {
		zero := m.weight(m.random(to, 0))
		m.output(m.simpleNode("DequantizeLinear", m.simpleNode("QuantizeLinear", x, scale, zero),
			scale, zero))
	}
}

// A layer multiplies x by k rows and n columns of weights.
type layer func(m *model, x string, k, n int) string

func dense(m *model, x string, k, n int) string {
	return m.simpleNode("Add", m.weight(m.floats(1, n)),
		m.simpleNode("MatMul", x, m.weight(m.floats(0.25, k, n))))
}

// quantizedDense has small weights, which have a kernel of their own, if it is square.
func quantizedDense(m *model, x string, k, n int) string {
	w, q := m.random(tensor.Int8, 0, k, n), m.multiOutputNode(3, "DynamicQuantizeLinear", nil, x)
	for i := 0; i < k*n && k == n; i++ {
		tensor.Data[int8](w)[i] /= 2
	}
	sums := m.node("Cast", attrs{"to": 1}, m.simpleNode("MatMulInteger", q[0], m.weight(w), q[2]))
	scales := m.simpleNode("Mul", q[1], m.weight(m.floats(0x1p-8, n)))
	return m.simpleNode("Add", m.weight(m.floats(1, n)), m.simpleNode("Mul", sums, scales))
}

// transformer is a block of BERT, as PyTorch exports it.
func transformer(m *model, dense layer) {
	const tokens, width, last = 21, 48, -1
	norm := func(x string) string {
		mean := func(x string) string { return m.node("ReduceMean", attrs{"axes": []int{last}}, x) }
		d := m.simpleNode("Sub", x, mean(x))
		y := m.simpleNode("Div", d, m.simpleNode("Sqrt", m.simpleNode("Add", mean(m.simpleNode("Pow", d, m.scalar(2))), m.scalar(1e-12))))
		return m.simpleNode("Add", m.simpleNode("Mul", y, m.weight(m.floats(2, width))), m.weight(m.floats(1, width)))
	}
	x := m.input(m.floats(1, 2, tokens, width))
	heads := func(order ...int) string {
		y := m.simpleNode("Reshape", dense(m, x, width, width), m.ints(2, tokens, 4, width/4))
		return m.node("Transpose", attrs{"perm": order}, y)
	}
	scores := m.simpleNode("Div", m.simpleNode("MatMul", heads(0, 2, 1, 3), heads(0, 2, 3, 1)),
		m.scalar(3.4641))
	y := m.simpleNode("MatMul", m.simpleNode("Softmax", scores), heads(0, 2, 1, 3))
	y = m.simpleNode("Reshape", m.node("Transpose", attrs{"perm": []int{0, 2, 1, 3}}, y), m.ints(2, tokens, width))
	x = norm(m.simpleNode("Add", dense(m, y, width, width), x))
	y = dense(m, x, width, 99)
	erf := m.simpleNode("Erf", m.simpleNode("Div", y, m.scalar(math.Sqrt2)))
	y = m.simpleNode("Mul", m.simpleNode("Mul", y, m.simpleNode("Add", erf, m.scalar(1))),
		m.scalar(0.5))
	m.output(norm(m.simpleNode("Add", dense(m, y, 99, width), x)))
}

// statistics returns x with the other inputs of a batch normalisation.
func statistics(m *model, x string, channels int) []string {
	some := func() string { return m.weight(m.floats(1, channels)) }
	return []string{x, some(), some(), some(), m.simpleNode("Abs", some())}
}

func network(m *model) {
	x := m.input(m.floats(1, 2, 3, 29, 27))
	x = m.node("Conv", attrs{"pads": []int{2, 2, 2, 2}, "strides": []int{2, 2}}, x,
		m.weight(m.floats(0.25, 36, 3, 5, 5)), m.weight(m.floats(1, 36)))
	x = m.simpleNode("Relu", m.simpleNode("BatchNormalization", statistics(m, x, 36)...))
	x = m.node("MaxPool", attrs{"kernel_shape": []int{3, 3}, "strides": []int{2, 2}, "ceil_mode": 1}, x)
	y := m.node("Conv", attrs{"auto_pad": "SAME_UPPER"}, x, m.weight(m.floats(0.125, 36, 36, 3, 3)))
	y = m.node("Conv", attrs{"auto_pad": "SAME_LOWER", "group": 36}, y, m.weight(m.floats(1, 36, 1, 2, 2)))
	x = m.node("AveragePool", attrs{"kernel_shape": []int{3, 2}, "pads": []int{1, 0, 1, 1}}, m.simpleNode("Add", x, y))
	y = m.simpleNode("Flatten", m.simpleNode("GlobalAveragePool", x))
	y = m.node("Gemm", attrs{"transB": 1}, y, m.weight(m.floats(1, 10, 36)), m.weight(m.floats(1, 10)))
	m.output(x, m.simpleNode("GlobalMaxPool", x), y)
}

func quantizedNetwork(m *model) {
	x := m.input(m.random(tensor.Uint8, 0, 1, 5, 13, 12))
	zero, none := m.weight(tensor.Scalar[uint8](120)), m.weight(tensor.Scalar[int8](0))
	filters := m.weight(m.random(tensor.Int8, 0, 18, 5, 3, 3))
	padded := attrs{"pads": []int{1, 1, 1, 1}}
	y := m.node("QLinearConv", padded, x, m.scalar(0.02), zero,
		filters, m.weight(m.floats(0x1p-6, 18)), none, m.scalar(0.2), zero)
	m.output(m.node("ConvInteger", padded, x, filters, zero), y)
	m.output(m.simpleNode("QLinearMatMul", y, m.scalar(0.2), zero,
		m.weight(m.random(tensor.Int8, 0, 12, 7)), m.scalar(0.003), none, m.scalar(0.11), none))
}

func normalisations(m *model) {
	x := m.input(m.floats(8, 3, 5, 21))
	m.output(m.multiOutputNode(3, "BatchNormalization", attrs{"training_mode": 1}, statistics(m, x, 5)...)...)
	m.output(m.multiOutputNode(3, "LayerNormalization", nil, x, m.weight(m.floats(1, 21)), m.weight(m.floats(1, 21)))...)
	single, double := m.withSpecialValues(tensor.Float32, 1,
		30), m.withSpecialValues(tensor.Float64, 1, 99)
	for _, x := range []string{x, m.input(single), m.input(double)} {
		m.output(m.simpleNode("Gelu", x), m.node("Gelu", attrs{"approximate": "tanh"}, x))
	}
}

func resizing(m *model) {
	x := m.input(m.floats(1, 2, 9, 14))
	region := m.weight(tensor.Vector[float32](0, 0.1, 0.3, 1, 0.9, 1.2))
	scales := m.weight(tensor.Vector[float32](1, 1.7, 0.45))
	for transform := range strings.FieldsSeq(`half_pixel half_pixel_symmetric pytorch_half_pixel
		align_corners asymmetric tf_crop_and_resize`) {
		for i, mode := range []string{"nearest", "linear", "cubic", "linear", "cubic"} {
			m.output(m.node("Resize", attrs{
				"mode": mode, "coordinate_transformation_mode": transform, "antialias": i / 3,
			}, x, region, scales))
		}
	}
}

var transforms = []string{"NONE", "SOFTMAX", "LOGISTIC", "SOFTMAX_ZERO", "PROBIT"}

// forest returns the attributes of 20 trees of depth 3, whose leaves vote for three targets.
func forest(m *model, prefix string) attrs {
	a, modes := attrs{}, []string{}
	put := func(name string, v int) {
		list, _ := a[name].([]int)
		a[name] = append(list, v)
	}
	for i := range 20 * 15 {
		tree, node, mode := i/15, i%15, "BRANCH_LEQ"
		put("nodes_treeids", tree)
		put("nodes_nodeids", node)
		put("nodes_featureids", int(m.source.Uint64()%6))
		put("nodes_truenodeids", (2*node+1)%15)
		put("nodes_falsenodeids", (2*node+2)%15)
		for target := 0; node >= 7 && target < 3; target++ {
			mode = "LEAF"
			put(prefix+"_treeids", tree)
			put(prefix+"_nodeids", node)
			put(prefix+"_ids", target)
		}
		modes = append(modes, mode)
	}
	a["nodes_modes"], a["nodes_values"] = modes, m.list(1, len(modes))
	a[prefix+"_weights"], a["base_values"] = m.list(0x1p-4, 20*8*3), []float32{0.3, 0.4, 0.5}
	return a
}

func trees(m *model) {
	x := m.input(m.floats(1, 70, 6))
	for i, transform := range transforms {
		classes, targets := forest(m, "class"), forest(m, "target")
		classes["classlabels_int64s"], classes["post_transform"] = []int{1, 2, 3}, transform
		targets["n_targets"], targets["aggregate_function"] = 3, []string{"SUM", "AVERAGE", "MIN", "MAX"}[i%4]
		m.output(m.multiOutputNode(2, domain+"TreeEnsembleClassifier", classes, x)...)
		m.output(m.node(domain+"TreeEnsembleRegressor", targets, x))
	}
	m.output(m.node(domain+"TreeEnsemble", attrs{
		"n_targets": 2, "post_transform": 1, "tree_roots": []int{0, 1},
		"nodes_featureids": []int{0, 1}, "nodes_modes": tensor.Vector[uint8](0, 3),
		"nodes_splits":    m.random(tensor.Float64, 1, 2),
		"nodes_trueleafs": []int{1, 1}, "nodes_truenodeids": []int{0, 1},
		"nodes_falseleafs": []int{1, 1}, "nodes_falsenodeids": []int{2, 3},
		"leaf_targetids": []int{0, 0, 1, 1}, "leaf_weights": m.random(tensor.Float64, 1, 4),
	}, m.input(m.random(tensor.Float64, 1, 9, 2))))
}

func linearModels(m *model) {
	x := m.input(m.floats(4, 30, 13))
	x = m.node(domain+"Scaler", attrs{"offset": m.list(1, 13), "scale": m.list(1, 13)}, x)
	for _, norm := range []string{"MAX", "L1", "L2"} {
		m.output(m.node(domain+"Normalizer", attrs{"norm": norm}, x))
	}
	for _, transform := range transforms {
		m.output(m.multiOutputNode(2, domain+"LinearClassifier", attrs{
			"classlabels_strings": []string{"a", "b", "c"}, "post_transform": transform,
			"coefficients": m.list(0.25, 3*13), "intercepts": m.list(1, 3),
		}, x)...)
	}
	m.output(m.node(domain+"LinearRegressor", attrs{"coefficients": m.list(1, 13), "intercepts": m.list(1, 1)}, x))
}

func svmModels(m *model) {
	x := m.input(m.floats(1, 20, 7))
	for _, kernel := range []string{"LINEAR", "POLY", "RBF", "SIGMOID"} {
		params, vectors := []float32{0.3, 0.2, 3}, m.list(1, 12*7)
		m.output(m.multiOutputNode(2, domain+"SVMClassifier", attrs{
			"kernel_type": kernel, "kernel_params": params, "support_vectors": vectors,
			"classlabels_ints": []int{1, 2, 3}, "vectors_per_class": []int{3, 4, 5},
			"coefficients": m.list(1, 2*12), "rho": m.list(1, 3), "prob_a": m.list(2, 3), "prob_b": m.list(1, 3),
		}, x)...)
		m.output(m.node(domain+"SVMRegressor", attrs{
			"kernel_type": kernel, "kernel_params": params, "support_vectors": vectors,
			"n_supports": 12, "coefficients": m.list(1, 12), "rho": m.list(1, 1),
		}, x))
	}
}
