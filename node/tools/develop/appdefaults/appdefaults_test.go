package appdefaults

import (
	"encoding/json"
	"strings"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/jsondoc"
	"concordat/tests/fixture"
)

// newApp returns an app with one endpoint for each text, as the tools have read it.
func newApp(t *testing.T, top string, endpoints ...string) *bundle.Bundle {
	var routes []string
	for i, e := range endpoints {
		routes = append(routes, `"/`+string(rune('a'+i))+`":{"post":{"js_module":"m.js","js_function":"f",`+e+`}}`)
	}
	metadata := `{` + top + `"endpoints":{` + strings.Join(routes, ",") + `}}`
	modules := []bundle.Module{{Name: "m.js", Module: "export function f() {}"}}
	return fixture.Must(bundle.New([]byte(metadata), modules))(t)
}

func weaknessesOf(t *testing.T, b *bundle.Bundle) string {
	return strings.Join(Weaknesses(fixture.Must(jsondoc.Parse(b.Metadata))(t)), "; ")
}

const (
	writes = `"mode":"readwrite","authn_policies":["user_cert"]`
	tokens = `"mode":"readonly","authn_policies":["jwt"]`
)

func TestAnAppGetsWhatItLeavesOut(t *testing.T) {
	const always = `"confidential":true,"await_promise":true`
	for _, c := range []struct{ top, endpoint, added string }{
		{"", writes, always + `,"idempotency_key":true`},
		{"", `"mode":"readonly","authn_policies":[]`, always},
		{"", `"mode":"readwrite","authn_policies":["scheduler"]`, always},
		{"", `"mode":"historical","authn_policies":[{"all_of":["user_cert","user_cose_sign1"]}]`,
			always + `,"signed_target":true`},
		{`"audience":"bank",`, tokens, always},
		{"", tokens + `,"x-callers":"tokens"`, always},
		{"", `"mode":"readonly","authn_policies":["jwt","user_cert"]`, always + `,"audience":[]`},
	} {
		written := newApp(t, c.top, c.endpoint)
		safe, warnings, err := Apply(written, Safe)
		fixture.Check(t, err, c.endpoint)
		fixture.Equal(t, string(safe.Metadata),
			strings.TrimSuffix(string(written.Metadata), "}}}}")+","+c.added+"}}}}")
		fixture.Equal(t, len(warnings) > 0, strings.Contains(c.added, "audience"), c.endpoint)
		fixture.Equal(t, weaknessesOf(t, safe), "", c.endpoint)
		fixture.Contains(t, weaknessesOf(t, written), "not confidential")

		again, _, err := Apply(fixture.Must(bundle.New(safe.Metadata, safe.Modules))(t), Safe)
		fixture.Check(t, err)
		fixture.Equal(t, again.Hash(), safe.Hash())
	}
}

func TestAWeakerFormStaysAndVotersAreTold(t *testing.T) {
	for _, c := range []struct{ top, endpoint, told string }{
		{`"confidential":false,`, writes, "not confidential"},
		{`"await_promise":false,`, writes, `without await_promise at POST "/a"`},
		{"", writes + `,"idempotency_key":false`, "without idempotency_key"},
		{"", `"mode":"readonly","authn_policies":["user_cose_sign1"],"signed_target":false`, "without signed_target"},
		{`"audience":false,`, tokens, "without audience"},
	} {
		b, _, err := Apply(newApp(t, c.top, c.endpoint), Safe)
		fixture.Check(t, err)
		fixture.Contains(t, weaknessesOf(t, b), c.told)
		fixture.Equal(t, strings.Contains(weaknessesOf(t, b), "; "), false, c.told)
	}
	open, _, _ := Apply(newApp(t, `"confidential":false,`, writes), Safe)
	fixture.Contains(t, string(open.Metadata), `"respond_after":"commit"`)

	// A node reads the names of a row in any case.
	hidden := &bundle.Bundle{Metadata: metadataWith(writes +
		`,"confidential":true,"await_promise":true,"idempotency_key":true,"Idempotency_Key":false`)}
	fixture.Contains(t, weaknessesOf(t, hidden), "without idempotency_key")
}

func TestWhatCannotBeMadeSafeIsRefused(t *testing.T) {
	_, _, err := Apply(newApp(t, "", tokens), Safe)
	fixture.Fails(t, err, `add "audience"`)
	_, _, err = Apply(newApp(t, "", writes+`,"confidential":false`, writes), Safe)
	fixture.Fails(t, err, "holds for the whole app")
	_, _, err = Apply(newApp(t, `"confidental":true,`, writes), AsWritten)
	fixture.Fails(t, err, `did you mean "confidential"`)
}

func TestOnlyAnAppForCCFStaysAsItIsWritten(t *testing.T) {
	ofCCF, own := newApp(t, "", tokens), newApp(t, `"web_globals":true,`, writes)
	usesAPI := newApp(t, "", writes)
	usesAPI.Modules[0].Module += "concordat.now();"
	for _, c := range []struct {
		app   *bundle.Bundle
		form  Form
		stays bool
	}{
		{ofCCF, ByContent, true}, {own, AsWritten, true},
		{own, ByContent, false}, {usesAPI, ByContent, false},
	} {
		b, _, err := Apply(c.app, c.form)
		fixture.Check(t, err)
		fixture.Equal(t, b.Hash() == c.app.Hash(), c.stays, string(c.app.Metadata))
	}
}

func TestABuiltInAppIsConfidentialUnlessItsSettingsDecline(t *testing.T) {
	for given, want := range map[string]string{
		"":                       "",
		`{"issuer":"x"}`:         "",
		`{"confidential":false}`: "not confidential",
		`{"authentication":{"jwt":{"requiredClaims":{"iss":"x"}}}}`: "without aud",
		`{"authentication":{"jwt":{"requiredClaims":{"aud":"x"}}}}`: "",
	} {
		args := map[string]any{"name": "transparency"}
		if given != "" {
			args["settings"] = json.RawMessage(given)
		}
		ApplyToAction("set_builtin_app", args)
		doc := fixture.Must(jsondoc.Parse(fixture.Must(json.Marshal(args))(t)))(t)
		told := strings.Join(BuiltinWeaknesses("set_builtin_app", doc), "; ")
		fixture.Equal(t, told == "", want == "", given, told)
		fixture.Contains(t, told, want)
	}
	fixture.Equal(t, len(BuiltinWeaknesses("set_scitt_configuration", jsondoc.NewObject())), 1)
}
