package apptest_test

import (
	"testing"
	"testing/fstest"

	"concordat/js-apps/apptest"
	"concordat/tests/fixture"
)

func TestAModuleThatNamesTheIndexLoads(t *testing.T) {
	app := apptest.New(t, fstest.MapFS{
		"app.json": {Data: []byte(`{"endpoints": {"/f": {"get": {
			"js_module": "m.js", "js_function": "f", "mode": "readonly", "authn_policies": [],
			"forwarding_required": "never", "indexed_maps": ["m"]
		}}}}`)},
		"src/m.js": {Data: []byte(`const {getSeqnos} = concordat.index;
			export const f = () => ({statusCode: 201})`)},
	})
	fixture.Equal(t, app.Do(apptest.Request{Method: "GET", Target: "/f"}).Status, 201)
}
