// Package text has the operators with which scikit-learn's CountVectorizer and TfidfVectorizer are
// exported. Where ONNX leaves a case open, they do what onnxruntime does.
package text

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// Operators lists the operators of this package.
var Operators = op.SinceV2(
	op.Operator{
		Name: "StringNormalizer", Since: 10, MinIn: 1, Build: buildNormalizer,
		Attrs: "case_change_action is_case_sensitive locale stopwords",
	},
	op.Operator{
		Name: "Tokenizer", Domain: op.Microsoft, MinIn: 1, Build: buildTokenizer,
		Attrs: "mark mincharnum pad_value separators tokenexp",
	},
	op.Operator{
		Name: "TfIdfVectorizer", Since: 9, MinIn: 1, Results: op.FixedResults(tensor.Float32),
		Build: buildVectorizer,
		Attrs: "max_gram_length max_skip_count min_gram_length mode ngram_counts ngram_indexes " +
			"pool_int64s pool_strings weights",
	},
)

// entrySize is about the memory of an entry of a map, without the text of its key.
const entrySize = 64

func keepCase(s string) string { return s }

var caseChanges = map[string]func(string) string{
	"NONE": keepCase, "LOWER": toLower, "UPPER": toUpper,
}

// stringNormalizer drops stop words, and changes the case of the other strings.
type stringNormalizer struct {
	change, fold func(string) string
	stopWords    map[string]bool // folded
}

func buildNormalizer(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.String)
	z := stringNormalizer{
		caseChanges[n.Text("case_change_action", "NONE")], keepCase, map[string]bool{},
	}
	if z.change == nil {
		return nil, errors.New("case_change_action must be NONE, LOWER or UPPER")
	}
	if locale := n.Text("locale", ""); strings.HasPrefix(locale, "tr") ||
		strings.HasPrefix(locale, "az") {
		return nil, fmt.Errorf("the locale %.64q has its own rules for case: not supported", locale)
	}
	if !n.Bool("is_case_sensitive", false) {
		z.fold = toLower
	}
	for _, word := range n.Texts("stopwords") {
		if err := n.Reserve(entrySize + changedSize(word)); err != nil {
			return nil, err
		}
		z.stopWords[z.fold(word)] = true
	}
	return z.run, nil
}

// changedSize bounds the bytes of a text in another case. A byte that is not UTF-8 becomes three.
func changedSize(text string) int64 { return 3 * int64(len(text)) }

func (z stringNormalizer) run(c *op.Call) error {
	shape := slices.Clone(c.Input(0).Shape())
	if len(shape) != 1 && (len(shape) != 2 || shape[0] != 1) {
		return fmt.Errorf("%s is not one row of strings", c.Input(0))
	}
	kept, err := op.Scratch[string](c, c.Input(0).Len())
	if err != nil {
		return err
	}
	kept = kept[:0]
	for _, text := range tensor.Data[string](c.Input(0)) {
		if err := cmp.Or(c.CountWork(len(text)), c.Reserve(changedSize(text))); err != nil {
			return err
		}
		if len(z.stopWords) == 0 || !z.stopWords[z.fold(text)] {
			kept = append(kept, z.change(text))
		}
	}
	shape[len(shape)-1] = max(len(kept), 1) // one empty string stands for none
	out, err := op.MakeOutput[string](c, 0, shape)
	copy(out, kept)
	return err
}
