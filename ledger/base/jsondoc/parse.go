package jsondoc

import (
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// SyntaxError: a text is not a JSON document. Its message has the form that clients of the C++
// service know.
type SyntaxError struct {
	Line, Column int
	What         string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("[json.exception.parse_error.101] parse error at line %d, column %d: %s",
		e.Line, e.Column, e.What)
}

// Parse reads one document (RFC 8259). Text must be UTF-8.
func Parse(b []byte) (Value, error) {
	p := parser{in: b}
	p.skipSpace()
	v, err := p.parseValue(0)
	if err != nil {
		return Value{}, err
	}
	p.skipSpace()
	if p.pos < len(p.in) {
		return Value{}, p.syntaxError("unexpected text after the document")
	}
	return v, nil
}

type parser struct {
	in  []byte
	pos int
}

func (p *parser) syntaxError(what string) error {
	line, column := 1, 1
	for _, c := range p.in[:min(p.pos, len(p.in))] {
		column++
		if c == '\n' {
			line, column = line+1, 1
		}
	}
	if p.pos >= len(p.in) {
		what = "unexpected end of input"
	}
	return &SyntaxError{Line: line, Column: column, What: what}
}

func (p *parser) skipSpace() {
	for p.pos < len(p.in) {
		switch p.in[p.pos] {
		case ' ', '\t', '\n', '\r':
			p.pos++
		default:
			return
		}
	}
}

func (p *parser) peek() byte {
	if p.pos < len(p.in) {
		return p.in[p.pos]
	}
	return 0
}

func (p *parser) consumeByte(c byte) bool {
	if p.peek() == c && p.pos < len(p.in) {
		p.pos++
		return true
	}
	return false
}

func (p *parser) parseValue(depth int) (Value, error) {
	if depth > MaxDepth {
		return Value{}, p.syntaxError("nested too deeply")
	}
	switch c := p.peek(); {
	case c == '{':
		return p.parseObject(depth)
	case c == '[':
		return p.parseArray(depth)
	case c == '"':
		s, err := p.parseString()
		return Value{kind: String, text: s}, err
	case c == '-' || (c >= '0' && c <= '9'):
		return p.parseNumber()
	}
	for _, lit := range literals {
		if n := len(lit.text); len(p.in)-p.pos >= n && string(p.in[p.pos:p.pos+n]) == lit.text {
			p.pos += n
			return lit.value, nil
		}
	}
	return Value{}, p.syntaxError("syntax error while parsing value")
}

var literals = [...]struct {
	text  string
	value Value
}{
	{"true", Value{kind: Bool, boolean: true}},
	{"false", Value{kind: Bool}},
	{"null", Value{}},
}

func (p *parser) parseArray(depth int) (Value, error) {
	p.pos++
	v := Value{kind: Array}
	p.skipSpace()
	if p.consumeByte(']') {
		return v, nil
	}
	for {
		p.skipSpace()
		item, err := p.parseValue(depth + 1)
		if err != nil {
			return Value{}, err
		}
		v.items = append(v.items, item)
		p.skipSpace()
		if p.consumeByte(']') {
			return v, nil
		}
		if !p.consumeByte(',') {
			return Value{}, p.syntaxError("syntax error while parsing array: expected ',' or ']'")
		}
	}
}

func (p *parser) parseObject(depth int) (Value, error) {
	p.pos++
	v := Value{kind: Object}
	seen := map[string]int{}
	p.skipSpace()
	if p.consumeByte('}') {
		return v, nil
	}
	for {
		p.skipSpace()
		if p.peek() != '"' {
			return Value{},
				p.syntaxError("syntax error while parsing object key: expected a string")
		}
		name, err := p.parseString()
		if err != nil {
			return Value{}, err
		}
		p.skipSpace()
		if !p.consumeByte(':') {
			return Value{},
				p.syntaxError("syntax error while parsing object separator: expected ':'")
		}
		p.skipSpace()
		item, err := p.parseValue(depth + 1)
		if err != nil {
			return Value{}, err
		}
		if i, dup := seen[name]; dup {
			v.members[i].Value = item
		} else {
			seen[name] = len(v.members)
			v.members = append(v.members, Member{Name: name, Value: item})
		}
		p.skipSpace()
		if p.consumeByte('}') {
			return v, nil
		}
		if !p.consumeByte(',') {
			return Value{}, p.syntaxError("syntax error while parsing object: expected ',' or '}'")
		}
	}
}

func (p *parser) consumeDigits() bool {
	start := p.pos
	for p.pos < len(p.in) && p.in[p.pos] >= '0' && p.in[p.pos] <= '9' {
		p.pos++
	}
	return p.pos > start
}

func (p *parser) parseNumber() (Value, error) {
	start := p.pos
	p.consumeByte('-')
	if !p.consumeByte('0') && !p.consumeDigits() {
		return Value{}, p.syntaxError("syntax error while parsing number")
	}
	if p.consumeByte('.') && !p.consumeDigits() {
		return Value{}, p.syntaxError("syntax error while parsing number")
	}
	if c := p.peek(); c == 'e' || c == 'E' {
		p.pos++
		if !p.consumeByte('+') {
			p.consumeByte('-')
		}
		if !p.consumeDigits() {
			return Value{}, p.syntaxError("syntax error while parsing number")
		}
	}
	literal := string(p.in[start:p.pos])
	if _, ok := canonicalNumber(literal); !ok {
		return Value{}, p.syntaxError("number out of range")
	}
	return Value{kind: Number, text: literal}, nil
}

func (p *parser) parseString() (string, error) {
	p.pos++
	var out []byte
	plain := p.pos // where the run of bytes began that stand for themselves
	for p.pos < len(p.in) {
		c := p.in[p.pos]
		switch {
		case c == '"':
			run := p.in[plain:p.pos]
			p.pos++
			if out == nil {
				return string(run), nil
			}
			return string(append(out, run...)), nil
		case c == '\\':
			out = append(out, p.in[plain:p.pos]...)
			r, err := p.parseEscape()
			if err != nil {
				return "", err
			}
			out, plain = utf8.AppendRune(out, r), p.pos
		case c < 0x20:
			return "", p.syntaxError("invalid string: control character must be escaped")
		case c < utf8.RuneSelf:
			p.pos++
		default:
			r, n := utf8.DecodeRune(p.in[p.pos:])
			if r == utf8.RuneError && n == 1 {
				return "", p.syntaxError("invalid string: ill-formed UTF-8")
			}
			p.pos += n
		}
	}
	return "", p.syntaxError("invalid string: missing closing quote")
}

func (p *parser) parseEscape() (rune, error) {
	p.pos++
	c := p.peek()
	const short = `"\/bfnrt`
	const means = "\"\\/\b\f\n\r\t"
	for i := 0; i < len(short); i++ {
		if c == short[i] {
			p.pos++
			return rune(means[i]), nil
		}
	}
	if c != 'u' {
		return 0, p.syntaxError("invalid string: forbidden character after backslash")
	}
	p.pos++
	r, err := p.parseHex4()
	if err != nil || !utf16.IsSurrogate(r) {
		return r, err
	}
	if !p.consumeByte('\\') || !p.consumeByte('u') {
		return 0, p.syntaxError("invalid string: surrogate without its pair")
	}
	low, err := p.parseHex4()
	if err != nil {
		return 0, err
	}
	pair := utf16.DecodeRune(r, low)
	if pair == utf8.RuneError {
		return 0, p.syntaxError("invalid string: surrogate without its pair")
	}
	return pair, nil
}

func (p *parser) parseHex4() (rune, error) {
	if len(p.in)-p.pos < 4 {
		p.pos = len(p.in)
		return 0, p.syntaxError("")
	}
	n, err := strconv.ParseUint(string(p.in[p.pos:p.pos+4]), 16, 16)
	if err != nil {
		return 0, p.syntaxError(`invalid string: '\u' must be followed by 4 hex digits`)
	}
	p.pos += 4
	return rune(n), nil
}
