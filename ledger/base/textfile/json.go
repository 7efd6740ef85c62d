package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// DecodeJSON returns the text of a JSON document. An error names the place of the mistake, and the
// cause if it is a common one.
func DecodeJSON(b []byte) ([]byte, error) {
	text, err := Decode(b)
	if err != nil {
		return nil, err
	}
	var doc json.RawMessage
	var syntax *json.SyntaxError
	if err = json.Unmarshal(text, &doc); !errors.As(err, &syntax) {
		return text, err
	}
	at := min(max(int(syntax.Offset)-1, 0), len(text))
	for at > 0 && at < len(text) && !utf8.RuneStart(text[at]) {
		at--
	}
	if strings.HasPrefix(syntax.Error(), "unexpected end") {
		at = len(bytes.TrimRight(text, jsonWhitespace))
	}
	at, cause := diagnoseSyntaxError(text, at, syntax)
	return nil, fmt.Errorf("%s: %s", Position(text, at), cause)
}

// ReadJSON does the same as DecodeJSON, for a file of at most limit bytes.
func ReadJSON(name string, limit int) ([]byte, error) {
	b, err := ReadBounded(name, limit)
	if err != nil {
		return nil, err
	}
	if b, err = DecodeJSON(b); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

// jsonWhitespace has the characters that may be between the tokens of JSON.
const jsonWhitespace = " \t\r\n"

// diagnoseSyntaxError returns the offset of a common mistake, and a description.
func diagnoseSyntaxError(text []byte, at int, syntax error) (int, string) {
	before := bytes.TrimRight(text[:at], jsonWhitespace)
	message := syntax.Error()
	switch rest := text[at:]; {
	case len(bytes.TrimLeft(text, jsonWhitespace)) == 0:
		return at, "it is empty"
	case len(bytes.TrimLeft(rest, jsonWhitespace)) == 0:
		return at, "it ends too early: a brace, a bracket or a quotation mark is not closed, or the rest is missing"
	case strings.Contains(message, " escape"):
		return at, `a backslash stands alone: write \\ for one`
	case strings.Contains(message, " in string"):
		return at, `a text has a line end or a tab in it: write \n or \t instead`
	case strings.Contains(message, "after top-level value"):
		return at, "it goes on after its closing brace or bracket"
	case bytes.HasSuffix(before, []byte(",")) && (rest[0] == '}' || rest[0] == ']'):
		return len(before) - 1, "the comma before the closing bracket is one too many"
	default:
		return at, describeUnexpectedChar(rest, message)
	}
}

// describeUnexpectedChar describes a character that does not belong there.
func describeUnexpectedChar(rest []byte, message string) string {
	c, _ := utf8.DecodeRune(rest)
	switch c {
	case '/', '#':
		return "a comment, and JSON has none: leave it out"
	case '\'', '“', '”', '„', '‘', '’', '«', '»':
		return fmt.Sprintf(`a text begins with %c: write "`, c)
	case '\u00a0', '\u200b', '\u2028', '\ufeff':
		return fmt.Sprintf("an invisible character, U+%04X: write a blank or nothing", c)
	case '`':
		return "a mark of Markdown: leave out the lines with ```"
	case 'T', 'F', 'N', 'I':
		if bytes.HasPrefix(rest, []byte("NaN")) || c == 'I' {
			return "JSON has no NaN and no Infinity: write null or another number"
		}
		return "write true, false and null in small letters"
	case '<':
		return "it is a web page or XML, not JSON"
	case '=':
		return "write : between a name and its value"
	case '"', '{', '[':
		if strings.Contains(message, "after ") {
			return "a comma is missing before it"
		}
	}
	if strings.Contains(message, "beginning of object key") {
		return `a name has no quotation marks: write "name"`
	}
	return message
}
