package lint

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// manualPages returns the pages that people write for users.
func manualPages(t *testing.T) map[string]string {
	return repositoryFiles(t, ":(top,glob)README.md", "docs/*.md", ":!docs/spec", ":!docs/REFERENCE.md")
}

var (
	codeBlock   = regexp.MustCompile("(?sm)^```.*?^```$")
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	anchorLink  = regexp.MustCompile(`\]\(([\w./-]*)#([^)]+)\)`)
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// anchorsOf returns the anchors that GitHub gives a page's headings.
func anchorsOf(text string) (anchors []string) {
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		words := notInAnchor.ReplaceAllString(strings.ToLower(m[1]), "")
		anchors = append(anchors, strings.ReplaceAll(words, " ", "-"))
	}
	return anchors
}

func TestLinksLeadToHeadings(t *testing.T) {
	pages := repositoryFiles(t, "*.md")
	for name, text := range pages {
		for _, m := range anchorLink.FindAllStringSubmatch(text, -1) {
			target := name
			if m[1] != "" {
				target = path.Join(path.Dir(name), m[1])
			}
			if !slices.Contains(anchorsOf(pages[target]), m[2]) {
				t.Errorf("%s links to %s#%s, which does not exist", name, m[1], m[2])
			}
		}
	}
}

var (
	shellBlock = regexp.MustCompile("(?sm)^```sh\\b.*?^```$")
	// testScript matches what a test needs and a reader does not.
	testScript = regexp.MustCompile(`(?m)^(until|sleep|wait) | &$`)
)

// A page with commands is read by a test, and shows none of that test's waiting.
func TestCommandsOfTheManualAreRun(t *testing.T) {
	sources := repositoryFiles(t, "tests/e2e/*.go", "tests/machine/*.go", "tests/systemd/*.go",
		"tests/kubernetes/*.go", "tests/libraries/*.go", "node/deploy/*_test.go")
	tests := strings.Join(slices.Collect(maps.Values(sources)), "\n")
	for name, text := range manualPages(t) {
		blocks := shellBlock.FindAllString(text, -1)
		if len(blocks) > 0 && !strings.Contains(tests, `"`+strings.TrimPrefix(name, "docs/")+`"`) {
			t.Errorf("%s has commands, and no test reads it", name)
		}
		if found := testScript.FindString(strings.Join(blocks, "\n")); found != "" {
			t.Errorf("%s shows %q: move it into a hidden line, see tests/manual", name, found)
		}
	}
}

func TestEachReaderHasAShortPath(t *testing.T) {
	pages := repositoryFiles(t, ":(top,glob)docs/*.md")
	index := pages["docs/README.md"]
	paths, _, _ := strings.Cut(index, "\n## When you need it\n")
	readers := strings.Split(paths, "\n## ")[1:]
	fixture.Equal(t, len(readers), 4, "readers")
	for _, reader := range readers {
		if n := strings.Count(reader, "]("); n == 0 || n > 5 {
			t.Errorf("this path has %d pages, want one to five:\n%s", n, reader)
		}
	}
	delete(pages, "docs/README.md")
	for name := range pages {
		if !strings.Contains(index, "]("+path.Base(name)+") |") {
			t.Errorf("no table of docs/README.md lists %s", name)
		}
	}
}
