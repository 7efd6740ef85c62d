//go:build integration

package transparency

import (
	"errors"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// checkBrokenPolicy proposes a policy that does not compile, by each action that can set one.
func checkBrokenPolicy(u user) {
	const place = "line 2, column 3: SyntaxError"
	broken := service.Args{"policy": service.Args{"policyScript": "export const apply = () =>\n  “no”"}}
	for _, action := range []service.Action{
		{Name: "set_scitt_configuration", Args: service.Args{"configuration": broken}},
		{Name: "set_builtin_app", Args: service.Args{"name": "transparency", "settings": broken}},
	} {
		text := fixture.Encode(u, service.Args{"actions": []service.Action{action}})
		preview := fixture.Must(u.Client(u.Leader()).PreviewText(u.Context(), u.Member(0), text))(u)
		fixture.Fails(u, errors.New(preview.Failure), place, action.Name)
		fixture.Fails(u, u.Cluster.Pass(u.Context(), action), place, action.Name)
	}
	u.register(u.sign("under the earlier policy"))
}
