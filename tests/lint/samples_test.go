package lint

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// People copy samples and templates, so each has the safe settings.
func TestSamplesAreSafeToCopy(t *testing.T) {
	files := fixture.Must(filepath.Glob("../../js-apps/*/app.json"))(t)
	templates := fixture.Must(filepath.Glob("../../node/tools/develop/scaffold/templates/*/app.json.tmpl"))(t)
	fixture.Equal(t, len(files) >= 4 && len(templates) >= 2, true)
	for _, file := range append(files, templates...) {
		var app struct {
			Endpoints map[string]map[string]struct {
				Mode         string
				Policies     json.RawMessage `json:"authn_policies"`
				Keyed        bool            `json:"idempotency_key"`
				SignedTarget bool            `json:"signed_target"`
			}
		}
		fixture.Decode(t, fixture.File(t, file), &app)
		for path, verbs := range app.Endpoints {
			for verb, e := range verbs {
				admits := func(policy string) bool {
					return strings.Contains(string(e.Policies), policy)
				}
				if e.Mode == "readwrite" && !e.Keyed && !admits("scheduler") {
					t.Errorf("%s: %s %s lacks idempotency_key", file, verb, path)
				}
				if admits("user_cose_sign1") && !e.SignedTarget {
					t.Errorf("%s: %s %s lacks signed_target", file, verb, path)
				}
			}
		}
	}
}
