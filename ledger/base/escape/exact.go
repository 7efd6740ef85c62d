package escape

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The longest runs of spaces that stay as they are: at the start of a line, and within it.
const (
	maxIndent = 40
	maxGap    = 16
)

// markerLookalikes are the one that begins a marker, and those that look like it.
const markerLookalikes = "⟨\u2329\u3008\u276c\u29fc"

// punctuationLookalikes are characters that look like ! " ' * / : ; < = > \ ` or |. They can fake
// the end of a comment or a string, and JavaScript allows the letters among them in names.
const punctuationLookalikes = "\u01c0\u01c1\u01c3\u02b9\u02ba\u02bb\u02bc\u02c2\u02c3\u02c8\u02cb\u02d0" +
	"\u02dd\u02ee\u037e\u0589\u05c3\u05f3\u05f4\u066d\u1400\u1433\u1438\u1735\u1fef\u2032\u2033" +
	"\u2044\u204e\u2215\u2216\u2217\u2223\u2236\u2571\u2572\u2731\u27cb\u29f5\u29f8\u29f9\u2d51" +
	"\u3003\ua4fd\ua4ff\ua789\ua78a\ua78b\ua78c\ufe61\ufe68\uff02\uff07\uff0a\uff0f\uff3c\uff40"

// Exact returns code or data as one line, so that different texts give different lines. It writes
// a marker for what the eye would miss: ⟨U+202E⟩, ⟨0xFF⟩ for a byte that is not UTF-8, ⟨LF⟩, ⟨CR⟩,
// ⟨tab⟩, and ⟨300 spaces⟩ for a long run or one at the end. Backslashes stay, because code is full
// of them. Exact is applied once: it also marks the markers.
func Exact(s string) string {
	var b strings.Builder
	var before rune
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		after, _ := utf8.DecodeRuneInString(s[i+size:])
		switch {
		case r == ' ' || r == '\t':
			size = len(s[i:]) - len(strings.TrimLeft(s[i:], string(r)))
			b.WriteString(markWhitespace(s[i:i+size], i == 0, i+size == len(s)))
		case r == '\n':
			b.WriteString("⟨LF⟩")
		case r == '\r':
			b.WriteString("⟨CR⟩")
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, "⟨0x%02X⟩", s[i])
		case !isVisible(r) || r >= utf8.RuneSelf && isConfusable(before, r, after):
			fmt.Fprintf(&b, "⟨U+%04X⟩", r)
		default:
			b.WriteRune(r)
		}
		before, i = r, i+size
	}
	return b.String()
}

// markWhitespace returns a run of spaces or of tabs, which may be the first or the last part of its
// line.
func markWhitespace(run string, first, last bool) string {
	switch {
	case run == "\t":
		return "⟨tab⟩"
	case run[0] == '\t':
		return countMarker(len(run), "tab")
	case last, len(run) > maxIndent, len(run) > maxGap && !first:
		return countMarker(len(run), "space")
	}
	return run
}

func countMarker(n int, of string) string { return "⟨" + Plural(n, of, of+"s") + "⟩" }

// isConfusable reports whether a character that prints could be taken for something else: the start
// of a marker, an accent that is drawn over code, punctuation of code, or a letter of a similar
// alphabet in a Latin word.
func isConfusable(before, r, after rune) bool {
	latin := func(r rune) bool { return r < utf8.RuneSelf && unicode.IsLetter(r) }
	switch {
	case strings.ContainsRune(punctuationLookalikes, r):
		return true
	case unicode.IsMark(r):
		return before < utf8.RuneSelf || unicode.Is(unicode.Inherited, r) && unicode.IsMark(before)
	case unicode.In(r, unicode.Cyrillic, unicode.Greek, unicode.Armenian, unicode.Cherokee):
		return latin(before) || latin(after)
	}
	return strings.ContainsRune(markerLookalikes, r)
}
