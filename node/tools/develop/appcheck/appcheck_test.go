package appcheck

import (
	"fmt"
	"strings"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/tests/fixture"
)

func TestWarningsAndRefusals(t *testing.T) {
	const handler = "export function f() {}\n"
	const helper = "async function g() {}\nexport function f() {\n  %sg();\n}"
	const splits = "export function f(r) { return r.query.split('&').map((p) => %s); }\n"
	undecoded := fmt.Sprintf(splits, "p")
	base64 := strings.Repeat("A", 64)
	for _, c := range []struct{ top, policy, main, other, want string }{
		{main: handler + `import "./lib/b.js"`, other: `import"../a.js"`},
		{main: handler + "const g = () => import(`lib/b.js`)", other: ";"},
		{main: handler, other: "TOKEN=a", want: "no endpoint imports lib/b.js"},
		{main: fmt.Sprintf(helper, ""), want: "nobody awaits a call of g"},
		{main: fmt.Sprintf(helper, "void ")},
		{main: undecoded, want: "a.js parses request.query and decodes nothing"},
		{top: `"decode_query": true,`, main: undecoded},
		{top: `"decode_query": false,`, main: undecoded},
		{main: fmt.Sprintf(splits, "decodeURIComponent(p)")},
		{main: fmt.Sprintf(splits, "decodeURIComponent(r.params.id)"), want: "decodes nothing"},
		{main: undecoded + `import "./lib/b.js"`, other: "const g = decodeURIComponent", want: "decodes nothing"},
		{main: undecoded + strings.Repeat("\n", parserBytes) + "decodeURI('')", want: "decodes nothing"},
		{main: `import { g } from "./lib/b.js"; export const f = ({ query }) => g(query)`,
			other: "export const g = (q) => q.split(/[?&]/)", want: "lib/b.js parses request.query"},
		{main: "export const f = (r) => r.query.match(/id=(.*)/)", want: "decodes nothing"},
		{main: `export const f = (r) => [r.searchParams.get("a"), r.body.text().split("&")]`},
		{main: `export const f = (r) => r.searchParams?.entries() ?? r.query.split("&")`},
		{main: "export const f = (r) => ({ body: r.query })"},
		{main: handler + `const begin = "-----BEGIN PRIVATE KEY-----"`},
		{main: handler + "const k = `-----BEGIN EC PRIVATE KEY-----\r\n" + base64 + "`", want: "a.js has a private key"},
		{main: handler + `const k = "-----BEGIN PRIVATE KEY-----\n" +` + "\n'" + base64 + "'", want: "has a private key"},
		{main: handler + `const k = {kty: "EC", d: "` + base64 + `"}`, want: "has a private key"},
		{top: `"x-key": "-----BEGIN PRIVATE KEY-----\n` + base64 + `",`, main: handler, want: "app.json has a private key"},
	} {
		modules := []bundle.Module{{Name: "a.js", Module: c.main}}
		if c.other != "" {
			modules = append(modules, bundle.Module{Name: "lib/b.js", Module: c.other})
		}
		b := fixture.Must(bundle.New(fmt.Appendf(nil, `{%s "endpoints": {"/a": {"get": {"js_module": "a.js",
			"js_function": "f", "mode": "readonly", "authn_policies": [%s]}}}}`, c.top, c.policy), modules))(t)
		warnings, err := ForProposal(t.Context(), b)
		fixture.Equal(t, err != nil, strings.Contains(c.want, "private key"), c, err)
		fixture.Equal(t, len(warnings) == 0 && err == nil, c.want == "", c, warnings)
		fixture.Contains(t, fmt.Sprint(warnings, err), c.want)
		fixture.Equal(t, strings.Contains(fmt.Sprint(err), base64), false)
	}
}
