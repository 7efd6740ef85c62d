package main

import (
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"concordat/tests/fixture"
)

func checkoutOf(files map[string]string) fstest.MapFS {
	checkout := fstest.MapFS{"README.md": {}, "CHANGELOG.md": {}}
	for name, text := range files {
		checkout[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return checkout
}

func TestTheCopyHasWhatPagesLinkTo(t *testing.T) {
	files := fixture.Must(collect(checkoutOf(map[string]string{
		"docs/A.md": "[s](../sample#run) [`c`](../code) [a](../code/a.go) [w](https://a.example) [h](#top) `f[0](x)`\n" +
			"```sh terminal=a\nf[0](y)\n```\n<!-- test: stop a\nstop b -->\n",
		"sample/README.md": "![p](p.png) [back](../docs/A.md)", "sample/p.png": "](x)",
		"sample/key.pem": "", "code/a.go": "",
	})))(t)
	fixture.SlicesEqual(t, slices.Sorted(maps.Keys(files)),
		[]string{"CHANGELOG.md", "README.md", "docs/A.md", "sample/README.md", "sample/p.png"})
	fixture.Equal(t, string(files["docs/A.md"]),
		"[s](../sample/README.md#run) `c` a [w](https://a.example) [h](#top) `f[0](x)`\n```sh\nf[0](y)\n```\n")
}

func TestABrokenLinkIsAnError(t *testing.T) {
	for _, link := range []string{"B.md", "../../outside.md"} {
		checkout := checkoutOf(map[string]string{"docs/A.md": "[b](" + link + ")"})
		fixture.Fails(t, fixture.Err(collect(checkout)), "docs/A.md links to "+link)
	}
}

// grep returns the parts of the repository's lines that match a pattern.
func grep(t *testing.T, pattern string, paths ...string) []string {
	cmd := exec.Command("git", append([]string{"grep", "-hoE", pattern, "--"}, paths...)...)
	cmd.Dir = fixture.Root(t)
	return strings.Split(strings.TrimSpace(string(fixture.Must(cmd.Output())(t, pattern))), "\n")
}

func TestEachCitedPageIsInThePackage(t *testing.T) {
	files := fixture.Must(collect(os.DirFS(fixture.Root(t))))(t)
	var pages []string
	for _, call := range grep(t, `docref\.Cite\([^)]*\)`, "*.go", ":!*_test.go", ":!node/tools/shared/reference") {
		pages = append(pages, "docs/"+strings.Trim(strings.TrimPrefix(call, "docref.Cite"), `(")`))
	}
	for _, link := range grep(t, `\]\([A-Za-z_/]+\.md`, "node/tools/shared/reference/keys.txt") {
		pages = append(pages, "docs/"+strings.TrimPrefix(link, "]("))
	}
	for _, name := range grep(t, `[A-Z_]+\.md`, "node/serve/endpoints/welcome.html") {
		pages = append(pages, "docs/"+name)
	}
	const chart, page = "node/deploy/chart", `(docs/[A-Za-z_/0-9.]+|CHANGELOG)\.md`
	for _, name := range append(pages, grep(t, page, chart)...) {
		name, anchor, hasAnchor := strings.Cut(name, "#")
		fixture.Equal(t, len(files[name]) > 0, true, name)
		if hasAnchor {
			heading := regexp.MustCompile(`(?im)^#+ ` + strings.ReplaceAll(anchor, "-", "[ -]") + `$`)
			fixture.Equal(t, heading.Match(files[name]), true, name, anchor)
		}
	}
	section := regexp.MustCompile(`"([^"\\]+)\\?" in (.*)`)
	for _, citation := range grep(t, `"[A-Z][^"]+" in `+page, chart) {
		parts := section.FindStringSubmatch(citation)
		fixture.Contains(t, string(files[parts[2]]), "# "+parts[1]+"\n")
	}
}
