package ml

import (
	"cmp"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

const svmAttrs = "coefficients kernel_params kernel_type post_transform rho support_vectors "

var svmOperators = []op.Operator{
	{
		Name: "SVMClassifier", MaxOut: 2, Results: classifierTypes, Build: buildSVMClassifier,
		Attrs: svmAttrs + "classlabels_ints classlabels_strings " +
			"prob_a prob_b vectors_per_class",
	},
	{
		Name: "SVMRegressor", Results: float32Results, Build: buildSVMRegressor,
		Attrs: svmAttrs + "n_supports one_class",
	},
}

// The kernel functions of a support vector machine.
const (
	linearKernel = iota
	polynomialKernel
	radialKernel
	sigmoidKernel
)

// supportVectors compares a row with each support vector.
type supportVectors struct {
	count, features       int
	kind                  int
	gamma, offset, degree float32
	products              *linearModel // for all kinds but the radial one
	byFeature             []float32    // for that: the vectors as columns
}

func newSupportVectors(n *op.Node, vectors []float32, count int) (s *supportVectors, err error) {
	params := n.Floats("kernel_params")
	if count < 1 || len(vectors) == 0 || len(vectors)%count != 0 ||
		len(params) != 0 && len(params) != 3 {
		return nil, errLengths
	}
	s = &supportVectors{count: count, features: len(vectors) / count}
	if len(params) > 0 {
		s.gamma, s.offset, s.degree = params[0], params[1], params[2]
	}
	s.kind = enumAttr(n, "kernel_type", "LINEAR", "POLY", "RBF", "SIGMOID")
	if s.kind != radialKernel {
		s.products, err = newLinearModel(n, vectors, nil, count)
	} else if err = n.Reserve(4 * int64(len(vectors))); err == nil {
		s.byFeature = make([]float32, len(vectors))
		kernel.Transpose(s.byFeature, count, vectors, s.features, count, s.features)
	}
	return s, err
}

// forEachKernelRow calls f with the values of the kernel function for each row.
func (s *supportVectors) forEachKernelRow(
	c *op.Call, x rowMatrix[float32], f func(row int, values []float32) error,
) error {
	scratch, err := op.Scratch[float32](c, 2, s.count)
	for i := 0; i < x.rows && err == nil; i++ {
		values := scratch[:s.count]
		if s.kind == radialKernel {
			s.radialValues(values, scratch[s.count:], x.row(i))
		} else {
			s.dotProductValues(values, x.row(i))
		}
		err = cmp.Or(f(i, values), c.CountWork(s.count*s.features))
	}
	return err
}

// radialValues adds the squares of the differences in the order of the features.
func (s *supportVectors) radialValues(values, difference, row []float32) {
	clear(values)
	for i, v := range row {
		kernel.SubScalar(difference, s.byFeature[i*s.count:][:s.count], v)
		kernel.Mul(difference, difference, difference)
		kernel.Add(values, values, difference)
	}
	kernel.MulScalar(values, values, -s.gamma)
	kernel.Exp(values, values)
}

func (s *supportVectors) dotProductValues(values, row []float32) {
	kernel.MatMul(values, s.count, row, s.features, 1, s.products.weights, nil)
	if s.kind == linearKernel {
		return
	}
	kernel.MulScalar(values, values, s.gamma)
	kernel.AddScalar(values, values, s.offset)
	if s.kind == sigmoidKernel {
		kernel.Tanh(values, values)
		return
	}
	for i, v := range values {
		values[i] = kernel.Pow(v, s.degree)
	}
}

// dotProduct adds products in float64, from left to right.
func dotProduct[T tensor.Float](a, b []T) (sum float64) {
	for i, v := range a {
		sum += float64(float64(v) * float64(b[i]))
	}
	return sum
}

func buildSVMRegressor(n *op.Node) (op.Func, error) {
	requireNumbers(n)
	vectors, weights, rho := n.Floats("support_vectors"), retainFloatsAttr(n, "coefficients"),
		retainFloatsAttr(n, "rho")
	count, oneClass, after := n.Int("n_supports", 0), n.Bool("one_class",
		false), readPostTransform(n)
	if count == 0 { // the coefficients are the one vector of a linear model
		vectors, weights, count = weights, []float32{1}, 1
		delete(n.Attrs, "kernel_type")
	}
	if len(weights) != count || len(rho) == 0 {
		return nil, errLengths
	}
	s, err := newSupportVectors(n, vectors, count)
	return func(c *op.Call) error {
		x, err1 := inputSamples(c, s.features)
		out, err2 := newRowMatrix[float32](c, 0, x.rows, 1)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		err := s.forEachKernelRow(c, x, func(i int, values []float32) error {
			if out.data[i] = float32(dotProduct(weights, values) + float64(rho[0])); oneClass {
				out.data[i] = marginSign(out.data[i])
			}
			return nil
		})
		return cmp.Or(err, applyPostTransform(c, after, out))
	}, err
}

func marginSign(margin float32) float32 {
	if margin > 0 {
		return 1
	}
	return -1
}

// oneVsOneSVM is a classifier in which each pair of classes has a margin, and its winner gets a
// vote.
type oneVsOneSVM struct {
	classifier
	*supportVectors
	classes      int
	starts       []int     // of each class's vectors, and their end
	weights      []float32 // a row for each class but one, a column for each vector
	rho          []float32 // by pair
	probA, probB []float32 // by pair, or none
}

func buildSVMClassifier(n *op.Node) (_ op.Func, err error) {
	k := newClassifier(n)
	m := &oneVsOneSVM{
		classifier: k, classes: k.labels.Len(), starts: []int{0},
		weights: retainFloatsAttr(n, "coefficients"),
		rho:     retainFloatsAttr(n, "rho"), probA: retainFloatsAttr(n, "prob_a"),
		probB: retainFloatsAttr(n, "prob_b"),
	}
	count := 0
	for _, size := range n.Ints("vectors_per_class") {
		if size < 0 || size > len(m.weights) {
			return nil, errLengths
		}
		count += size
		m.starts = append(m.starts, count)
	}
	if count == 0 && len(m.rho) > 0 {
		l, err := newLinearModel(n, m.weights, slices.Repeat(m.rho[:1], m.classes), m.classes)
		if err != nil {
			return nil, err
		}
		return l.buildClassifier(k)
	}
	if m.classes < 2 || len(m.starts) != m.classes+1 || len(m.rho) != m.classes*(m.classes-1)/2 ||
		len(m.weights) != (m.classes-1)*count || len(m.probA) != len(m.probB) ||
		len(m.probA) != 0 && len(m.probA) != len(m.rho) {
		return nil, errLengths
	}
	m.supportVectors, err = newSupportVectors(n, n.Floats("support_vectors"), count)
	return m.run, err
}

// run gives probabilities if the model has their parameters, and otherwise the pairs' margins.
func (m *oneVsOneSVM) run(c *op.Call) error {
	columns, pairs := max(len(m.rho), 2), 0
	if len(m.probA) > 0 {
		columns, pairs = m.classes, m.classes
	}
	x, err1 := inputSamples(c, m.features)
	scores, err2 := newRowMatrix[float32](c, 1, x.rows, columns)
	votes, err3 := newRowMatrix[float32](c, -1, x.rows, m.classes)
	margins, err4 := op.Scratch[float32](c, len(m.rho))
	scratch, err5 := newRowMatrix[float64](c, -1, pairs+2, pairs)
	if err := cmp.Or(err1, err2, err3, err4, err5); err != nil {
		return err
	}
	err := m.forEachKernelRow(c, x, func(i int, values []float32) error {
		m.voteByPairs(votes.row(i), margins, values)
		if len(m.probA) > 0 {
			return m.coupleProbabilities(c, scores.row(i), margins, scratch)
		}
		if copy(scores.row(i)[columns-len(margins):], margins) == 1 {
			fillComplementScores(scores.row(i), 0)
		}
		return c.CountWork(len(m.weights))
	})
	if err != nil {
		return err
	}
	return m.assignLabels(c, votes, scores)
}

func (m *oneVsOneSVM) voteByPairs(votes, margins, values []float32) {
	clear(votes)
	share := func(class, row int) float64 {
		from, to := m.starts[class], m.starts[class+1]
		return dotProduct(values[from:to], m.weights[row*m.count+from:])
	}
	pair := 0
	for i := range m.classes {
		for j := i + 1; j < m.classes; j, pair = j+1, pair+1 {
			margin := share(i, j-1) + share(j, i) + float64(m.rho[pair])
			if margins[pair] = float32(margin); margin > 0 {
				votes[i]++
			} else {
				votes[j]++
			}
		}
	}
}

// coupleProbabilities turns the pairs' margins into probabilities, by the second method of Wu, Lin
// and Weng (2004): it lowers pᵀQp one coordinate at a time. It stops where LIBSVM does, with which
// scikit-learn computes them. scratch has Q's rows, and two more.
func (m *oneVsOneSVM) coupleProbabilities(c *op.Call, out, margins []float32,
	scratch rowMatrix[float64]) error {
	m.fillCouplingMatrix(scratch, margins)
	p, qp := scratch.row(m.classes), scratch.row(m.classes+1)
	array.Fill(p, 1/float64(m.classes))
	for range 100 {
		for i := range qp {
			qp[i] = dotProduct(scratch.row(i), p)
		}
		level, near := dotProduct(p, qp), 0.005/float64(m.classes)
		if !slices.ContainsFunc(qp, func(v float64) bool { return math.Abs(v-level) >= near }) {
			break
		}
		for i := range p {
			q := scratch.row(i)
			step := (dotProduct(p, qp) - qp[i]) / q[i]
			p[i] += step
			for j := range p {
				p[j], qp[j] = p[j]/(1+step), (qp[j]+float64(step*q[j]))/(1+step)
			}
		}
		if err := c.CountWork(len(scratch.data)); err != nil {
			return err
		}
	}
	for i, v := range p {
		out[i] = float32(v)
	}
	return nil
}

// fillCouplingMatrix fills Q from the probability that i wins against j.
func (m *oneVsOneSVM) fillCouplingMatrix(q rowMatrix[float64], margins []float32) {
	clear(q.data)
	pair := 0
	for i := range m.classes {
		for j := i + 1; j < m.classes; j, pair = j+1, pair+1 {
			logit := float32(margins[pair]*m.probA[pair]) + m.probB[pair]
			wins := min(max(kernel.Sigmoid64(-float64(logit)), 1e-7), 1-1e-7)
			loses := 1 - wins
			q.row(i)[i] += float64(loses * loses)
			q.row(j)[j] += float64(wins * wins)
			q.row(i)[j], q.row(j)[i] = -wins*loses, -wins*loses
		}
	}
}
