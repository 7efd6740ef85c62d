package escape

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestOutputAndMessage(t *testing.T) {
	for in, want := range map[string]string{
		"a\tü €\r\nb\n": "a\tü €\r\nb\n", "\x1b[2J\rx": `\u001b[2J\u000dx`, "\x9b": `\ufffd`,
		"\u009b\u202e\U000e0041": `\u009b\u202e\udb40\udc41`,
	} {
		if got := string(Output([]byte(in))); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
	if got := Message("no\x1b\nvalid\n  at 3"); got != "no\\x1b\n  valid\n  at 3" {
		t.Errorf("%q", got)
	}
}

func FuzzOutput(f *testing.F) {
	f.Add("\\\x1b\x7f\xff\u009b\u202e\U000e0041\r\n\r")
	f.Fuzz(func(t *testing.T, s string) {
		out := Output([]byte(s))
		if !utf8.Valid(out) || bytes.ContainsAny(out, "\x00\x1b\x7f\u009b\u202e") ||
			!bytes.Equal(Output(out), out) {
			t.Errorf("%q", out)
		}
		s = strings.ToValidUTF8(s, "")
		text, _ := json.Marshal(s)
		var back string
		if err := json.Unmarshal(Output(text), &back); err != nil || back != s {
			t.Errorf("%q comes back as %q: %v", s, back, err)
		}
	})
}
