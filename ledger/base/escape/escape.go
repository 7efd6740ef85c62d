// Package escape makes untrusted text safe to show, in a terminal and on a page. Members
// choose their names, proposals and data. Such text must not steer a terminal, look like further
// lines of the program, or turn the direction in which the rest is read. The package also
// shortens texts and forms plurals for messages.
package escape

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Line returns s as one line. Everything that does not print is shown as its code, and a long run
// of spaces, which would wrap to a line of its own, as their number.
func Line(s string) string {
	s = escapeInvisible(s, "")
	if !strings.Contains(s, "  ") && len(s) == utf8.RuneCountInString(s) {
		return s
	}
	isSpace := func(r rune) bool { return unicode.Is(unicode.Zs, r) }
	var b strings.Builder
	for i := strings.IndexFunc(s, isSpace); i >= 0; i = strings.IndexFunc(s, isSpace) {
		rest := strings.TrimLeftFunc(s[i:], isSpace)
		gap := s[i : len(s)-len(rest)]
		if n := utf8.RuneCountInString(gap); n > maxIndent {
			gap = countMarker(n, "space")
		}
		b.WriteString(s[:i] + gap)
		s = rest
	}
	return b.String() + s
}

// Text shows what does not print as its code in a text that keeps its lines and tabs.
func Text(s string) string { return escapeInvisible(s, "\n\t") }

// isVisible reports whether a character is the space or leaves a mark. Unicode has letters and
// marks that do not, and JavaScript allows some of them in names.
func isVisible(r rune) bool {
	const blankBraille = 0x2800
	return unicode.IsPrint(r) && (r < utf8.RuneSelf || r != utf8.RuneError && r != blankBraille &&
		!unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector))
}

// JSON returns a JSON text with the same value, in which what does not print is escaped.
func JSON(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for _, r := range string(text) {
		if r < 0x7f || isVisible(r) || unicode.Is(unicode.Zs, r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}

func escapeInvisible(s, allowed string) string {
	isAllowed := func(r rune) bool { // French and Japanese have spaces of their own
		return isVisible(r) || unicode.Is(unicode.Zs, r) || strings.ContainsRune(allowed, r)
	}
	if strings.IndexFunc(s, func(r rune) bool { return !isAllowed(r) }) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if isAllowed(r) {
			b.WriteRune(r)
		} else {
			q := strconv.QuoteRuneToASCII(r)
			b.WriteString(q[1 : len(q)-1])
		}
	}
	return b.String()
}

// ShellWord returns s so that a shell reads it as one word, for commands that people copy.
func ShellWord(s string) string {
	if s != "" && strings.Trim(s, shellSafeChars) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// shellSafeChars mean nothing special to a shell.
const shellSafeChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:,@+="
