package reference

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// Each message in the first column of docs/TROUBLESHOOTING.md is in a line of the program's code.
func TestTroubleshootingQuotesTheProgram(t *testing.T) {
	root := fixture.Root(t)
	list := exec.Command("git", "-C", root, "ls-files", "*.go", "governance/*.js", ":!*_test.go",
		":!tests")
	var sources strings.Builder
	for _, name := range strings.Fields(string(fixture.Must(list.Output())(t))) {
		for line := range strings.Lines(string(fixture.File(t, filepath.Join(root, name)))) {
			if strings.ContainsAny(line, "\"`") && !strings.HasPrefix(strings.TrimSpace(line), "//") {
				sources.WriteString(line)
			}
		}
	}
	page := string(fixture.File(t, root, "docs", "TROUBLESHOOTING.md"))
	cells := regexp.MustCompile("(?m)^\\| `(.*?)` \\|").FindAllStringSubmatch(page, -1)
	if len(cells) < 30 {
		t.Fatalf("the page has only %d messages", len(cells))
	}
	for _, cell := range cells {
		for message := range strings.SplitSeq(cell[1], "`, `") {
			pattern := strings.ReplaceAll(regexp.QuoteMeta(message), "…", `%\S+`)
			if !regexp.MustCompile(pattern).MatchString(sources.String()) {
				t.Errorf("the program never prints %q", message)
			}
		}
	}
}
