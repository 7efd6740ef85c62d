package testbed_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"concordat/node/tools/develop/testbed"
	"concordat/tests/fixture"
	"concordat/tests/fixture/sample"
	"concordat/tests/manual"
)

var anonymous = new(testbed.Caller)

// manualApp deploys the examples of a page of the manual as they are printed. Each function in
// parameters gets a route of its name, followed by those parameters of the path.
func manualApp(t *testing.T, page string, parameters map[string]string) *sample.App {
	var module string
	for _, block := range strings.Split(manual.Read(t, page).Text, "```js\n")[1:] {
		code, _, _ := strings.Cut(block, "```")
		module += code
	}
	var endpoints []string
	for function, path := range parameters {
		endpoints = append(endpoints, fmt.Sprintf(`"/%s%s": {"post": {"js_module": "m.js",
			"js_function": %[1]q, "mode": "readwrite", "authn_policies": []}}`, function, path))
	}
	return sample.Start(t, fstest.MapFS{
		"app.json": {Data: []byte(`{"endpoints": {` + strings.Join(endpoints, ",") + `}}`)},
		"src/m.js": {Data: []byte(module)},
	})
}

// putOrders stores orders of one customer, without any index, and returns their ids.
func putOrders(a *sample.App, count int) (ids []string) {
	for n := range count {
		ids = append(ids, fmt.Sprintf("%03d", n))
		a.Put("orders", ids[n], fmt.Sprintf(`{"customer":"ann","id":%q}`, ids[n]))
	}
	return ids
}

// listOrders follows next through all pages, and returns the ids of their orders.
func listOrders(t *testing.T, a *sample.App) (ids []string) {
	for target := "/list"; ; {
		var page struct {
			Orders []struct{ ID string }
			Next   string
		}
		response := a.Do(anonymous, "POST", target, "")
		fixture.Decode(t, []byte(response.Text()), &page)
		for _, order := range page.Orders {
			ids = append(ids, order.ID)
		}
		if target = "/list?after=" + page.Next; page.Next == "" {
			return ids
		}
	}
}

func TestTheSpecificationOfPages(t *testing.T) {
	a := manualApp(t, "spec/modelling.md", map[string]string{"list": ""})
	ids := putOrders(a, 120)
	fixture.SlicesEqual(t, listOrders(t, a), ids)
}

func TestTheManualOfTables(t *testing.T) {
	a := manualApp(t, "TABLES.md", map[string]string{
		"list": "", "put": "/{id}", "newest": "/{customer}", "migrate": "", "erase": "/{customer}",
	})
	call := func(target, body string) string {
		return a.Do(anonymous, "POST", target, body).Text()
	}
	ids := putOrders(a, 150)
	fixture.SlicesEqual(t, listOrders(t, a), ids)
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
	fixture.SlicesEqual(t, listOrders(t, a), []string{"007", "120"})
}
