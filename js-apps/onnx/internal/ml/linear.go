package ml

import (
	"cmp"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
)

var linearOperators = []op.Operator{
	{
		Name: "LinearClassifier", MaxOut: 2, Results: classifierTypes, Build: buildLinearClassifier,
		Attrs: "classlabels_ints classlabels_strings coefficients intercepts " +
			"multi_class post_transform",
	},
	{
		Name: "LinearRegressor", Results: float32Results, Build: buildLinearRegressor,
		Attrs: "coefficients intercepts post_transform targets",
	},
}

// linearModel is a matrix with a column for each target, and a bias.
type linearModel struct {
	features, targets int
	weights           kernel.Matrix
	bias              []float32 // may be nil
}

// newLinearModel packs coefficients, which have a row for each target.
func newLinearModel(n *op.Node, coefficients, bias []float32, targets int) (*linearModel, error) {
	if targets < 1 || len(coefficients) == 0 || len(coefficients)%targets != 0 ||
		len(bias) != 0 && len(bias) != targets {
		return nil, errLengths
	}
	l := &linearModel{features: len(coefficients) / targets, targets: targets}
	size := kernel.PackedLen(l.features, targets)
	if err := n.Reserve(4 * int64(size+len(bias))); err != nil {
		return nil, err
	}
	l.weights = kernel.Pack(make([]float32, size), coefficients, l.features, targets, 1, l.features)
	l.bias = append(l.bias, bias...)
	return l, nil
}

// computeScores makes output i, and fills its last columns.
func (l *linearModel) computeScores(c *op.Call, i, columns int) (rowMatrix[float32], error) {
	x, err := inputSamples(c, l.features)
	if err != nil {
		return x, err
	}
	out, err := newRowMatrix[float32](c, i, x.rows, columns)
	for at := 0; at < x.rows && err == nil; at += kernel.RowBlock {
		rows := min(kernel.RowBlock, x.rows-at)
		kernel.MatMul(out.data[at*columns+columns-l.targets:], columns,
			x.data[at*l.features:], l.features, rows, l.weights, l.bias)
		err = c.Err()
	}
	return out, err
}

// buildClassifier gives the Func of a classifier. One target for two labels is the second one's
// margin.
func (l *linearModel) buildClassifier(k classifier) (op.Func, error) {
	binary := l.targets == 1 && k.labels.Len() == 2
	if !binary && l.targets != k.labels.Len() {
		return nil, errLengths
	}
	return func(c *op.Call) error {
		scores, err := l.computeScores(c, 1, k.labels.Len())
		if err != nil {
			return err
		}
		if binary {
			fillComplementScores(scores.data, 0)
		}
		return k.assignLabels(c, scores, scores)
	}, nil
}

func buildLinearClassifier(n *op.Node) (op.Func, error) {
	k, bias := newClassifier(n), n.Floats("intercepts")
	l, err := newLinearModel(n, n.Floats("coefficients"), bias, cmp.Or(len(bias), k.labels.Len()))
	if err != nil {
		return nil, err
	}
	return l.buildClassifier(k)
}

func buildLinearRegressor(n *op.Node) (op.Func, error) {
	requireNumbers(n)
	after := readPostTransform(n)
	l, err := newLinearModel(n, n.Floats("coefficients"), n.Floats("intercepts"),
		n.Int("targets", 1))
	return func(c *op.Call) error {
		scores, err := l.computeScores(c, 0, l.targets)
		if err != nil {
			return err
		}
		return applyPostTransform(c, after, scores)
	}, err
}
