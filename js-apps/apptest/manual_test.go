package apptest_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"concordat/js-apps/apptest"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// tablesApp deploys the examples of docs/TABLES.md as they are printed.
func tablesApp(t *testing.T) *apptest.App {
	var module string
	page := manual.Read(t, "TABLES.md").Text
	for _, block := range strings.Split(page, "```js\n")[1:] {
		code, _, _ := strings.Cut(block, "```")
		module += code
	}
	var endpoints []string
	for function, path := range map[string]string{
		"list": "", "put": "/{id}", "newest": "/{customer}", "migrate": "", "erase": "/{customer}",
	} {
		endpoints = append(endpoints, fmt.Sprintf(`"/%s%s": {"post": {"js_module": "m.js",
			"js_function": %[1]q, "mode": "readwrite", "authn_policies": []}}`, function, path))
	}
	return apptest.New(t, fstest.MapFS{
		"app.json": {Data: []byte(`{"endpoints": {` + strings.Join(endpoints, ",") + `}}`)},
		"src/m.js": {Data: []byte(module)},
	})
}

func TestTheManualOfTables(t *testing.T) {
	a := tablesApp(t)
	call := func(target, body string) string {
		return a.Do(apptest.Request{Method: "POST", Target: target, Body: body}).Text()
	}
	listAll := func() (ids []string) {
		for target := "/list"; ; {
			var page struct {
				Orders []struct{ ID string }
				Next   string
			}
			fixture.Decode(t, []byte(call(target, "")), &page)
			for _, order := range page.Orders {
				ids = append(ids, order.ID)
			}
			if target = "/list?after=" + page.Next; page.Next == "" {
				return ids
			}
		}
	}
	var ids []string
	for n := range 150 { // from before the index
		ids = append(ids, fmt.Sprintf("%03d", n))
		a.Put("orders", ids[n], fmt.Sprintf(`{"customer":"ann","id":%q}`, ids[n]))
	}
	fixture.SlicesEqual(t, listAll(), ids)
	for _, step := range []struct{ target, body, want string }{
		{"/newest/ann", "", `[]`},
		{"/migrate", "", `{"done":false}`},
		{"/put/007", `{"customer":"anna"}`, ""},
		{"/put/120", `{"customer":"anna"}`, ""},
		{"/migrate", "", `{"done":true}`},
		{"/newest/anna", "", `[{"customer":"anna","id":"120"},{"customer":"anna","id":"007"}]`},
		{"/erase/ann", "", `{"done":false}`},
		{"/erase/ann", "", `{"done":true}`},
		{"/newest/ann", "", `[]`},
	} {
		fixture.Equal(t, call(step.target, step.body), step.want, step.target)
	}
	fixture.SlicesEqual(t, listAll(), []string{"007", "120"})
}
