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
	maxDepth   = 64
	maxMembers = 64 // of an object that is read
	maxShown   = 64 // bytes of a name in an error
)

// scanner reads JSON without building a tree. It also takes NaN and Infinity as bare words, which
// Python writes and encoding/json refuses. After the first error it reads nothing more. Errors
// name places and never values, which are confidential.
type scanner struct {
	text []byte
	at   int
	err  error

	nullIsNaN bool // in the data of floats
	answer    bool // the text is an answer, whose members are all spelled as the service does
}

func (s *scanner) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf(format, args...)
	}
	s.at = len(s.text)
}

func (s *scanner) want(what string) { s.fail("want %s at byte %d", what, s.at) }

// peek returns the next byte after white space, 0 at the end.
func (s *scanner) peek() byte {
	for ; s.at < len(s.text); s.at++ {
		if c := s.text[s.at]; c != ' ' && c != '\n' && c != '\r' && c != '\t' {
			return c
		}
	}
	return 0
}

func (s *scanner) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

// end checks that nothing follows the document.
func (s *scanner) end() {
	if s.peek(); s.at < len(s.text) {
		s.want("the end of the JSON")
	}
}

// between calls item for each part between two brackets.
func (s *scanner) between(open, end byte, what string, item func()) {
	if !s.take(open) {
		s.want(what)
		return
	}
	if s.take(end) {
		return
	}
	for item(); s.take(','); {
		item()
	}
	if !s.take(end) {
		s.want("a comma or " + string(end))
	}
}

func (s *scanner) list(item func()) { s.between('[', ']', "a list", item) }

// object calls member at each value that is not null. It refuses a name that comes twice, since
// two readers might take different ones. Some readers, such as encoding/json, ignore case.
func (s *scanner) object(member func(name string)) {
	seen := make([]string, 0, 8)
	s.between('{', '}', "an object", func() {
		name := s.name()
		switch {
		case containsFold(seen, name):
			s.fail("the member %s comes twice", shown(name))
		case s.miscased(name):
			s.fail("the member %s must be written in lower case", shown(name))
		case len(seen) == maxMembers:
			s.fail("an object has more than %d members", maxMembers)
		case bytes.HasPrefix(s.rest(), []byte("null")):
			s.at += len("null")
		default:
			member(name)
		}
		seen = append(seen, name)
	})
}

// answerMembers are the names that an answer has, at any level.
var answerMembers = strings.Fields("model_name model_version id outputs parameters receipt " +
	"name datatype shape data binary_data_size claims transaction_id")

// miscased reports whether other readers would take a member for one that this one does not see.
// In a request only data matters: it could stand beside binary data.
func (s *scanner) miscased(name string) bool {
	if !s.answer {
		return name != "data" && strings.EqualFold(name, "data")
	}
	return !slices.Contains(answerMembers, name) && containsFold(answerMembers, name)
}

func containsFold(names []string, name string) bool {
	return slices.ContainsFunc(names, func(s string) bool { return strings.EqualFold(s, name) })
}

func (s *scanner) rest() []byte {
	s.peek()
	return s.text[s.at:]
}

func (s *scanner) name() string {
	name := s.string()
	if !s.take(':') {
		s.want("a colon")
	}
	return name
}

// quoted returns a string with its quotes and escapes.
func (s *scanner) quoted() []byte {
	if s.peek() != '"' {
		s.want("a string")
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
	s.want("a string that ends")
	return nil
}

func (s *scanner) string() string {
	from, raw := s.at, s.quoted()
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

// word returns a number or a literal, which the caller checks.
func (s *scanner) word() []byte {
	rest, n := s.rest(), 0
	for n < len(rest) && inWord[rest[n]] {
		n++
	}
	if n == 0 {
		s.want("a value")
		return nil
	}
	s.at += n
	return rest[:n]
}

// inWord marks the bytes of decimal numbers, true, false, null, NaN and Infinity.
var inWord = func() (marks [256]bool) {
	for _, c := range []byte("0123456789+-.eE" + "true" + "false" + "null" + "NaN" + "Infinity") {
		marks[c] = true
	}
	return marks
}()

// unfit fails for the word that was just read.
func (s *scanner) unfit(word []byte, what string) {
	s.fail("want %s at byte %d", what, s.at-len(word))
}

func (s *scanner) bool() bool {
	w := s.word()
	if string(w) != "true" && string(w) != "false" {
		s.unfit(w, "true or false")
	}
	return string(w) == "true"
}

func (s *scanner) size() int {
	w := s.word()
	n, err := strconv.ParseUint(string(w), 10, 31)
	if err != nil {
		s.unfit(w, "a size from 0 to 2147483647")
	}
	return int(n)
}

// skip passes over a value.
func (s *scanner) skip(depth int) {
	switch c := s.peek(); {
	case depth > maxDepth:
		s.fail("the JSON has more than %d levels", maxDepth)
	case c == '[':
		s.list(func() { s.skip(depth + 1) })
	case c == '{':
		s.between('{', '}', "an object", func() { s.name(); s.skip(depth + 1) })
	case c == '"':
		s.quoted()
	default:
		s.word()
	}
}

// shown returns a name for an error: short, and without bytes that a terminal would obey.
func shown(name string) string {
	if len(name) > maxShown {
		name = name[:maxShown] + "…"
	}
	return strconv.Quote(name)
}
