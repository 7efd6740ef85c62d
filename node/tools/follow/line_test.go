package follow

import (
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/tests/fixture"
)

func TestInvisibleCharactersAreEscaped(t *testing.T) {
	fixture.Equal(t, string(appendText(nil, []byte("é\u3164\ufe0f\u2800\u2028\r"))),
		`é\u3164\ufe0f\u2800\u2028\u000d`)
}

// TestASummarySaysWhatItLacks: that comes before its lines, and the row is there in full.
func TestASummarySaysWhatItLacks(t *testing.T) {
	r := loadRecording(t, "solo_js")
	f := caughtUp(t, r.options(t, r.node("node")))
	feed := printFeed(t, f, Feed{Filter: Filter{Tables: []string{tables.Constitution}}})
	_, line, _ := strings.Cut(string(feed), `{"id":"2.159"`)
	fixture.Contains(t, line, `"kind":"ballot","incomplete":"the constitution",`, "// tail")
}
