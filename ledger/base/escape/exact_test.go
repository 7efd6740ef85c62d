package escape

import (
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestExactMarksInvisibleCharacters(t *testing.T) {
	gap := strings.Repeat(" ", 300)
	for text, want := range map[string]string{
		`    a = "Zoë\n"; // 田中, привет`: `    a = "Zoë\n"; // 田中, привет`,

		"/* a */" + gap + "b": "/* a */⟨300 spaces⟩b",
		gap + "b ":            "⟨300 spaces⟩b⟨1 space⟩",
		"\ta\t\tb\r\n":        "⟨tab⟩a⟨2 tabs⟩b⟨CR⟩⟨LF⟩",
		"a\u202eb\u2028\x1b":  "a⟨U+202E⟩b⟨U+2028⟩⟨U+001B⟩",
		"a\u3164\ufe0f\u00a0": "a⟨U+3164⟩⟨U+FE0F⟩⟨U+00A0⟩",
		"\xff\ufffd":          "⟨0xFF⟩⟨U+FFFD⟩",
		"\u0430dmin =\u0338":  "⟨U+0430⟩dmin =⟨U+0338⟩",
		"⟨tab⟩":               "⟨U+27E8⟩tab⟩",
	} {
		fixture.Equal(t, Exact(text), want)
	}
}

func TestLineCountsALongGap(t *testing.T) {
	line := Line("carol" + strings.Repeat(" \u3000", 40) + "is\u3164fine")
	fixture.Equal(t, line, `carol⟨80 spaces⟩is\u3164fine`)
	fixture.Equal(t, Line(line), line)
}

var marker = regexp.MustCompile(`⟨[^⟩]*⟩`)

// unmark is the inverse of Exact.
func unmark(line string) string {
	return marker.ReplaceAllStringFunc(line, func(m string) string {
		m = strings.Trim(m, "⟨⟩")
		if count, of, ok := strings.Cut(m, " "); ok {
			n, _ := strconv.Atoi(count)
			return strings.Repeat(map[byte]string{'s': " ", 't': "\t"}[of[0]], n)
		}
		code, _ := strconv.ParseInt(m[2:], 16, 32)
		return map[string]string{
			"LF": "\n", "CR": "\r", "ta": "\t",
			"U+": string(rune(code)), "0x": string([]byte{byte(code)}),
		}[m[:2]]
	})
}

func FuzzExact(f *testing.F) {
	f.Add("a\x1b\u202e\xff\n\r\t\t ⟨LF⟩ \u009b\U000e0041\x7f  ")
	f.Fuzz(func(t *testing.T, s string) {
		line := Exact(s)
		fixture.Equal(t, unmark(line), s)
		fixture.Equal(t, Text(line), line, "all of it prints")
		encoded := fixture.Encode(t, s)
		var want, got string
		fixture.Check(t, json.Unmarshal(encoded, &want))
		fixture.Check(t, json.Unmarshal(JSON(encoded), &got))
		fixture.Equal(t, got, want)
		fixture.Equal(t, Text(string(JSON(encoded))), string(JSON(encoded)), "all of it prints")
	})
}

// Each of these makes code read as other code.
func TestExactMarksWhatLooksLikeASCII(t *testing.T) {
	for text, want := range map[string]string{
		"if (role\u01c3= admin)":       "if (role⟨U+01C3⟩= admin)",
		"/* a *\u2215 check(); /* */":  "/* a *⟨U+2215⟩ check(); /* */",
		"log(\"a\u02ba); f(\u02bab\")": "log(\"a⟨U+02BA⟩); f(⟨U+02BA⟩b\")",
		"/* a \uff0a/":                 "/* a ⟨U+FF0A⟩/",
		"v\u0585te \u13aadmin":         "v⟨U+0585⟩te ⟨U+13AA⟩dmin",
		"JSON形式、l’été — 5 € «a»":       "JSON形式、l’été — 5 € «a»",
	} {
		fixture.Equal(t, Exact(text), want)
	}
}
