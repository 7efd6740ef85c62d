package escape

import (
	"testing"

	"concordat/tests/fixture"
)

func TestTruncateAndPrefixSplitNoCharacter(t *testing.T) {
	for _, c := range []struct{ text, truncated, prefix string }{
		{"", "", ""},
		{"abcd", "abcd", "abcd"},
		{"abcde", "abcd…", "abcd"},
		{"abcé", "abc…", "abc"},
		{"abéc", "abé…", "abé"},
		{"a\xffb", "a\xffb", "a\xffb"},
		{"a\xffbcd", "abc…", "a\xffbc"},
		{"\x80\x80\x80\x80\x80", "…", ""},
	} {
		fixture.Equal(t, Truncate(c.text, 4), c.truncated)
		fixture.Equal(t, Prefix(c.text, 4), c.prefix)
	}
}

func TestPluralIsSingularOnlyForOne(t *testing.T) {
	for n, want := range []string{"0 entries", "1 entry", "2 entries"} {
		fixture.Equal(t, Plural(n, "entry", "entries"), want)
	}
}
