package cli

import (
	"os"
	"testing"

	"concordat/tests/fixture"
)

func TestAppTest(t *testing.T) {
	t.Chdir(t.TempDir())
	runCLI(t, "app", "new", "notes").Exits(exitOK).Prints("types/concordat.d.ts", "types/web.d.ts")
	runCLI(t, "app", "test", "notes").Exits(exitOK).Prints("4 passed, 0 failed")
	t.Chdir("notes")
	fixture.Write(t, "test/more.test.js", []byte(`import { assert, test } from "concordat:test";
		test("wrong", () => { assert.equal(1, 2); });`))
	runCLI(t, "app", "test").Exits(exitError).
		Prints("FAIL test/more.test.js: wrong", "(test/more.test.js:2:", "4 passed, 1 failed")
	runCLI(t, "app", "test", "--run", "author", "--output", "json").Exits(exitOK).Prints(`"passed": 1`)
	runCLI(t, "app", "test", "--run", "nothing").Exits(exitError).PrintsStderr("no test's name matches")
	runCLI(t, "app", "test", "--run", "(").Exits(exitUsage)
	fixture.Check(t, os.RemoveAll("test"))
	runCLI(t, "app", "test").Exits(exitError).PrintsStderr("has no file *.test.js")
}
