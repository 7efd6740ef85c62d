// csv.go writes records for spreadsheets and databases. Package encoding/csv cannot quote text
// while it leaves numbers bare.

package disclosed

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"concordat/node/tools/audit/rowtext"
)

// Users may choose the names of fields, so these bound the columns.
const (
	maxFieldColumns   = 256
	maxFieldNameBytes = 128
)

// Columns collects the fields of JSON values, in the order in which rows first have them.
type Columns struct {
	names []string
	known map[string]bool
	// Overflowed: some fields get no column, and are only in the whole value.
	Overflowed bool
}

// Observe adds the fields in the rows of a page.
func (c *Columns) Observe(p *Page) {
	if c.known == nil {
		c.known = map[string]bool{}
	}
	for i := range p.Rows {
		fields := parseFields(p.Rows[i].Value)
		maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return c.known[name] })
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if len(c.names) == maxFieldColumns || len(name) > maxFieldNameBytes {
				c.Overflowed = true
				continue
			}
			c.names, c.known[name] = append(c.names, name), true
		}
	}
}

// CSV is the Format with a column for each field that was observed.
func (c *Columns) CSV(w io.Writer) (func(*Record) error, error) {
	// Without the byte order mark, Excel does not read UTF-8.
	line := []byte("\ufeffview,seqno,signed_at,table,change,key,value")
	for _, name := range c.names {
		line = appendText(line, "value_"+rowtext.Format([]byte(name)))
	}
	_, err := w.Write(append(line, "\r\n"...))
	return func(r *Record) error {
		line = c.appendRecord(line[:0], r)
		_, err := w.Write(line)
		return err
	}, err
}

func (c *Columns) appendRecord(line []byte, r *Record) []byte {
	line = fmt.Appendf(line, "%d,%d,%s", r.View, r.Seqno, r.SignedAt)
	line = appendText(appendText(appendText(line, r.Table), r.Change), r.Key)
	line = appendValue(line, r.Value)
	for _, name := range c.names {
		var text string
		switch field := r.Fields[name]; {
		case field == nil || string(field) == "null":
			line = append(line, ',')
		case field[0] == '"' && json.Unmarshal(field, &text) == nil:
			line = appendText(line, rowtext.Format([]byte(text)))
		default:
			line = appendValue(line, string(field))
		}
	}
	return append(line, "\r\n"...)
}

var jsonScalar = regexp.MustCompile(`^(true|false|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?)$`)

// appendValue appends a cell that is text, unless it is a number or truth value of JSON.
func appendValue(line []byte, value string) []byte {
	if jsonScalar.MatchString(value) {
		return append(append(line, ','), value...)
	}
	return appendText(line, value)
}

// appendText appends a cell that a spreadsheet takes for text. Removing one leading apostrophe
// always gives the text back.
func appendText(line []byte, text string) []byte {
	line = append(line, `,"`...)
	if mayBeFormula(text) || mayBeConverted(text) || strings.HasPrefix(text, "'") {
		line = append(line, '\'')
	}
	return append(append(line, strings.ReplaceAll(text, `"`, `""`)...), '"')
}

// mayBeFormula also holds for a first character that a spreadsheet may skip.
func mayBeFormula(text string) bool {
	first, size := utf8.DecodeRuneInString(text)
	return size > 0 && (strings.ContainsRune("=+-@#＝＋－＠ ", first) || !unicode.IsPrint(first))
}

// dateWords are the English words that a spreadsheet reads in a date or time.
var dateWords = strings.Fields(`jan january feb february mar march apr april may jun june jul july
	aug august sep sept september oct october nov november dec december am pm`)

// mayBeConverted reports whether a text resembles a number, a date, a time or a truth value.
func mayBeConverted(text string) bool {
	text = strings.ToLower(strings.TrimSpace(text))
	if !strings.ContainsFunc(text, unicode.IsDigit) {
		return text == "true" || text == "false"
	}
	isNumeric := func(r rune) bool {
		return unicode.In(r, unicode.Digit, unicode.White_Space, unicode.Sc) ||
			strings.ContainsRune(".,:/%()+-", r)
	}
	for word := range strings.FieldsFuncSeq(text, isNumeric) {
		// An exponent follows an e, and the time of a date follows a T.
		isInfix := word == "e" || word == "t" && text[0] != 't'
		if !isInfix && !slices.Contains(dateWords, word) {
			return false
		}
	}
	return true
}
