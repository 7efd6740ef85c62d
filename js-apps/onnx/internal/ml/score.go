package ml

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// postTransform is what is done to scores at the end. The numbers are those of TreeEnsemble.
type postTransform int

const (
	none postTransform = iota
	softmax
	logistic
	softmaxZero
	probit
)

func readPostTransform(n *op.Node) postTransform {
	i := enumAttr(n, "post_transform", "NONE", "SOFTMAX", "LOGISTIC", "SOFTMAX_ZERO", "PROBIT")
	return postTransform(i)
}

// applyPostTransform transforms scores in place.
func applyPostTransform[T tensor.Float](c *op.Call, how postTransform, scores rowMatrix[T]) error {
	x := scores.data
	switch how {
	case logistic:
		return array.Map(c, x, x, kernelOrFallback[T](kernel.Sigmoid, kernel.Sigmoid64))
	case probit:
		return array.Map(c, x, x, kernelOrFallback[T](nil, normalQuantile))
	case softmax, softmaxZero:
		return softmaxRows(c, scores, how == softmaxZero)
	}
	return nil
}

// kernelOrFallback returns a float32 kernel if it fits T, or else applies a function of float64.
func kernelOrFallback[T tensor.Float](
	single func(dst, x []float32), double func(float64) float64,
) func(dst, x []T) {
	if f, ok := any(single).(func(dst, x []T)); ok && f != nil {
		return f
	}
	return func(dst, x []T) {
		for i, v := range x {
			dst[i] = T(double(float64(v)))
		}
	}
}

// softmaxRows is softmax for each row, with a sum from left to right. With skipZeros, scores near
// zero stay zero.
func softmaxRows[T tensor.Float](c *op.Call, scores rowMatrix[T], skipZeros bool) error {
	for row := range slices.Chunk(scores.data, scores.columns) {
		top := row[argMax(row)]
		for i, v := range row {
			if row[i] = v - top; skipZeros && math.Abs(float64(v)) <= 1e-7 {
				row[i] = T(math.Inf(-1))
			}
		}
	}
	err := array.Map(c, scores.data, scores.data, kernelOrFallback[T](kernel.Exp, kernel.Exp64))
	for row := range slices.Chunk(scores.data, scores.columns) {
		var sum T
		for _, v := range row {
			sum += v
		}
		divideRow(row, row, sum)
	}
	return err
}

// divideRow copies x if the divisor is zero.
func divideRow[T tensor.Float](dst, x []T, by T) {
	if by == 0 {
		by = 1
	}
	for i, v := range x {
		dst[i] = v / by
	}
}

// normalQuantile inverts the normal distribution by Winitzki's approximation, as ONNX's reference
// does.
func normalQuantile(p float64) float64 {
	const a = 0.147
	x := float64(2*p) - 1
	log := kernel.Log64((1 - x) * (1 + x))
	mid := 2/(math.Pi*a) + float64(0.5*log)
	root := math.Sqrt(math.Sqrt(float64(mid*mid)-log/a) - mid)
	if x < 0 {
		root = -root
	}
	return math.Sqrt2 * root
}

// argMax returns the index of the first greatest element.
func argMax[T tensor.Number](row []T) (best int) {
	top := row[0]
	for i, v := range row {
		if v > top {
			best, top = i, v
		}
	}
	return best
}

// classLabels returns the labels of a classifier or a ZipMap.
func classLabels(n *op.Node) *tensor.Tensor {
	t := requireListAttr(n, labelAttributes...)
	if t.Type() == tensor.Float32 {
		n.Fail(errors.New("labels are integers or strings"))
	}
	return t
}

var labelAttributes = []string{"classlabels_strings", "classlabels_ints", "classlabels_int64s"}

func classifierTypes(n *op.Node) []tensor.Type {
	return []tensor.Type{classLabels(n).Type(), tensor.Float32}
}

// classifier has what all classifiers share. Their outputs are a label and scores for each row.
type classifier struct {
	labels *tensor.Tensor
	after  postTransform
}

func newClassifier(n *op.Node) classifier {
	requireNumbers(n)
	k := classifier{classLabels(n), readPostTransform(n)}
	n.Fail(n.Reserve(k.labels.Size()))
	return k
}

// assignLabels gives each row the label with the greatest merit, and then transforms the scores.
// merits has a column for each label, and may be the scores.
func (k classifier) assignLabels(c *op.Call, merits, scores rowMatrix[float32]) error {
	winners, err1 := op.Scratch[int64](c, merits.rows)
	dst, err2 := c.NewOutput(0, k.labels.Type(), tensor.Shape{merits.rows})
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	for i := range winners {
		winners[i] = int64(argMax(merits.row(i)))
	}
	if err := array.Gather(c, dst, k.labels, winners, k.labels.Len(), 1); err != nil {
		return err
	}
	return applyPostTransform(c, k.after, scores)
}

// fillComplementScores sets the first of two scores to whole minus the second. whole is 1 for
// probabilities, and 0 for margins.
func fillComplementScores(scores []float32, whole float32) {
	for i := 0; i < len(scores); i += 2 {
		scores[i] = whole - scores[i+1]
	}
}
