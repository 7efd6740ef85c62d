package onnx

import (
	"slices"

	"concordat/js-apps/onnx/internal/ml"
	"concordat/js-apps/onnx/internal/neural"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/internal/standard"
	"concordat/js-apps/onnx/internal/text"
)

// newestOpset has the last version of each domain that the operators were compared with. A later
// one may give an operator another meaning.
var newestOpset = map[string]int{op.Standard: 29, op.ML: 5}

var operators = indexOperators(slices.Concat(
	standard.Operators, neural.Operators, ml.Operators, text.Operators))

func indexOperators(list []op.Operator) map[op.Key]*op.Operator {
	byKey := make(map[op.Key]*op.Operator, len(list))
	for i, o := range list {
		byKey[op.Key{Domain: o.Domain, Name: o.Name}] = &list[i]
	}
	return byKey
}
