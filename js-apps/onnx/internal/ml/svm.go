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

const machineAttrs = "coefficients kernel_params kernel_type post_transform rho support_vectors "

var machines = []op.Operator{
	{
		Name: "SVMClassifier", MaxOut: 2, Results: classifierTypes, Build: svmClassifier,
		Attrs: machineAttrs + "classlabels_ints classlabels_strings " +
			"prob_a prob_b vectors_per_class",
	},
	{
		Name: "SVMRegressor", Results: floats, Build: svmRegressor,
		Attrs: machineAttrs + "n_supports one_class",
	},
}

// The kernel functions of a support vector machine.
const (
	linearKernel = iota
	polynomialKernel
	radialKernel
	sigmoidKernel
)

// supports compares a row with each support vector.
type supports struct {
	count, features       int
	kind                  int
	gamma, offset, degree float32
	products              *linear   // for all kinds but the radial one
	byFeature             []float32 // for that: the vectors as columns
}

func newSupports(n *op.Node, vectors []float32, count int) (s *supports, err error) {
	params := n.Floats("kernel_params")
	if count < 1 || len(vectors) == 0 || len(vectors)%count != 0 ||
		len(params) != 0 && len(params) != 3 {
		return nil, errLengths
	}
	s = &supports{count: count, features: len(vectors) / count}
	if len(params) > 0 {
		s.gamma, s.offset, s.degree = params[0], params[1], params[2]
	}
	s.kind = option(n, "kernel_type", "LINEAR", "POLY", "RBF", "SIGMOID")
	if s.kind != radialKernel {
		s.products, err = newLinear(n, vectors, nil, count)
	} else if err = n.Reserve(4 * int64(len(vectors))); err == nil {
		s.byFeature = make([]float32, len(vectors))
		kernel.Transpose(s.byFeature, count, vectors, s.features, count, s.features)
	}
	return s, err
}

// each calls f with the values of the kernel function for each row.
func (s *supports) each(
	c *op.Call, x table[float32], f func(row int, values []float32) error,
) error {
	room, err := op.Scratch[float32](c, 2, s.count)
	for i := 0; i < x.rows && err == nil; i++ {
		values := room[:s.count]
		if s.kind == radialKernel {
			s.radial(values, room[s.count:], x.row(i))
		} else {
			s.ofProducts(values, x.row(i))
		}
		err = cmp.Or(f(i, values), c.Work(s.count*s.features))
	}
	return err
}

// radial adds the squares of the differences in the order of the features.
func (s *supports) radial(values, difference, row []float32) {
	clear(values)
	for i, v := range row {
		kernel.SubScalar(difference, s.byFeature[i*s.count:][:s.count], v)
		kernel.Mul(difference, difference, difference)
		kernel.Add(values, values, difference)
	}
	kernel.MulScalar(values, values, -s.gamma)
	kernel.Exp(values, values)
}

func (s *supports) ofProducts(values, row []float32) {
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

// dot adds products in float64, from left to right.
func dot[T tensor.Float](a, b []T) (sum float64) {
	for i, v := range a {
		sum += float64(float64(v) * float64(b[i]))
	}
	return sum
}

func svmRegressor(n *op.Node) (op.Func, error) {
	wantNumbers(n)
	vectors, weights, rho := n.Floats("support_vectors"), keep(n, "coefficients"), keep(n, "rho")
	count, oneClass, after := n.Int("n_supports", 0), n.Bool("one_class", false), transformOf(n)
	if count == 0 { // the coefficients are the one vector of a linear model
		vectors, weights, count = weights, []float32{1}, 1
		delete(n.Attrs, "kernel_type")
	}
	if len(weights) != count || len(rho) == 0 {
		return nil, errLengths
	}
	s, err := newSupports(n, vectors, count)
	return func(c *op.Call) error {
		x, err1 := samples(c, s.features)
		out, err2 := newTable[float32](c, 0, x.rows, 1)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		err := s.each(c, x, func(i int, values []float32) error {
			if out.data[i] = float32(dot(weights, values) + float64(rho[0])); oneClass {
				out.data[i] = side(out.data[i])
			}
			return nil
		})
		return cmp.Or(err, finish(c, after, out))
	}, err
}

func side(margin float32) float32 {
	if margin > 0 {
		return 1
	}
	return -1
}

// contest is a classifier in which each pair of classes has a margin, and its winner gets a vote.
type contest struct {
	classifier
	*supports
	classes      int
	starts       []int     // of each class's vectors, and their end
	weights      []float32 // a row for each class but one, a column for each vector
	rho          []float32 // by pair
	probA, probB []float32 // by pair, or none
}

func svmClassifier(n *op.Node) (_ op.Func, err error) {
	k := newClassifier(n)
	m := &contest{
		classifier: k, classes: k.labels.Len(), starts: []int{0}, weights: keep(n, "coefficients"),
		rho: keep(n, "rho"), probA: keep(n, "prob_a"), probB: keep(n, "prob_b"),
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
		l, err := newLinear(n, m.weights, slices.Repeat(m.rho[:1], m.classes), m.classes)
		if err != nil {
			return nil, err
		}
		return l.classify(k)
	}
	if m.classes < 2 || len(m.starts) != m.classes+1 || len(m.rho) != m.classes*(m.classes-1)/2 ||
		len(m.weights) != (m.classes-1)*count || len(m.probA) != len(m.probB) ||
		len(m.probA) != 0 && len(m.probA) != len(m.rho) {
		return nil, errLengths
	}
	m.supports, err = newSupports(n, n.Floats("support_vectors"), count)
	return m.run, err
}

// run gives probabilities if the model has their parameters, and otherwise the pairs' margins.
func (m *contest) run(c *op.Call) error {
	columns, pairs := max(len(m.rho), 2), 0
	if len(m.probA) > 0 {
		columns, pairs = m.classes, m.classes
	}
	x, err1 := samples(c, m.features)
	scores, err2 := newTable[float32](c, 1, x.rows, columns)
	votes, err3 := newTable[float32](c, -1, x.rows, m.classes)
	margins, err4 := op.Scratch[float32](c, len(m.rho))
	room, err5 := newTable[float64](c, -1, pairs+2, pairs)
	if err := cmp.Or(err1, err2, err3, err4, err5); err != nil {
		return err
	}
	err := m.each(c, x, func(i int, values []float32) error {
		m.vote(votes.row(i), margins, values)
		if len(m.probA) > 0 {
			return m.couple(c, scores.row(i), margins, room)
		}
		if copy(scores.row(i)[columns-len(margins):], margins) == 1 {
			complete(scores.row(i), 0)
		}
		return c.Work(len(m.weights))
	})
	if err != nil {
		return err
	}
	return m.decide(c, votes, scores)
}

func (m *contest) vote(votes, margins, values []float32) {
	clear(votes)
	share := func(class, row int) float64 {
		from, to := m.starts[class], m.starts[class+1]
		return dot(values[from:to], m.weights[row*m.count+from:])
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

// couple turns the pairs' margins into probabilities, by the second method of Wu, Lin and Weng
// (2004): it lowers pᵀQp one coordinate at a time. It stops where LIBSVM does, with which
// scikit-learn computes them. room has Q's rows, and two more.
func (m *contest) couple(c *op.Call, out, margins []float32, room table[float64]) error {
	m.disagreement(room, margins)
	p, qp := room.row(m.classes), room.row(m.classes+1)
	array.Fill(p, 1/float64(m.classes))
	for range 100 {
		for i := range qp {
			qp[i] = dot(room.row(i), p)
		}
		level, near := dot(p, qp), 0.005/float64(m.classes)
		if !slices.ContainsFunc(qp, func(v float64) bool { return math.Abs(v-level) >= near }) {
			break
		}
		for i := range p {
			q := room.row(i)
			step := (dot(p, qp) - qp[i]) / q[i]
			p[i] += step
			for j := range p {
				p[j], qp[j] = p[j]/(1+step), (qp[j]+float64(step*q[j]))/(1+step)
			}
		}
		if err := c.Work(len(room.data)); err != nil {
			return err
		}
	}
	for i, v := range p {
		out[i] = float32(v)
	}
	return nil
}

// disagreement fills Q from the probability that i wins against j.
func (m *contest) disagreement(q table[float64], margins []float32) {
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
