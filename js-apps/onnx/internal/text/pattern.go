package text

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"unicode/utf8"

	"concordat/js-apps/onnx/internal/op"
)

// Bounds of a regular expression.
const (
	maxPattern      = 512  // bytes
	maxInstructions = 2048 // after repetitions are written out
	// instructionSize is about the memory of an instruction, in both programs and their machines.
	instructionSize = 512
)

// pattern finds the leftmost longest match of a regular expression, from any place in a text.
type pattern struct {
	first *regexp.Regexp
	// later begins one character early, so that \b and ^ see what precedes the place.
	later *regexp.Regexp
	size  int // in instructions
}

func compilePattern(n *op.Node, expression string) (*pattern, error) {
	tooLarge := fmt.Errorf("the expression %.64q is too large", expression)
	if len(expression) > maxPattern {
		return nil, tooLarge
	}
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, fmt.Errorf("the expression %.64q is not in the syntax of RE2", expression)
	}
	p := &pattern{size: estimateInstructions(tree)}
	if p.size > maxInstructions {
		return nil, tooLarge
	}
	if err := n.Reserve(instructionSize*int64(p.size) + classBytes(tree)); err != nil {
		return nil, err
	}
	pinned := pinClasses(expression)
	if err := n.Reserve(2 * int64(len(pinned))); err != nil { // each program keeps its source
		return nil, err
	}
	var err1, err2 error
	p.first, err1 = regexp.Compile(pinned)
	p.later, err2 = regexp.Compile("(?s:.)(?:" + pinned + ")")
	if cmp.Or(err1, err2) != nil {
		return nil, fmt.Errorf("the expression %.64q is not supported", expression)
	}
	p.first.Longest()
	p.later.Longest()
	return p, nil
}

// estimateInstructions estimates the size of an expression's program, up to maxInstructions+1.
func estimateInstructions(tree *syntax.Regexp) int {
	size := 2
	if tree.Op == syntax.OpLiteral {
		size += len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		size += estimateInstructions(sub)
	}
	if tree.Op == syntax.OpRepeat {
		size *= max(tree.Min, tree.Max, 1)
	}
	return min(size, maxInstructions+1)
}

// classBytes returns the memory of an expression's character classes, in both programs.
func classBytes(tree *syntax.Regexp) int64 {
	size := 2 * 4 * int64(cap(tree.Rune))
	for _, sub := range tree.Sub {
		size += classBytes(sub)
	}
	return size
}

// findFrom returns the first match that begins at from or later. start is -1 if there is none.
func (p *pattern) findFrom(c *op.Call, text string, from int) (start, end int, err error) {
	re := p.first
	if from > 0 {
		_, size := utf8.DecodeLastRuneInString(text[:from])
		re, from = p.later, from-size
	}
	input := &cancelableReader{c: c, rest: text[from:], cost: p.size}
	match := re.FindReaderIndex(input)
	if match == nil || input.err != nil {
		return -1, -1, input.err
	}
	if start = from + match[0]; re == p.later {
		start += runeSize(text[start:])
	}
	return start, from + match[1], nil
}

// runeSize returns the bytes of the first character, and 1 at the end of the text.
func runeSize(text string) int {
	_, size := utf8.DecodeRuneInString(text)
	return max(size, 1)
}

// cancelableReader is a text that ends when the run is to stop. Finding all matches can take the
// square of a text's length.
type cancelableReader struct {
	c    *op.Call
	rest string
	cost int // of a character
	err  error
}

// ReadRune implements io.RuneReader.
func (s *cancelableReader) ReadRune() (rune, int, error) {
	if s.err = cmp.Or(s.err, s.c.CountWork(s.cost)); s.err != nil || s.rest == "" {
		return 0, 0, io.EOF
	}
	r, size := utf8.DecodeRuneInString(s.rest)
	s.rest = s.rest[size:]
	return r, size, nil
}
