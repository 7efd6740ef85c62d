package review

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAProposalMayNeedOnlyWhatAllNodesHave(t *testing.T) {
	const app = `{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{"/a":{"get":{
		"js_module":"a.js","js_function":"f","mode":"readonly","authn_policies":["org_cert"],
		"confidential":true}}}},"modules":[{"name":"a.js","module":"export function f() {}"}]}}}`
	compact := strings.Replace(app, `"confidential":true`, `"confidential":{"stored_bytes":1024}`, 1)
	for _, c := range []struct{ action, seat, lacks string }{
		{app, `{"version":"0.6.0-dev"}`, ""},
		{app, "", ""}, // as CCF
		{compact, `{"version":"0.7.0"},{"version":"0.6.0"}`, "lacks compact_responses (since 0.7.0):"},
		{compact, `{"version":"0.6.0","lacks":["compact_responses"]}`, ""},
		{compact, `{"version":"0.7.0"}`, ""},
	} {
		flags := pki.Flags(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"nodes":[%s]}`, c.seat)
		})
		service := fixture.Must(client.New(
			client.Options{URL: flags[1], ServiceCert: fixture.File(t, flags[3])}))(t)
		_, err := CheckProposal(t.Context(), service, []byte(`{"actions":[`+c.action+`]}`))
		fixture.Contains(t, fmt.Sprint(err), cmp.Or(c.lacks, "<nil>"))
		service.Close()
	}
}

func TestNoHarmlessCallExcusesAModuleThatThrows(t *testing.T) {
	const proposal = `{"actions":[{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":
		{"/a":{"get":{"js_module":"a.js","js_function":"f","mode":"readonly","authn_policies":[]}}}},
		"modules":[{"name":"a.js","module":"%s; null.x; export function f() {}"}]}}}]}`
	for _, call := range []string{"Math.random()", "Date.now()", "console.log(1)"} {
		_, err := CheckProposal(t.Context(), nil, fmt.Appendf(nil, proposal, call))
		fixture.Fails(t, err, "cannot load", call)
	}
}
