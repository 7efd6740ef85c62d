//go:build integration

package apps

import (
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// executingNode returns the node whose log has a line for a request to a path.
func (t *tester) executingNode(path string, send func()) int {
	t.Helper()
	words := "JS execution complete: Method=GET, Path=" + path
	count := func(node int) int { return len(t.LogLines(t.nodes[node], words)) }
	before := [2]int{count(0), count(1)}
	send()
	ran := -1
	service.Wait(t, "a line about "+path, func() bool {
		for n := range before {
			if count(n) > before[n] {
				ran = n
				return true
			}
		}
		return false
	})
	return ran
}

var routingChecks = []check{
	{9, "exact_path_before_template", func(t *tester) {
		t.get("/app/t/exact").Must(200).Text(`{"route":"/app/t/exact","params":{}}`)
		t.get("/app/t/other").Must(200).Text(`{"route":"/app/t/{x}","params":{"x":"other"}}`)
		t.get("/app/t/b%20r%2Fx").Must(200).Text(`{"route":"/app/t/{x}","params":{"x":"b%20r%2Fx"}}`)
	}},
	{10, "other_ends_of_parameters", func(t *tester) {
		t.get("/app/act/7:run").Must(200).Text(`{"route":"/app/act/{id}:run","params":{"id":"7"}}`)
		t.get("/app/act/7:stop").Must(200).Text(`{"route":"/app/act/{id}:stop","params":{"id":"7"}}`)
		t.get("/app/act/7:8:run").Must(404)
	}},
	{11, "two_templates_fit", func(t *tester) {
		r := t.get("/app/amb/z/z").Must(500)
		r.Contains("Multiple potential matches for path: /amb/z/z", "/amb/{a}/z", "/amb/z/{b}")
		t.get("/app/amb/x/z").Must(200)
	}},
	{12, "wrong_verbs", func(t *tester) {
		t.send(testRequest{method: "PUT", path: "/app/echo/x"}).Fails(405,
			"UnsupportedHttpVerb",
			"Allowed methods for '/echo/x' are: OPTIONS, DELETE, GET, POST.").HasHeader("Allow",
			"OPTIONS, DELETE, GET, POST")
		t.send(testRequest{method: "OPTIONS", path: "/app/echo/x"}).Must(204).Text("").
			HasHeader("Allow",
				"OPTIONS, DELETE, GET, POST")
		t.send(testRequest{method: "HEAD", path: "/app/echo/x"}).Must(200).Text("")
		t.get("/app/none").Fails(404, "ResourceNotFound", "Unknown path: /none.")
	}},
	{13, "openapi", func(t *tester) {
		paths, _ := t.get("/app/api").Must(200).Value("paths").(map[string]any)
		shown, _ := paths["/app/shown"].(map[string]any)
		get, _ := shown["get"].(map[string]any)
		if get["summary"] != "Shown" || paths["/app/hidden"] != nil {
			t.Errorf("%v, hidden %v", shown, paths["/app/hidden"])
		}
		t.get("/app/hidden").Must(200)
	}},
	{14, "redirections", func(t *tester) {
		backup, primary := t.redirectingAddress(t.nodes[1]), t.redirectingAddress(t.nodes[0])
		t.send(testRequest{path: backup + "/app/to/to_primary"}).Must(307).HasHeader("Location",
			primary+"/app/to/to_primary")
		t.send(testRequest{path: primary + "/app/to/to_primary"}).Must(200)
		t.send(testRequest{path: primary + "/app/to/to_backup"}).Must(307).HasHeader("Location",
			backup+"/app/to/to_backup")
		for _, at := range []string{backup, primary} {
			t.send(testRequest{path: at + "/app/to/none"}).Must(200)
		}
		// an interface that does not redirect
		for _, strategy := range []string{"none", "to_primary", "to_backup"} {
			t.send(testRequest{path: "/app/to/" + strategy, at: 1}).Must(200)
			t.send(testRequest{path: "/app/to/" + strategy}).Must(200)
		}
	}},
	{15, "forwarding", func(t *tester) {
		for word, want := range map[string]int{"always": 0, "sometimes": 1, "never": 1} {
			path := "/app/where/" + word
			fixture.Equal(t, t.executingNode(path, func() {
				t.http[""].CloseIdleConnections()
				t.send(testRequest{path: path, at: 1}).Must(200)
			}), want, word, "at the backup runs at node")
		}
		// After a forwarded request on the same connection, "sometimes" means: forward again.
		t.http[""].CloseIdleConnections()
		t.send(testRequest{method: "POST", path: "/app/where/write", at: 1}).Must(200)
		fixture.Equal(t, t.executingNode("/app/where/sometimes", func() {
			t.send(testRequest{path: "/app/where/sometimes", at: 1}).Must(200)
		}), 0, "sometimes after a write at the backup runs at node")
		t.http[""].CloseIdleConnections()
	}},
}

var deployChecks = []check{
	{1, "modules_are_stored_with_a_slash", func(t *tester) {
		t.deploy(app(endpoint("/a", "f", ""), `export function f() { return { body: "a" } }`))
		t.get("/gov/service/javascript-modules?api-version=2024-07-01").Must(200).Text(`{"value":[{"moduleName":"/m.js"}]}`)
		t.get("/gov/service/javascript-modules/%2Fm.js?api-version=2024-07-01").Must(200).HasHeader("Content-Type", "text/javascript").Text(`export function f() { return { body: "a" } }`)
		t.get("/gov/service/javascript-modules/m.js?api-version=2024-07-01").Fails(404,
			"ResourceNotFound", "Module m.js does not exist.")
	}},
	{2, "a_new_application_replaces_all_of_the_old_one", func(t *tester) {
		t.deploy(app(endpoint("/old", "f", ""), `export function f() { return { body: "old" } }`))
		t.get("/app/old").Must(200).Text("old")
		t.get("/app/modules").Must(404)
		a := app(endpoint("/new", "f", `"js_module":"n.js"`), "")
		a["bundle"].(args)["modules"] = []any{args{
			"name": "n.js", "module": `export function f() { return { body: "new" } }`,
		}}
		t.passProposal(action("set_js_app", a))
		t.get("/app/old").Fails(404, "ResourceNotFound", "Unknown path: /old.")
		t.get("/app/new").Must(200).Text("new")
		t.get("/gov/service/javascript-modules?api-version=2024-07-01").Must(200).Text(`{"value":[{"moduleName":"/n.js"}]}`)
	}},
	{3, "removed_applications", func(t *tester) {
		t.deploy(app(endpoint("/a", "f", ""), `export function f() { return {} }`))
		t.passProposal(action("remove_js_app", nil))
		t.get("/app/a").Fails(404, "ResourceNotFound", "Unknown path: /a.")
		t.get("/gov/service/javascript-modules?api-version=2024-07-01").Must(200).Text(`{"value":[]}`)
		t.get("/gov/service/javascript-app?api-version=2024-07-01").Must(200).Text(`{"endpoints":{}}`)
		t.get("/node/js_metrics").HasValue(false, "bytecode_used").HasValue(0.0, "bytecode_size")
	}},
	{4, "methods_in_upper_case", func(t *tester) {
		stored, _ := t.get("/gov/service/javascript-app?api-version=2024-07-01&case=original").Must(200).Value("endpoints", "/echo/{foo}").(map[string]any)
		for _, verb := range []string{"GET", "POST", "DELETE"} {
			if stored[verb] == nil {
				t.Errorf("no %s in %v", verb, stored)
			}
		}
	}},
	{5, "unknown_properties", func(t *tester) {
		t.get("/gov/service/javascript-app?api-version=2024-07-01&case=original").Must(200).Contains(`"surprise":{"is":"kept"}`)
		t.get("/app/shown").Must(200)
	}},
	{6, "bad_values_are_refused", func(t *tester) {
		for property, value := range map[string]string{
			"mode": "write", "forwarding_required": "perhaps", "redirection_strategy": "up",
		} {
			t.expectProposalRefused(action("set_js_app",
				app(endpoint("/a", "f", `"`+property+`":"`+value+`"`),
					"export function f() {}")), "ProposalFailedToValidate", property)
		}
	}},
	{7, "unknown_modules_are_refused", func(t *tester) {
		for _, name := range []string{"n.js", "/m.js"} {
			t.expectProposalRefused(action("set_js_app",
				app(endpoint("/a", "f", `"js_module":"`+name+`"`),
					"export function f() {}")), "module '"+name+"' not found in bundle")
		}
	}},
	{8, "unknown_policies", func(t *tester) {
		t.deploy(app(endpoint("/a", "f", `"authn_policies":["no_auth","member_cose_sign1"]`),
			`export function f() { return {} }`))
		t.get("/app/a").Failed("Exception: Unknown auth policy: member_cose_sign1")
		t.passProposal(action("set_js_app", app(endpoint("/a",
			"f", `"authn_policies":[{"all_of":["user_cert","user_cert"]}]`),
			`export function f() { return {} }`)))
		t.get("/app/a").Failed("Exception: AND authentication policy contains duplicate policies identified by user_cert (policy = )")
	}},
}
