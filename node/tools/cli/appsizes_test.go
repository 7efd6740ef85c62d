package cli

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"concordat/ledger/padding"
	"concordat/tests/fixture"
)

// writeSizedApp writes an app that stores and answers as many bytes as a path says, and a test that
// sends these paths and expects one size of them all.
func writeSizedApp(t *testing.T, setting, endpoint string, paths ...string) {
	fixture.Tree(t, ".", map[string]string{
		"app.json": `{"confidential": ` + setting + `, "endpoints": {"/{row}/{body}": {"post": {
			"js_module": "m.js", "js_function": "f", "mode": "readwrite",
			` + cmp.Or(endpoint, `"idempotency_key": false,`) + `
			"authn_policies": ["user_cert"]}}}}`,
		"src/m.js": `export function f({ params }) {
			ccf.kv.t.set(ccf.strToBuf("k"), new ArrayBuffer(+params.row));
			return { body: "x".repeat(+params.body) };
		}`,
		"test/a.test.js": fmt.Sprintf(`import { assert, test } from "concordat:test";
			const [first, ...others] = %q.split(" "), headers = %t ? { "idempotency-key": "k" } : {};
			const send = (path) => (s) => { s.user("u").call("POST", "/app/" + path, { headers }); };
			test("one size", () => {
				for (const path of others) assert.alike(send(first), send(path), { observer: "ledger" });
			});
			test("all", (s) => [first, ...others].forEach((path) => s.user("u").call("POST", "/app/" + path)));`,
			strings.Join(paths, " "), endpoint != ""),
	})
}

func sizesText(entry, response int) string {
	return fmt.Sprintf(`{"entry_bytes": %d, "response_bytes": %d}`, entry, response)
}

func TestAppTestNamesSizesThatHold(t *testing.T) {
	const keyed, provable = `"idempotency_key": true,`, `"idempotency_key": true, "provable": true,`
	for _, c := range []struct {
		endpoint        string
		paths           []string
		entry, response int
	}{
		{"", []string{"1/1", "9/9"}, 256, 256},
		{"", []string{"1/1", "1100/1100"}, 2048, 2048},
		{"", []string{"3000/1", "3001/1"}, 4096, 256}, // the default would hide a refusal
		{"", []string{"1/1", "5000/3000"}, 8192, 4096},
		{keyed, []string{"1/1", "9/9"}, 1024, 256},
		{provable, []string{"1/1", "9/9"}, 4096, 2048},
		{provable, []string{"1/1", "1300/9"}, 4096, 2048},
		{provable, []string{"1/1", "1950/9"}, 8192, 2048},
		{provable, []string{"1/1", "2400/9"}, 8192, 2048},
	} {
		t.Chdir(t.TempDir())
		want := sizesText(c.entry, c.response)
		writeSizedApp(t, want, c.endpoint, c.paths...)
		runCLI(t, "app", "test").Exits(exitOK).Prints("smallest sizes for these tests: "+want+"\n", "\n2 passed")

		writeSizedApp(t, sizesText(256, 256), c.endpoint, c.paths...)
		before := fixture.File(t, "app.json")
		r := runCLI(t, "app", "test", "--run", "all").Prints("tests: " + want) // it sends no keys
		if c.entry > 256 {
			r.Prints(`set "confidential" to ` + want)
		}
		fixture.Equal(t, string(fixture.File(t, "app.json")), string(before))
	}
}

func TestAppTestNamesCompactSizesThatHold(t *testing.T) {
	const endpoint, hint = `"idempotency_key": true, "provable": true,`, "with compact stored responses: "
	compact := func(entry, stored int) string {
		return fmt.Sprintf(`{"entry_bytes": %d, "response_bytes": 2048, "stored_bytes": %d}`, entry, stored)
	}
	t.Chdir(t.TempDir())
	small := compact(2048, 1024)
	writeSizedApp(t, "true", endpoint, "1/1", "400/150")
	runCLI(t, "app", "test").Exits(exitOK).Prints(sizesText(4096, 2048), hint+small)
	writeSizedApp(t, small, endpoint, "1/1", "400/150")
	runCLI(t, "app", "test").Exits(exitOK).Prints("smallest sizes for these tests: " + small + "\n2 passed")

	for path, want := range map[string]string{"1/400": compact(4096, 2048), "900/1": compact(4096, 1024)} {
		writeSizedApp(t, small, endpoint, "1/1", path)
		r := runCLI(t, "app", "test").Prints(`set "confidential" to `+want, "1 failed")
		fixture.Equal(t, r.Code != exitOK, true, path)
		writeSizedApp(t, want, endpoint, "1/1", path)
		runCLI(t, "app", "test").Exits(exitOK)
		writeSizedApp(t, "true", endpoint, "1/1", path)
		fixture.Equal(t, strings.Contains(runCLI(t, "app", "test").Out, hint), false, path)
	}
}

// What the meter counts for a key is an upper bound. The real entries may be on both sides of a
// boundary that the counted ones have both passed.
func TestTheNamedSizesHoldBelowWhatIsCounted(t *testing.T) {
	const keyed = `"idempotency_key": true,`
	for name, c := range map[string]struct {
		paths    []string
		sendsKey bool
	}{
		"a key without a horizon": {[]string{"1550/1500", "3000/1500"}, true},
		"the largest stored body": {[]string{"1/8050", "9000/8050"}, true},
		"no key":                  {[]string{"3000/1500", "5000/1500"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write := func(setting string) {
				writeSizedApp(t, setting, keyed, c.paths...)
				if test := string(fixture.File(t, "test/a.test.js")); !c.sendsKey {
					test = strings.Replace(test, "= true ?", "= false ?", 1)
					fixture.Write(t, "test/a.test.js", test)
				}
			}
			write("true")
			var named struct{ Sizes appTestSizes }
			r := runCLI(t, "app", "test", "--run", "all", "--output", "json").Exits(exitOK)
			fixture.Decode(t, []byte(r.Out), &named)
			write(sizesText(named.Sizes.Entry, named.Sizes.Response))
			runCLI(t, "app", "test").Exits(exitOK)
		})
	}
}

func TestAppTestListsARouteThatNoSizesHide(t *testing.T) {
	t.Chdir(t.TempDir())
	writeSizedApp(t, "true", "", "1/1", "1/9000")
	runCLI(t, "app", "test").Exits(exitOK).Prints("POST /app/{row}/{body} has several sizes")
	runCLI(t, "app", "test", "--output", "json").Prints(`"entry_bytes": 256`, `"uneven_routes"`)
	writeSizedApp(t, "false", "", "1/1")
	runCLI(t, "app", "test").Exits(exitOK).Prints("all\n2 passed")
}

func TestAGeneratedAppGetsTheSizesOfItsTests(t *testing.T) {
	t.Chdir(t.TempDir())
	runCLI(t, "app", "new", "notes", "--library").Exits(exitOK)
	t.Chdir("notes")
	declare := func(options string) {
		fixture.Write(t, "src/main.js", `import { callers, createApp, t } from "./concordat/index.js";
			const app = createApp(`+options+`), rows = app.table("r", { id: t.int(0, 9), text: t.text(1000) }, { key: ["id"] });
			app.post("/{n}", callers({ users: true }), { params: { n: t.int(0, 9) } }, ({ params }) => {
				for (let id = 0; id < params.n; id++) rows.put({ id, text: "" });
				return {};
			});
			export const { handle, manifest } = app;`)
	}
	send := func(rows int) {
		fixture.Check(t, os.RemoveAll("test"))
		fixture.Tree(t, "test", map[string]string{"a.test.js": fmt.Sprintf(`import { assert, test } from "concordat:test";
			for (const n of [1, %d]) test("rows " + n, (s) => assert.equal(s.user("u").call("POST", "/app/" + n).status, 200));`, rows)})
	}
	expect := func(entry int) {
		t.Helper()
		fixture.Equal(t, fixture.Must(padding.Read(fixture.File(t, "app.json")))(t), padding.Sizes{Entry: entry, Response: 2048})
	}
	declare("")
	send(3)
	runCLI(t, "app", "test", "--no-build").Exits(exitOK).Prints("app.json now has " + sizesText(8192, 2048))
	expect(8192)
	runCLI(t, "app", "proposal", ".").Exits(exitOK).Prints(`8192`)
	runCLI(t, "app", "test", "--no-build", "--run", "rows 1").Exits(exitOK)
	expect(8192)
	send(0)
	runCLI(t, "app", "test", "--no-build").Exits(exitOK)
	expect(4096)

	declare("{ confidential: { entry_bytes: 2048 } }")
	send(3)
	runCLI(t, "app", "test", "--no-build").Exits(exitOK).Prints(`set "confidential" to ` + sizesText(8192, 2048))
	expect(2048)

	declare("{ confidential: { entry_bytes: 8192, stored_bytes: 1024 } }")
	runCLI(t, "app", "test", "--no-build").Exits(exitOK)
	fixture.Contains(t, string(fixture.File(t, "app.json")), `"stored_bytes": 1024`)
	declare("")
	runCLI(t, "app", "test", "--no-build").Exits(exitOK)
	expect(8192)
}
