package escape

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"concordat/tests/fixture"
)

func TestUntrustedTextIsEscaped(t *testing.T) {
	for _, c := range []struct{ text, line, whole string }{
		{"Zoë, 田中, 😀 and <b>", "Zoë, 田中, 😀 and <b>", "Zoë, 田中, 😀 and <b>"},
		{"ici\u00a0: 田中\u3000様", "ici\u00a0: 田中\u3000様", "ici\u00a0: 田中\u3000様"},
		{"a\n\tb\r", `a\n\tb\r`, "a\n\tb" + `\r`},
		{"\x1b[2Jgone\x7f", `\x1b[2Jgone\x7f`, `\x1b[2Jgone\x7f`},
		{"\u009b1m", `\u009b1m`, `\u009b1m`},
		// these turn the direction of text, or hide
		{"\u202eyes\u202c \u2066x\u2069 a\u200bb \u2028", `\u202eyes\u202c \u2066x\u2069 a\u200bb \u2028`,
			`\u202eyes\u202c \u2066x\u2069 a\u200bb \u2028`},
		{"bad \xff byte", `bad \ufffd byte`, `bad \ufffd byte`},
	} {
		fixture.Equal(t, Line(c.text), c.line, "line", c.text)
		fixture.Equal(t, Text(c.text), c.whole, "text", c.text)
	}
}

func FuzzLine(f *testing.F) {
	f.Add("a\x1b\u202e\xff\n")
	f.Fuzz(func(t *testing.T, s string) {
		line, text := Line(s), Text(s)
		bad := func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }
		if strings.ContainsFunc(line, bad) ||
			strings.ContainsFunc(strings.NewReplacer("\n", "", "\t", "").Replace(text), bad) {
			t.Errorf("%q: %q, %q", s, line, text)
		}
		if strings.Count(text, "\n") != strings.Count(s, "\n") {
			t.Errorf("%q has other lines: %q", s, text)
		}
	})
}
