//go:build integration

package interop

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/cosign"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

var update = flag.Bool("update", false, "write the examples into the pages of docs/spec")

// example matches a block of a page that is made here.
var example = regexp.MustCompile("(?s)<!-- example: ([a-z ]+) -->\n```\n(.*?)```\n")

func pages(t *testing.T) map[string]string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(fixture.Root(t), "docs", "spec", "*.md"))
	if err != nil || len(found) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	list := map[string]string{}
	for _, path := range found {
		list[filepath.Base(path)] = string(fixture.File(t, path))
	}
	return list
}

// Makes every example of the specification again.
func TestExamples(t *testing.T) {
	w, seen := newExampleService(t), map[string]bool{}
	for page, text := range pages(t) {
		now := example.ReplaceAllStringFunc(text, func(block string) string {
			name := example.FindStringSubmatch(block)[1]
			if examples[name] == nil {
				t.Errorf("%s: nothing makes the example %q", page, name)
				return block
			}
			seen[name] = true
			return "<!-- example: " + name + " -->\n```\n" + examples[name](w) + "```\n"
		})
		switch {
		case now == text:
		case *update:
			fixture.NoError(t, os.WriteFile(filepath.Join(fixture.Root(t), "docs", "spec", page),
				[]byte(now), 0o644))
		default:
			t.Errorf("%s has examples that are no longer so; tests/run/gotest ./tests/interop -update writes them", page)
		}
	}
	for name := range examples {
		if !seen[name] {
			t.Errorf("no page shows the example %q", name)
		}
	}
}

// maxLineWidth is the largest number of characters in a line, except in tables and in examples,
// where a line break would change the bytes.
const maxLineWidth = 100

var (
	link      = regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`) // to a file, not to a URL
	span      = regexp.MustCompile("`[^`\n]+`")
	inCode    = regexp.MustCompile("`((?:consensus|governance|js-apps|ledger|node|tests)/[a-zA-Z0-9_/.-]+)`")
	codeBlock = regexp.MustCompile("(?sm)^```.*?^```$")
	title     = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// Checks lines and links, and whether the packages that pages name exist.
func TestPages(t *testing.T) {
	root := fixture.Root(t)
	for page, text := range pages(t) {
		example := false
		for i, line := range strings.Split(text, "\n") {
			example = example != strings.HasPrefix(line, "```")
			if utf8.RuneCountInString(line) > maxLineWidth && !example &&
				!strings.HasPrefix(line, "|") {
				t.Errorf("%s:%d is wider than %d characters", page, i+1, maxLineWidth)
			}
		}
		for _, m := range inCode.FindAllStringSubmatch(text, -1) {
			if m[1] == "node/config.json" { // of an organisation's folder
				continue
			}
			if _, err := os.Stat(filepath.Join(root, m[1])); err != nil {
				t.Errorf("%s names %s, which is not there", page, m[1])
			}
		}
		prose := span.ReplaceAllString(codeBlock.ReplaceAllString(text, ""), "")
		for _, m := range link.FindAllStringSubmatch(prose, -1) {
			to := filepath.Join(root, "docs", "spec", page)
			if m[1] != "" {
				to = filepath.Join(root, "docs", "spec", m[1])
			}
			if b, err := os.ReadFile(to); err != nil ||
				m[2] != "" && !slices.Contains(anchors(string(b)), m[2]) {
				t.Errorf("%s: the link %s leads nowhere", page, m[0])
			}
		}
	}
}

// anchors returns the names under which links find the headings of a page.
func anchors(text string) (list []string) {
	dropped := regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	for _, m := range title.FindAllStringSubmatch(text, -1) {
		list = append(list, strings.ReplaceAll(strings.ToLower(dropped.ReplaceAllString(m[1], "")),
			" ", "-"))
	}
	return list
}

// Compares the pages with the code: tables, actions, endpoints and the codes of errors.
func TestSpecCoversTheCode(t *testing.T) {
	p := pages(t)
	text := strings.Join(slices.Collect(maps.Values(p)), "\n")
	want := func(page, what, kind string) {
		if !strings.Contains(page, "`"+what) && !strings.Contains(page, "`GET "+what) {
			t.Errorf("no page has the %s %s", kind, what)
		}
	}
	short := strings.NewReplacer("public:ccf.gov.", "", "public:ccf.internal.", "")
	for _, table := range tables.All {
		want(p["governance.md"], short.Replace(table.Name)+"`", "table")
	}
	for _, table := range []string{cosign.Table, cosign.HandoverTable, cosign.KeyTable} {
		want(p["governance.md"], short.Replace(table)+"`", "table")
	}
	for _, action := range action.Actions() {
		want(p["governance.md"], action.Name+"`", "action")
	}
	for _, file := range []string{"node/serve/http/frontend/errors.go", "governance/errors.go"} {
		source := string(fixture.File(t, fixture.Root(t), filepath.FromSlash(file)))
		for _, m := range regexp.MustCompile(`(?m)^\t\w+ +(?:Code )?= "([A-Z]\w+)"`).FindAllStringSubmatch(source, -1) {
			want(text, m[1]+"`", "code")
		}
	}
	list := operator.Endpoints(operator.Config{Files: &operator.FileStore{}})
	for _, e := range append(list, operator.CommonEndpoints(operator.Config{})...) {
		// both are served
		want(p["http.md"], strings.Replace(endpoint(e, "/node"), "ledger-chunk", "ledger_chunk", 1),
			"endpoint")
	}
	for _, e := range new(gov.Handlers).Endpoints() {
		want(p["governance.md"], endpoint(e, "/gov"), "endpoint")
	}
}

// endpoint returns an endpoint as pages name it: GET is left out.
func endpoint(e frontend.Endpoint, below string) string {
	if e.Verb == "GET" || e.Verb == "HEAD" {
		return below + e.Path
	}
	return e.Verb + " " + below + e.Path
}
