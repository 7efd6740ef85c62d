//go:build integration

package programmability

import (
	"strings"
	"testing"
)

// setRole is an action of the constitution that sets what a role permits.
const setRole = `actions.set("set_role_definition", new Action(
  function (args) { checkType(args.role, "string", "role"); checkType(args.actions, "array", "actions"); },
  function (args) {
    const role = ccf.kv["public:programmability.roles." + args.role];
    role.clear();
    for (const action of args.actions) { role.set(ccf.jsonCompatibleToBuf(action), new ArrayBuffer(8)); }
  }));`

const roleCheckModule = `const said = my_object.my_constant;
export function may(request) {
  try { return { body: [said, my_object.hasRole(request.caller.id, request.query)] } } catch (e) { return { body: String(e) } }
}
export function wrong() { try { my_object.hasRole("a") } catch (e) { return { body: String(e) } } }`

// Every script has the application's object, also while it loads.
func TestScriptsCheckRoles(t *testing.T) {
	s := startService(t, 1)
	s.passAction("set_role_definition", map[string]any{
		"role": "reader", "actions": []string{"/content/read"},
	})
	s.passAction("set_user_data", map[string]any{
		"user_id": s.other.id, "user_data": map[string]any{"roles": []string{"writer", "reader"}},
	})
	users := `"interpreter_reuse":{"key":"x"}`
	s.install(bundle(roleCheckModule, map[string]string{
		"get /may":    withUsers(endpoint("may", "readonly", "")),
		"get /reused": withUsers(endpoint("may", "readonly", users)),
		"get /wrong":  endpoint("wrong", "readonly", ""),
	}))
	for range 3 {
		for _, path := range []string{"/may", "/reused"} {
			s.call(s.other, "GET", path+"?/content/read", "").Must(200).Text(`["Hello world",true]`)
			s.call(s.other, "GET", path+"?/content/write", "").Must(200).Text(`["Hello world",false]`)
			s.call(s.admin, "GET", path+"?/content/read", "").Must(200).Text(`["Hello world",false]`)
		}
	}
	s.get(
		"/wrong").Must(200).Text("InternalError: hasRole wants a user's id and an action")
	s.passAction("set_user_data", map[string]any{
		"user_id": s.other.id, "user_data": map[string]any{"roles": 5},
	})
	s.call(s.other, "GET", "/may?x",
		"").Must(200).Text("InternalError: the user's roles are not a list of texts")
}

func withUsers(properties string) string {
	return strings.Replace(properties, `"no_auth"`, `"user_cert"`, 1)
}
