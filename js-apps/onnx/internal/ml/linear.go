package ml

import (
	"cmp"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
)

var linears = []op.Operator{
	{
		Name: "LinearClassifier", MaxOut: 2, Results: classifierTypes, Build: linearClassifier,
		Attrs: "classlabels_ints classlabels_strings coefficients intercepts " +
			"multi_class post_transform",
	},
	{
		Name: "LinearRegressor", Results: floats, Build: linearRegressor,
		Attrs: "coefficients intercepts post_transform targets",
	},
}

// linear is a matrix with a column for each target, and a bias.
type linear struct {
	features, targets int
	weights           kernel.Matrix
	bias              []float32 // may be nil
}

// newLinear packs coefficients, which have a row for each target.
func newLinear(n *op.Node, coefficients, bias []float32, targets int) (*linear, error) {
	if targets < 1 || len(coefficients) == 0 || len(coefficients)%targets != 0 ||
		len(bias) != 0 && len(bias) != targets {
		return nil, errLengths
	}
	l := &linear{features: len(coefficients) / targets, targets: targets}
	size := kernel.PackedLen(l.features, targets)
	if err := n.Reserve(4 * int64(size+len(bias))); err != nil {
		return nil, err
	}
	l.weights = kernel.Pack(make([]float32, size), coefficients, l.features, targets, 1, l.features)
	l.bias = append(l.bias, bias...)
	return l, nil
}

// scores makes output i, and fills its last columns.
func (l *linear) scores(c *op.Call, i, columns int) (table[float32], error) {
	x, err := samples(c, l.features)
	if err != nil {
		return x, err
	}
	out, err := newTable[float32](c, i, x.rows, columns)
	for at := 0; at < x.rows && err == nil; at += kernel.RowBlock {
		rows := min(kernel.RowBlock, x.rows-at)
		kernel.MatMul(out.data[at*columns+columns-l.targets:], columns,
			x.data[at*l.features:], l.features, rows, l.weights, l.bias)
		err = c.Err()
	}
	return out, err
}

// classify gives the Func of a classifier. One target for two labels is the second one's margin.
func (l *linear) classify(k classifier) (op.Func, error) {
	binary := l.targets == 1 && k.labels.Len() == 2
	if !binary && l.targets != k.labels.Len() {
		return nil, errLengths
	}
	return func(c *op.Call) error {
		scores, err := l.scores(c, 1, k.labels.Len())
		if err != nil {
			return err
		}
		if binary {
			complete(scores.data, 0)
		}
		return k.decide(c, scores, scores)
	}, nil
}

func linearClassifier(n *op.Node) (op.Func, error) {
	k, bias := newClassifier(n), n.Floats("intercepts")
	l, err := newLinear(n, n.Floats("coefficients"), bias, cmp.Or(len(bias), k.labels.Len()))
	if err != nil {
		return nil, err
	}
	return l.classify(k)
}

func linearRegressor(n *op.Node) (op.Func, error) {
	wantNumbers(n)
	after := transformOf(n)
	l, err := newLinear(n, n.Floats("coefficients"), n.Floats("intercepts"), n.Int("targets", 1))
	return func(c *op.Call) error {
		scores, err := l.scores(c, 0, l.targets)
		if err != nil {
			return err
		}
		return finish(c, after, scores)
	}, err
}
