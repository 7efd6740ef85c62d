package escape

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Output returns what a program is about to write, with everything escaped that could steer a
// terminal. Lines and tabs stay. The escapes are those of JSON, so a JSON text keeps its value, and
// a second call changes nothing.
func Output(text []byte) []byte {
	var out []byte
	copied := 0
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		if !isVisible(r) && r != '\n' && r != '\t' && !unicode.Is(unicode.Zs, r) &&
			!bytes.HasPrefix(text[i:], []byte("\r\n")) {
			out = append(out, text[copied:i]...)
			for _, unit := range utf16.AppendRune(nil, r) {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
			copied = i + size
		}
		i += size
	}
	if out == nil {
		return text
	}
	return append(out, text[copied:]...)
}

// Message is Text for an error or a warning. Its further lines are indented, so that none of them
// can pass for a result or for another message.
func Message(s string) string {
	lines := strings.Split(Text(s), "\n")
	for i, line := range lines {
		if i > 0 && line != "" && !strings.HasPrefix(line, "  ") {
			lines[i] = "  " + line
		}
	}
	return strings.Join(lines, "\n")
}
