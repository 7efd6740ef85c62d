package e2e

import (
	"regexp"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/manual"
)

func readReadme(t *testing.T) manual.Page {
	return manual.Page{Text: string(fixture.File(t, fixture.Root(t), "README.md"))}
}

// The lines with make would build the program and run these tests, so make only plans them.
func TestReadme(t *testing.T) {
	t.Parallel()
	page := readReadme(t).Replace("\nmake ", "\nmake --dry-run -C '"+fixture.Root(t)+"' ")
	output := runPage(t, fakeCheckout(t), page.Between("", "stop dev"))
	expectInOrder(t, output, "concordat dev", "tests/run/stages", "proof.json is valid")
}

// tests/libraries runs the client of CLIENTS.md, against the same app and from the same folder.
func TestReadmeShowsTheClientOfTheManual(t *testing.T) {
	python := regexp.MustCompile("(?s)```python\n.*?```")
	client := python.FindString(readReadme(t).Text)
	fixture.Contains(t, client, "concordat.connect(")
	fixture.Equal(t, client, python.FindString(manual.Read(t, "CLIENTS.md").Text))
}
