package protocol

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Bounds of a document, beside its length.
const (
	maxDepth      = 64
	maxMembers    = 64 // of an object that is read
	maxQuotedName = 64 // bytes of a name in an error
)

// jsonScanner reads JSON without building a tree. It also takes NaN and Infinity as bare words,
// which Python writes and encoding/json refuses. After the first error it reads nothing more.
// Errors name offsets and never values, which are confidential.
type jsonScanner struct {
	text []byte
	at   int
	err  error

	nullIsNaN  bool // in the data of floats
	isResponse bool // the text is an answer, whose members are all spelled as the service does
}

func (s *jsonScanner) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf(format, args...)
	}
	s.at = len(s.text)
}

func (s *jsonScanner) failExpected(what string) { s.fail("want %s at byte %d", what, s.at) }

// peek returns the next byte after white space, 0 at the end.
func (s *jsonScanner) peek() byte {
	for ; s.at < len(s.text); s.at++ {
		if c := s.text[s.at]; c != ' ' && c != '\n' && c != '\r' && c != '\t' {
			return c
		}
	}
	return 0
}

func (s *jsonScanner) acceptByte(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

// expectEnd checks that nothing follows the document.
func (s *jsonScanner) expectEnd() {
	if s.peek(); s.at < len(s.text) {
		s.failExpected("the end of the JSON")
	}
}

// scanDelimited calls item for each part between two brackets.
func (s *jsonScanner) scanDelimited(open, end byte, what string, item func()) {
	if !s.acceptByte(open) {
		s.failExpected(what)
		return
	}
	if s.acceptByte(end) {
		return
	}
	for item(); s.acceptByte(','); {
		item()
	}
	if !s.acceptByte(end) {
		s.failExpected("a comma or " + string(end))
	}
}

func (s *jsonScanner) scanList(item func()) { s.scanDelimited('[', ']', "a list", item) }

// scanObject calls member at each value that is not null. It refuses a name that comes twice, since
// two readers might take different ones. Some readers, such as encoding/json, ignore case.
func (s *jsonScanner) scanObject(member func(name string)) {
	seen := make([]string, 0, 8)
	s.scanDelimited('{', '}', "an object", func() {
		name := s.scanMemberName()
		switch {
		case containsFold(seen, name):
			s.fail("the member %s comes twice", quoteName(name))
		case s.isMiscased(name):
			s.fail("the member %s must be written in lower case", quoteName(name))
		case len(seen) == maxMembers:
			s.fail("an object has more than %d members", maxMembers)
		case bytes.HasPrefix(s.remainingBytes(), []byte("null")):
			s.at += len("null")
		default:
			member(name)
		}
		seen = append(seen, name)
	})
}

// responseMembers are the names that an answer has, at any level.
var responseMembers = strings.Fields("model_name model_version id outputs parameters receipt " +
	"name datatype shape data binary_data_size claims transaction_id")

// isMiscased reports whether other readers would take a member for one that this one does not see.
// In a request only data matters: it could stand beside binary data.
func (s *jsonScanner) isMiscased(name string) bool {
	if !s.isResponse {
		return name != "data" && strings.EqualFold(name, "data")
	}
	return !slices.Contains(responseMembers, name) && containsFold(responseMembers, name)
}

func containsFold(names []string, name string) bool {
	return slices.ContainsFunc(names, func(s string) bool { return strings.EqualFold(s, name) })
}

func (s *jsonScanner) remainingBytes() []byte {
	s.peek()
	return s.text[s.at:]
}

func (s *jsonScanner) scanMemberName() string {
	name := s.scanString()
	if !s.acceptByte(':') {
		s.failExpected("a colon")
	}
	return name
}

// scanQuoted returns a string with its quotes and escapes.
func (s *jsonScanner) scanQuoted() []byte {
	if s.peek() != '"' {
		s.failExpected("a string")
		return nil
	}
	for from, i := s.at, s.at+1; i < len(s.text); i++ {
		switch s.text[i] {
		case '\\':
			i++
		case '"':
			s.at = i + 1
			return s.text[from:s.at]
		}
	}
	s.failExpected("a string that ends")
	return nil
}

func (s *jsonScanner) scanString() string {
	from, raw := s.at, s.scanQuoted()
	if raw == nil {
		return ""
	}
	if utf8.Valid(raw) {
		if !slices.ContainsFunc(raw, func(c byte) bool { return c == '\\' || c < ' ' }) {
			return string(raw[1 : len(raw)-1])
		}
		var text string
		if json.Unmarshal(raw, &text) == nil {
			return text
		}
	}
	s.fail("want a string in UTF-8 at byte %d", from)
	return ""
}

// scanLiteral returns a number or a literal, which the caller checks.
func (s *jsonScanner) scanLiteral() []byte {
	rest, n := s.remainingBytes(), 0
	for n < len(rest) && inLiteral[rest[n]] {
		n++
	}
	if n == 0 {
		s.failExpected("a value")
		return nil
	}
	s.at += n
	return rest[:n]
}

// inLiteral marks the bytes of decimal numbers, true, false, null, NaN and Infinity.
var inLiteral = func() (marks [256]bool) {
	for _, c := range []byte("0123456789+-.eE" + "true" + "false" + "null" + "NaN" + "Infinity") {
		marks[c] = true
	}
	return marks
}()

// rejectLiteral fails for the literal that was just read.
func (s *jsonScanner) rejectLiteral(word []byte, what string) {
	s.fail("want %s at byte %d", what, s.at-len(word))
}

func (s *jsonScanner) scanBool() bool {
	w := s.scanLiteral()
	if string(w) != "true" && string(w) != "false" {
		s.rejectLiteral(w, "true or false")
	}
	return string(w) == "true"
}

func (s *jsonScanner) scanSize() int {
	w := s.scanLiteral()
	n, err := strconv.ParseUint(string(w), 10, 31)
	if err != nil {
		s.rejectLiteral(w, "a size from 0 to 2147483647")
	}
	return int(n)
}

// skipValue passes over a value.
func (s *jsonScanner) skipValue(depth int) {
	switch c := s.peek(); {
	case depth > maxDepth:
		s.fail("the JSON has more than %d levels", maxDepth)
	case c == '[':
		s.scanList(func() { s.skipValue(depth + 1) })
	case c == '{':
		s.scanDelimited('{', '}', "an object", func() {
			s.scanMemberName()
			s.skipValue(depth + 1)
		})
	case c == '"':
		s.scanQuoted()
	default:
		s.scanLiteral()
	}
}

// quoteName returns a name for an error: short, and without bytes that a terminal would obey.
func quoteName(name string) string {
	if len(name) > maxQuotedName {
		name = name[:maxQuotedName] + "…"
	}
	return strconv.Quote(name)
}
