package diff

import (
	"bytes"
	"encoding/json"
	"strings"
)

// maxIndent bounds the indentation, which would grow with the square of a deep list's length.
const maxIndent = 12

// FormatProposal returns the whole text of a proposal in lines. JSON is indented, and a string
// continues on a new line after each \n, so that code has its lines. Digits, escapes and duplicate
// members stay. Any other text is returned as it is.
func FormatProposal(text []byte) string {
	var compact bytes.Buffer
	if json.Compact(&compact, text) != nil {
		return string(text)
	}
	var out strings.Builder
	depth, inString := 0, false
	newLine := func(levels int) string {
		depth += levels
		return "\n" + strings.Repeat("  ", min(depth, maxIndent))
	}
	for rest := compact.String(); rest != ""; {
		token, before, after := rest[:1], "", ""
		switch {
		case token == `\`:
			if token = rest[:2]; token == `\n` && rest[2] != '"' {
				after = newLine(0) + "  "
			}
		case token == `"`:
			inString = !inString
		case inString:
		case strings.HasPrefix(rest, "{}") || strings.HasPrefix(rest, "[]"):
			token = rest[:2]
		case token == "{" || token == "[":
			after = newLine(1)
		case token == "}" || token == "]":
			before = newLine(-1)
		case token == ",":
			after = newLine(0)
		case token == ":":
			after = " "
		}
		out.WriteString(before)
		out.WriteString(token)
		out.WriteString(after)
		rest = rest[len(token):]
	}
	return out.String()
}
