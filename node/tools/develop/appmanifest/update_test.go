package appmanifest

import (
	"fmt"
	"strings"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/js-apps/library"
	"concordat/tests/fixture"
)

func declare(t *testing.T, lines string) (App, *Manifest) {
	modules := library.Modules()
	modules["main.js"] = `import { anybody, callers, createApp, t } from "./concordat/index.js";
		const app = createApp(); ` + lines + `; export const { handle, manifest } = app;`
	m := fixture.Must(Load(t.Context(), modules, "main.js"))(t)
	return App{modules, FromBundle(&bundle.Bundle{Metadata: m.App}).Endpoints}, m
}

func table(columns, options string) string {
	return fmt.Sprintf(`app.table("a", {id: t.text(9), %s}, {key: ["id"], %s})`, columns, options)
}

func TestAnUpdateIsRefusedIfItWouldMisread(t *testing.T) {
	const n, sealed = "n: t.int(0, 9)", "n: t.erasable(t.int(0, 9))"
	const convert, subject = "upgrades: [{n: () => 1}],", `subject: "id"`
	const raw = `const f = () => ccf.kv["a"]; app.get("/", anybody, f)`
	plain := table(n, "")
	for _, c := range []struct{ old, now, want string }{
		{plain, table("n: t.number(-1, 10).optional, m: t.boolean.optional", ""), ""},
		{plain, table("n: t.int(1, 9)", ""), "a.n no longer takes each stored value: add { n:"},
		{plain, table("n: t.int(1, 9)", convert), ""},
		{plain, table("n: t.text(9)", ""), "a.n no longer takes"},
		{plain, table(n+", m: t.boolean", convert), "a.m is new"},
		{plain, table("", ""), "add { n: null }"},
		{plain, table("", "upgrades: [{n: null}]"), ""},
		{table(n+".optional", ""), plain, "a.n no longer takes"},
		{table(n, convert), plain, "lacks upgrades"},
		{table(n, convert), table("n: t.boolean", convert), "a.n no longer takes"},
		{plain, table(n, `key: ["id", "n"]`), "the key of a changes"},
		{plain, table(n+", id: t.text(65)", ""), "the key of a changes"},
		{plain, table(n+", id: t.text(8)", ""), "a.id is in the key"},
		{plain, table(sealed, convert+subject), "stored unsealed"},
		{table(sealed, subject), table(n+".optional", ""), "no longer be erasable"},
		{table(`n: t.oneOf("ab")`, ""), table("n: t.text(2)", ""), ""},
		{table(`n: t.oneOf("a", "b")`, ""), table(`n: t.oneOf("a")`, ""), "a.n no longer"},
		{table("n: t.text(4)", ""), table("n: t.hex(4)", ""), "a.n no longer"},
		{table("n: t.list(t.object({"+n+"}), 2)", ""), table("n: t.list(t.object({}), 2)", ""), "a.n no longer"},
		{`app.job("j", {}, () => {})`, `app.job("j", {` + n + `}, () => {})`, "waiting jobs j"},
		{raw, plain, "has a table a without the library"},
		{plain, raw, "the rows of a in its own format"},
	} {
		old, _ := declare(t, c.old)
		now, _ := declare(t, c.now)
		_, err := CheckUpdate(t.Context(), old, now)
		fixture.Equal(t, err == nil, c.want == "", c, err)
		fixture.Contains(t, fmt.Sprint(err), c.want)
	}
}

func TestChangesInWords(t *testing.T) {
	_, old := declare(t, table("n: t.int(0, 9)", "")+`;
		app.get("/a", callers({organisations: ["north"]}), () => {})`)
	_, now := declare(t, table("n: t.int(0, 99), m: t.text(5).optional", `unique: {byN: ["n"]}`)+`;
		app.get("/a", callers({organisations: ["north", "ev\x1b[2Je"]}), () => {})`)
	text := strings.Join(Describe(old, now), "\n")
	fixture.Contains(t, text, "the route GET /a changes\n  from: for the organisations north\n",
		"the column a.m is new: a text of up to 5 bytes, optional", "to:   a whole number from 0 to 99",
		"the index a.byN is new: unique, by n")
	fixture.Equal(t, strings.Contains(text, "\x1b"), false)
	fixture.Equal(t, len(Describe(now, now)), 0)
	warnings := Compare(old.Schema, now.Schema).Warnings
	fixture.Contains(t, fmt.Sprint(warnings), FillPath, "only for new")
	fixture.Contains(t, fmt.Sprint(Compare(old.Schema, Schema{}).Warnings), "whose rows stay")
}
