package lint

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// hard are words that made readers read a sentence twice. docs/CONCEPTS.md has better ones.
var hard = regexp.MustCompile(`(?i)\b(whoever|nobody)\b|, of which\b`)

// retired are words of the project's own, for which the guides use the field's: unauthorised
// client, leadership, genesis configuration, deprioritised as leader, commit stall, fix, rejects
// requests. A node's place among the voters is its seat, in the guides as in code and messages.
var retired = regexp.MustCompile(`(?i)\b(strangers?|the\s+lead|charters?|outranked|standstill|` +
	`membership\s+slots?|mend(s|ed|ing)?|turn(s|ed|ing)?\s+work\s+away)\b`)

// quoted matches what a guide copies from the program, and where its links lead.
var quoted = regexp.MustCompile("(?sm)^```.*?^```$|`[^`]*`|\\]\\([^)]*\\)")

// The glossary and the reference explain the program's output, and upgrade pages that of releases.
func TestGuidesHaveNoRetiredWords(t *testing.T) {
	find := func(text string) string { return retired.FindString(quoted.ReplaceAllString(text, "")) }
	fixture.Equal(t, find("`a stranger`, [the leader](#the-charter), the\nlead"), "the\nlead")
	for name, text := range repositoryFiles(t, ":(top,glob)README.md", ":(top,glob)docs/*.md",
		":!docs/GLOSSARY.md", ":!docs/REFERENCE.md") {
		if word := find(text); word != "" {
			t.Errorf("%s has %q: use the field's word, see the variable retired", name, word)
		}
	}
}

// maxWidth is the width of code, comments and prose, in columns; a tab counts as four.
const maxWidth = 100

// wide are lines of code that cannot be broken or read better in one piece: long strings, the rows
// of a table, and directives.
var wide = regexp.MustCompile("[\"`].{25,}|^(.*:\\s+)?&?\\{.*\\},?$|`|//lint:")

// Comments and manuals have no hard words, and no long lines. Tables, code and links may be wide.
func TestCommentsAndManualsArePlain(t *testing.T) {
	root := fixture.Root(t)
	out := fixture.Must(exec.Command("git", "-C", root, "ls-files", "*.go",
		"*.md").Output())(t, "git ls-files")
	seen := 0
	for name := range strings.Lines(string(out)) {
		name = strings.TrimSpace(name)
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil || bytes.Contains(text, []byte("DO NOT EDIT")) {
			continue // deleted in the working copy, or generated
		}
		seen++
		for _, fault := range unplain(name, string(text)) {
			t.Errorf("%s:%s", name, fault)
		}
	}
	if seen < 100 {
		t.Errorf("%d files were read", seen)
	}
}

// unplain lists the lines of a file that are not plain, with their numbers.
func unplain(name, text string) (faults []string) {
	code := false
	for i, line := range strings.Split(text, "\n") {
		prose := strings.TrimSpace(line)
		switch {
		case strings.HasSuffix(name, ".go"):
			if strings.Count(line, "`")%2 == 1 {
				code = !code // a long text begins or ends
			}
			if !strings.HasPrefix(prose, "//") {
				if n := columns(line); n > maxWidth && !code && !wide.MatchString(prose) {
					faults = append(faults, fmt.Sprintf("%d: code of %d columns, more than %d", i+1, n, maxWidth))
				}
				continue
			}
			if !strings.HasPrefix(prose, "// ") {
				continue // an example or a directive
			}
		case strings.HasPrefix(prose, "```"):
			code = !code
			continue
		case code, strings.HasPrefix(line, "    "), strings.HasPrefix(prose, "|"), strings.Contains(line, "]("):
			continue
		}
		if word := hard.FindString(prose); word != "" {
			faults = append(faults, fmt.Sprintf("%d: %q: use a plainer word", i+1, word))
		}
		if n := columns(line); n > maxWidth && strings.Contains(prose[3:], " ") {
			faults = append(faults, fmt.Sprintf("%d: %d columns, more than %d", i+1, n, maxWidth))
		}
	}
	return faults
}

func columns(line string) int { return len([]rune(strings.ReplaceAll(line, "\t", "    "))) }

func TestHardWordsAreFound(t *testing.T) {
	for text, want := range map[string]int{
		"// Whoever reads this.\nx := nobody // fine\n": 1,
		"// A short one.": 0, "// " + strings.Repeat("word ", 30): 1, "// " + strings.Repeat("x", 200): 0,
	} {
		if got := unplain("x.go", text); len(got) != want {
			t.Errorf("%q: %q", text, got)
		}
	}
	if got := unplain("x.md", "```\nnobody\n```\n| nobody |\nnobody\n"); len(got) != 1 || !strings.HasPrefix(got[0], "5:") {
		t.Errorf("%q", got)
	}
}
