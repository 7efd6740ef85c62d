// v2_test.go has the models of operators that concordat-onnx/2 added.

package digests

import (
	"strings"

	"concordat/js-apps/onnx/tensor"
)

func activations(m *model) {
	for _, typ := range []tensor.Type{tensor.Float32, tensor.Float64} {
		x := m.input(m.withSpecialValues(typ, 1, 1003))
		for op := range strings.FieldsSeq("Elu Selu Celu Swish ThresholdedRelu") {
			m.output(m.simpleNode(op, x), m.node(op, attrs{"alpha": 0.3}, x))
		}
		m.output(m.simpleNode("Mish", x), m.simpleNode("Softsign", x),
			m.node("Shrink", attrs{"bias": 0.3}, x),
			m.simpleNode("PRelu", x, m.weight(m.random(typ, 1, 1003))),
			m.node("Cast", attrs{"to": 10}, x))
	}
}

func recurrent(m *model) {
	const steps, batch, features, size = 5, 3, 7, 19
	x := m.input(m.floats(2, steps, batch, features))
	lengths := m.input(tensor.Vector[int32](5, 2, 0))
	state := m.input(m.floats(1, 2, batch, size))
	inputs := func(gates int) []string {
		return []string{
			x, m.weight(m.floats(1, 2, gates*size, features)),
			m.weight(m.floats(1, 2, gates*size, size)),
			m.weight(m.floats(1, 2, 2*gates*size)), lengths, state,
		}
	}
	const both = "bidirectional"
	m.output(m.multiOutputNode(2, "RNN", attrs{"direction": both, "clip": 1.5}, inputs(1)...)...)
	for linear := range 2 {
		a := attrs{"direction": both, "linear_before_reset": linear}
		m.output(m.multiOutputNode(2, "GRU", a, inputs(3)...)...)
	}
	m.output(m.multiOutputNode(3, "LSTM", attrs{"direction": both},
		append(inputs(4), state, m.weight(m.floats(1, 2, 3*size)))...)...)
}

func decoder(m *model) {
	channels := func() string { return m.weight(m.floats(2, 6)) }
	a := attrs{"group": 2, "strides": []int{2, 1}, "pads": []int{1, 0, 0, 1}, "dilations": []int{1, 2}}
	y := m.node("ConvTranspose", a, m.input(m.floats(2, 2, 10, 9, 7)),
		m.weight(m.floats(1, 10, 3, 3, 3)), channels())
	m.output(y, m.node("GroupNormalization", attrs{"num_groups": 2}, y, channels(), channels()),
		m.simpleNode("InstanceNormalization", y, channels(), channels()))
}

func termFrequencies(m *model) {
	texts := m.node("StringNormalizer", attrs{"case_change_action": "LOWER"},
		m.input(tensor.Vector("A b, a B a! É", "", "b b b b b b b")))
	tokens := m.node("com.microsoft.Tokenizer", attrs{"tokenexp": `\pL+`, "pad_value": "#"}, texts)
	for mode := range strings.FieldsSeq("TF IDF TFIDF") {
		m.output(m.node("TfIdfVectorizer", attrs{
			"mode": mode, "min_gram_length": 1, "max_gram_length": 2, "max_skip_count": 1,
			"pool_strings": strings.Fields("a b é a b b b"), "ngram_counts": []int{0, 3},
			"ngram_indexes": []int{4, 3, 2, 1, 0}, "weights": m.list(4, 5),
		}, tokens))
	}
}
