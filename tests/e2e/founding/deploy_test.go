//go:build integration

package founding

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The nodes have the default limits, and Bob's node forwards or redirects to the primary.
func TestAFoundedServiceTakesALargeApp(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob := list[0], list[1]
	fixture.Check(t, os.MkdirAll(bob.Path("app/src"), 0o755))
	module := `export const size = () => ({body: {size: library.length}});
const library = "` + strings.Repeat("x", 3<<19) + `";
//# sourceMappingURL=data:application/json;base64,e30=
`
	for name, text := range map[string]string{
		"app/src/a.js": module,
		"app/app.json": `{"endpoints": {"/size": {"post": {"js_module": "a.js", "js_function": "size",
			"mode": "readonly", "authn_policies": []}}}}`,
		"app/package.json": `{"scripts": {"build": "exit 1"}}`,
	} {
		fixture.Check(t, os.WriteFile(bob.Path(name), []byte(text), 0o644))
	}
	bob.Run("concordat app deploy app --vote").Exits(1)
	id := strings.TrimSpace(bob.Run("concordat app deploy app --no-build --vote --output id").Exits(0).Out)
	service.Wait(t, "Alice's node has the proposal", func() bool {
		return alice.Run("concordat gov show "+id).Code == 0
	})
	alice.Run("concordat gov diff " + id + " --against ../bob/app").Exits(0)
	alice.Run("concordat gov vote " + id).Exits(0).Prints("Accepted")

	c := alice.Client()
	modules := fixture.Must(c.Modules(t.Context()))(t)
	fixture.Equal(t, len(modules["/a.js"]), strings.Index(module, "//#"))
	a := fixture.Must(c.Do(t.Context(), http.MethodPost, "/app/size", nil, nil))(t)
	fixture.Equal(t, string(a.Body), `{"size":1572864}`)
	a = fixture.Must(c.Do(t.Context(), http.MethodPost, "/app/size", nil, make([]byte, 1<<20+1)))(t)
	fixture.Equal(t, a.Status, http.StatusRequestEntityTooLarge)
}
