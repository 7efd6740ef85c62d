package diff

import (
	"strings"
	"testing"
)

func TestLayout(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":1e999, "a":[]}`: "{\n  \"a\": 1e999,\n  \"a\": []\n}",
		`["a\n{b,\\n\"\n"]`:   "[\n  \"a\\n\n    {b,\\\\n\\\"\\n\"\n]",
		`no {JSON}`:           `no {JSON}`,
	} {
		if got := FormatProposal([]byte(text)); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// FuzzLayout: only blanks and line breaks change, and the size grows by a bounded factor.
func FuzzLayout(f *testing.F) {
	f.Add(`{"actions":[{"name":"x","args":{"code":"a\nb\\","list":[1,{}]}}]}`)
	f.Add(strings.Repeat("[", 2000) + strings.Repeat("]", 2000))
	f.Fuzz(func(t *testing.T, text string) {
		got := FormatProposal([]byte(text))
		dense := strings.NewReplacer(" ", "", "\n", "", "\t", "", "\r", "").Replace
		if dense(got) != dense(text) || len(got) > len(text)*(2*maxIndent+4) {
			t.Errorf("%q became %q", text, got)
		}
	})
}
