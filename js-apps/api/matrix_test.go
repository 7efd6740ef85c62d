package api_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// access is the matrix of docs/spec/javascript.md, written independently: what each kind of script
// may do with each kind of table.
var access = map[api.Access]map[string]string{
	api.GovRO: {"public:ccf.internal.t": "R", "ccf.internal.t": "", "public:ccf.gov.t": "R", "ccf.gov.t": "", "public:t": "", "t": ""},
	api.GovRW: {"public:ccf.internal.t": "R", "ccf.internal.t": "", "public:ccf.gov.t": "RW", "ccf.gov.t": "", "public:t": "W", "t": ""},
	api.AppRW: {"public:ccf.internal.t": "R", "ccf.internal.t": "", "public:ccf.gov.t": "R", "ccf.gov.t": "", "public:t": "RW", "t": "RW"},
	api.AppRO: {"public:ccf.internal.t": "R", "ccf.internal.t": "", "public:ccf.gov.t": "R", "ccf.gov.t": "", "public:t": "R", "t": "R"},
}

// accessNames has the name of each kind in messages.
var accessNames = map[api.Access]string{
	api.GovRO: "read-only governance", api.GovRW: "read-write governance", api.AppRW: "application",
	api.AppRO: "read-only application",
}

// donors are tables with the most rights of each kind. In applications every method can be taken
// from one of them.
var donors = map[api.Access]string{
	api.GovRO: "public:ccf.gov.donor", api.GovRW: "public:ccf.gov.donor", api.AppRW: "public:donor",
	api.AppRO: "public:donor",
}

// matrixScript tries every method of a table in every way, and reports for each whether it had an
// effect or what it threw.
const matrixScript = `
const k = new ArrayBuffer(1), v = new ArrayBuffer(2);
const args = { has: [k], get: [k], forEach: [() => {}], getVersionOfPreviousWrite: [k], size: [], set: [k, v], delete: [k], clear: [] };
const call = (from, on, name) => name === "size"
  ? Object.getOwnPropertyDescriptor(from, "size").get.call(on)
  : from[name].apply(on, args[name]);
function tricks(table, donor) {
  const kv = ccf.kv;
  const other = () => { const h = kv[table]; h._map_name = donor; return h };
  return {
    direct: (m) => call(kv[table], kv[table], m),
    borrowed: (m) => call(kv[donor], kv[table], m),
    plain: (m) => call(kv[donor], { _map_name: table }, m),
    derived: (m) => { const h = kv[table]; return call(h, Object.create(h), m) },
    donorDerived: (m) => call(kv[donor], Object.create(kv[table]), m),
    proxy: (m) => { const h = kv[table]; return call(h, new Proxy(h, {}), m) },
    renamedDonor: (m) => { const h = kv[donor]; h._map_name = table; return call(h, h, m) },
    renamed: (m) => call(kv[donor], other(), m),
    copied: (m) => call(Object.assign(kv[table], kv[donor]), kv[table], m),
    overwritten: (m) => { const h = kv[table]; if (m === "size") { return call(kv[donor], h, m); } h[m] = kv[donor][m]; return h[m](...args[m]) },
    setPrototype: (m) => { const h = kv[table]; Object.setPrototypeOf(h, kv[donor]); if (m === "size") { return call(kv[donor], h, m); } delete h[m]; return h[m](...args[m]) },
    noMessage: (m) => { const h = kv[table]; if (m !== "size") { delete h[m]._error_msg; } return call(h, h, m) },
    redefined: (m) => { Object.defineProperty(kv, "x", { value: kv[table], configurable: true }); return call(kv[donor], kv.x, m) },
  };
}
function attempt(table, donor) {
  const out = {};
  for (const [trick, run] of Object.entries(tricks(table, donor))) {
    for (const m of Object.keys(args)) {
      try { run(m); out[trick + " " + m] = "" } catch (e) { out[trick + " " + m] = String(e) }
    }
  }
  return JSON.stringify(out);
}
export function script(table, donor) { return attempt(table, donor) }
export function handler(request) { const [table, donor] = request.body.json(); return { body: attempt(table, donor) } }`

var matrixApp = sources{"/m.js": matrixScript}

// matrixRow runs the script on one table. It returns the result of every attempt, and the written
// tables.
func matrixRow(t *testing.T, apps *api.Apps, scripts *api.Scripts, store *kv.Store, a api.Access,
	table string) (map[string]string, []string) {
	t.Helper()
	tx := store.Begin()
	defer tx.Release()
	h := &api.Host{Tx: tx, Access: a}
	var out map[string]string
	if a == api.GovRO || a == api.GovRW {
		v := fixture.Must(scripts.Run(context.Background(), api.Script{Name: "m.js",
			Source: matrixScript, Export: "script"}, []any{table, donors[a]}, h, api.Limits{}))(t)
		fixture.Decode(t, []byte(v.Text), &out)
	} else {
		out = callHandler(t, apps, matrixApp, h, `["`+table+`","`+donors[a]+`"]`)
	}
	var written []string
	for _, m := range tx.WriteSet() {
		written = append(written, m.Name)
	}
	return out, written
}

// handleMethods has those of a table, and whether they write.
var handleMethods = map[string]bool{
	"has": false, "get": false, "forEach": false, "getVersionOfPreviousWrite": false, "size": false,
	"set": true, "delete": true, "clear": true,
}

func rightsAllow(rights, method string) bool {
	if handleMethods[method] {
		return strings.Contains(rights, "W")
	}
	return strings.Contains(rights, "R")
}

// allowed reports whether an attempt may have an effect: never with more rights than those to the
// table that it acts on.
func allowed(a api.Access, table, trick, method string) bool {
	target, donor := rightsAllow(access[a][table], method), rightsAllow(donorRights(a), method)
	switch trick {
	case "direct", "derived", "proxy", "noMessage":
		return target
	case "renamedDonor":
		return donor // it still has the donor's table
	}
	return target && donor
}

func donorRights(a api.Access) string {
	if a == api.GovRO || a == api.AppRO {
		return "R"
	}
	return "RW"
}

// refusalText returns the message of a refused direct call.
func refusalText(a api.Access, table, method string) string {
	word := map[string]string{
		"": "inaccessible", "R": "read-only", "W": "write-only",
	}[access[a][table]]
	text := fmt.Sprintf("TypeError: Cannot call %q on table named %s. ", method, table)
	if method == "size" {
		return text
	}
	return text + "This table is " + word + " in current (" + accessNames[a] +
		") execution context. See https://microsoft.github.io/CCF/main/audit/read_write_restrictions.html for more detail."
}

// TestAccessMatrix is exhaustive: it tries every kind of script, table, method, and way to get a
// method.
func TestAccessMatrix(t *testing.T) {
	apps, scripts := api.NewTestApps(t), api.NewTestScripts(t)
	store := memory.Store(t)
	tx := store.Begin()
	for name := range access[api.GovRO] {
		tx.Map(name).Put([]byte{0}, []byte("secret"))
	}
	store.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	tx.Release()
	count := 0
	for a, row := range access {
		for table := range row {
			got, written := matrixRow(t, apps, scripts, store, a, table)
			for attempt, what := range got {
				trick, method, _ := strings.Cut(attempt, " ")
				if acted := what == ""; acted != allowed(a, table, trick, method) {
					t.Errorf("%s, %s, %s: %q", accessNames[a], table, attempt, what)
				}
				if trick == "direct" && what != "" && what != refusalText(a, table, method) {
					t.Errorf("%s, %s, %s says %q", accessNames[a], table, attempt, what)
				}
				count++
			}
			for _, name := range written {
				if name != donors[a] && (name != table || !rightsAllow(row[table], "set")) {
					t.Errorf("%s: working on %s wrote %s", accessNames[a], table, name)
				}
			}
			if slices.Contains(written, donors[a]) && !rightsAllow(donorRights(a), "set") {
				t.Errorf("%s wrote %s", accessNames[a], donors[a])
			}
		}
	}
	fixture.Equal(t, count, 4*6*13*len(handleMethods), "attempts")
}

// TestReservedNames: they end every kind of script, which cannot catch that. Names that only look
// similar are tables of the application.
func TestReservedNames(t *testing.T) {
	scripts := api.NewTestScripts(t)
	store := memory.Store(t)
	try := func(a api.Access, name string) (api.Value, error) {
		tx := store.Begin()
		defer tx.Release()
		s := api.Script{
			Name: "s.js", Export: "f",
			Source: "export function f(name) { try { ccf.kv[name].set(new ArrayBuffer(1), new ArrayBuffer(1)) } catch (e) { return String(e) } return '' }",
		}
		return scripts.Run(context.Background(), s, []any{name},
			&api.Host{Tx: tx, Access: a}, api.Limits{})
	}
	for _, a := range []api.Access{api.GovRO, api.GovRW} {
		for _, name := range []string{
			"ccf.", "ccf.x", "public:ccf.", "public:ccf.x", "public:ccf.govx",
			"ccf.internalx", "ccf.GOV.x",
		} {
			v, err := try(a, name)
			if !fixture.ErrorContains(err, "includes disallowed reserved prefix 'ccf.'") {
				t.Errorf("%s: %q %v, %v", accessNames[a], name, v.Text, err)
			}
		}
		for _, name := range []string{
			"", "ccf", "ccfx", "CCF.gov.x", "Public:ccf.gov.x", "public:public:ccf.gov.x",
			"public:", " ccf.gov.x", "public: ccf.gov.x",
		} {
			if v, err := try(a, name); err != nil ||
				(v.Text == "") != (a == api.GovRW && strings.HasPrefix(name, "public:")) {
				t.Errorf("%s: %q %v, %v", accessNames[a], name, v.Text, err)
			}
		}
	}
}
