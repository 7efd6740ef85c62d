package follow

import (
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/node/tools/follow/feed"
	"concordat/tests/fixture"
)

// TestASummarySaysWhatItLacks: that comes before its lines, and the row is there in full.
func TestASummarySaysWhatItLacks(t *testing.T) {
	r := loadRecording(t, "solo_js")
	f := caughtUp(t, r.options(t, r.node("node")))
	lines := printFeed(t, f, feed.Request{Tables: []string{tables.Constitution}})
	_, line, _ := strings.Cut(lines, `{"id":"2.159"`)
	fixture.Contains(t, line, `"kind":"ballot","incomplete":"the constitution",`, "// tail")
}
