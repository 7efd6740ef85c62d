package text

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

const maxSeparators = 64

// tokenSize is the memory of a token in a list that grows.
const tokenSize = 32

// The tokens before and after those of a text, if the node asks for marks.
const (
	startMark = "\x02"
	endMark   = "\x03"
)

// tokenizer cuts each string into tokens: the matches of an expression, or the parts between those
// of separators.
type tokenizer struct {
	expression *pattern // nil if there are separators
	separators []*pattern
	minChars   int // characters of a token
	mark       bool
	padding    string
}

func buildTokenizer(n *op.Node) (_ op.Func, err error) {
	n.RequireType(0, tensor.String)
	t := &tokenizer{
		minChars: n.Int("mincharnum", 1), mark: n.Bool("mark", false), padding: n.Text("pad_value", ""),
	}
	expression, separators := n.Text("tokenexp", ""), n.Texts("separators")
	if slices.Equal(separators, []string{""}) { // each character is a token
		expression, separators = "(?s:.)", nil
	}
	if t.minChars < 1 || (expression == "") == (len(separators) == 0) ||
		len(separators) > maxSeparators {
		return nil, fmt.Errorf("it needs a positive mincharnum, and tokenexp or 1 to %d separators",
			maxSeparators)
	}
	if expression != "" {
		t.expression, err = compilePattern(n, expression)
	}
	t.separators = make([]*pattern, len(separators))
	for i := 0; i < len(separators) && err == nil; i++ {
		t.separators[i], err = compilePattern(n, separators[i])
	}
	return t.run, cmp.Or(err, n.Reserve(int64(len(t.padding))))
}

func (t *tokenizer) run(c *op.Call) error {
	texts := tensor.Data[string](c.Input(0))
	if err := c.Reserve(tokenSize * int64(len(texts))); err != nil {
		return err
	}
	rows, width := make([][]string, len(texts)), 0
	for i, text := range texts {
		tokens, err := t.tokenize(c, text)
		if err != nil {
			return err
		}
		if t.mark {
			tokens = slices.Concat([]string{startMark}, tokens, []string{endMark})
		}
		rows[i], width = tokens, max(width, len(tokens))
	}
	out, err := op.MakeOutput[string](c, 0, append(slices.Clone(c.Input(0).Shape()), width))
	if err != nil {
		return err
	}
	array.Fill(out, t.padding)
	for i, tokens := range rows {
		copy(out[i*width:], tokens)
	}
	return nil
}

func (t *tokenizer) tokenize(c *op.Call, text string) (tokens []string, err error) {
	if !utf8.ValidString(text) {
		return nil, errors.New("a string is not UTF-8")
	}
	if t.expression != nil {
		return t.findMatches(c, text)
	}
	tokens = []string{text}
	for _, separator := range t.separators {
		var parts []string
		for _, token := range tokens {
			if parts, err = t.splitAtSeparator(c, parts, token, separator); err != nil {
				return nil, err
			}
		}
		tokens = parts
	}
	return tokens, nil
}

func (t *tokenizer) isLongEnough(token string) bool {
	return utf8.RuneCountInString(token) >= t.minChars
}

func (t *tokenizer) findMatches(c *op.Call, text string) (tokens []string, err error) {
	for from := 0; from < len(text); {
		start, end, err := t.expression.findFrom(c, text, from)
		if start < 0 {
			return tokens, err
		}
		if !t.isLongEnough(text[start:end]) {
			from = start + runeSize(text[start:])
			continue
		}
		if err := c.Reserve(tokenSize); err != nil {
			return nil, err
		}
		tokens, from = append(tokens, text[start:end]), end
	}
	return tokens, nil
}

// splitAtSeparator appends the parts of a text between the matches of a separator.
func (t *tokenizer) splitAtSeparator(
	c *op.Call, parts []string, text string, separator *pattern,
) ([]string, error) {
	for from := 0; from < len(text); {
		start, end, err := separator.findFrom(c, text, from)
		if err = cmp.Or(err, c.Reserve(tokenSize)); err != nil {
			return nil, err
		}
		if start < 0 {
			start, end = len(text), len(text)
		}
		if t.isLongEnough(text[from:start]) {
			parts = append(parts, text[from:start])
		}
		from = max(end, start+runeSize(text[start:]))
	}
	return parts, nil
}
