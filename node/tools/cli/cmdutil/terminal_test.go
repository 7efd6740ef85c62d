package cmdutil

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestWrappedRowsAreMarked(t *testing.T) {
	fake := "  +/*" + strings.Repeat("x", 13) + "*/  -evil();\nshort\n"
	fixture.Equal(t, wrapLines(fake, 20), "  +/*xxxxxxxxxxxxx*/\n  ↪   -evil();\nshort\n")
	fixture.Equal(t, wrapLines(fake, 0), fake, "not a terminal")
	fixture.Equal(t, wrapLines("some words that go on and on", 20),
		"some words that go \n  ↪ on and on")
	fixture.Equal(t, wrapLines(strings.Repeat("田", 11), 20), strings.Repeat("田", 10)+"\n  ↪ 田")
}
