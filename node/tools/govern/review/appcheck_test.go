package review

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"concordat/governance/features"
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

func TestNoRuleOfAccessIsSignedForNodesThatAreTooOld(t *testing.T) {
	for _, c := range []struct{ action, version, want string }{
		{"set_closed_service", "0.5.0", "upgrade to " + features.OldestPeer + " first"},
		{"set_post_quantum", "0.5.0", "upgrade to " + features.OldestPeer + " first"},
		{"set_closed_service", features.OldestPeer, "<nil>"},
		{"trigger_snapshot", "0.5.0", "<nil>"},
	} {
		flags := pki.Flags(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"ccf_version":"ccf-7.0.0-concordat-%s"}`, c.version)
		})
		service := fixture.Must(client.New(
			client.Options{URL: flags[1], ServiceCert: fixture.File(t, flags[3])}))(t)
		proposal := fmt.Appendf(nil, `{"actions":[{"name":%q}]}`, c.action)
		_, err := CheckProposal(t.Context(), service, proposal)
		fixture.Contains(t, fmt.Sprint(err), c.want)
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
