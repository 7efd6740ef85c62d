package e2e

import (
	"regexp"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

func readReadme(t *testing.T) manual.Page {
	return manual.Page{Text: string(fixture.File(t, fixture.Root(t), "README.md"))}
}

func TestReadme(t *testing.T) {
	t.Parallel()
	runReadme(t, readReadme(t))
}

// runReadme has make only plan its lines, which would build the program and run these tests.
func runReadme(t *testing.T, page manual.Page) {
	page = page.Replace("\nmake ", "\nmake --dry-run -C '"+fixture.Root(t)+"' ")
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

func TestReadmeShowsAnAppThatWorks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shell := manual.NewShell(t, dir, "XDG_CONFIG_HOME="+t.TempDir())
	shell.Exec(service.Binary(t) + " app new banks --library; rm banks/test/*")
	source := regexp.MustCompile("(?s)```js\n(.*?)```").FindStringSubmatch(readReadme(t).Text)[1]
	fixture.Write(t, dir+"/banks/src/main.js", source)
	fixture.Write(t, dir+"/banks/test/banks.test.js", `import { assert, test } from "concordat:test";
test("an invoice is financed once", (service) => {
  const path = "/app/invoices/acme/7", first = service.user("first"), second = service.user("second");
  assert.equal(first.call("POST", path + "/finance").status, 204);
  assert.equal(second.call("POST", path + "/finance").status, 409);
  assert.deepEqual([first, second].map((bank) => bank.call("GET", path).json().isMine), [true, false]);
});`)
	fixture.Contains(t, shell.Exec(service.Binary(t)+" app test banks"), "1 passed")
}
