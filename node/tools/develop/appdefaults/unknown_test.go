package appdefaults

import (
	"fmt"
	"strings"
	"testing"
	"unicode"

	"concordat/ledger/base/jsondoc"
	"concordat/tests/fixture"
)

func metadataWith(properties string) []byte {
	return []byte(`{"endpoints":{"/pay":{"post":{` + properties + `}}}}`)
}

func checkText(text []byte, isForCCF bool) string {
	doc, _ := jsondoc.Parse(text)
	if err := CheckProperties(doc, isForCCF); err != nil {
		return err.Error()
	}
	return ""
}

func TestUnknownPropertiesAreRefused(t *testing.T) {
	const remove = `remove it, or begin its name with "x-"; or give --ccf for an app that was written for CCF`
	for properties, want := range map[string]string{
		`"idempotency_key":true,"mode":"","x-models":1,"openapi":{"x-own":1,"tags":[]}`: "",

		`"idempotency-key":true`: `unknown property "idempotency-key": did you mean "idempotency_key"?`,
		`"idempotent":true`:      `unknown property "idempotent": did you mean "idempotency_key"?`,
		`"respondAfter":1`:       `unknown property "respondAfter": did you mean "respond_after"?`,
		`"await":true`:           `unknown property "await": did you mean "await_promise"?`,
		`"model":[]`:             `unknown property "model": did you mean "models"?`,
		`"colour":1`:             `unknown property "colour": ` + remove,

		`"interpreter_reuse":{"keys":1}`: `interpreter_reuse: unknown property "keys": did you mean "key"?`,
		`"authn_policies":[{"allOf":1}]`: `authn_policies: unknown property "allOf": did you mean "all_of"?`,
		`"openapi":{"x-exmple-setup":1}`: `openapi: unknown property "x-exmple-setup": did you mean "x-example-setup"?`,
		`"openapi":{"respond_after":1}`:  `openapi: unknown property "respond_after": did you mean "respond_after", beside an endpoint's js_function?`,
	} {
		got := checkText(metadataWith(properties), false)
		fixture.Equal(t, strings.TrimPrefix(got, `app.json: endpoint POST "/pay": `), want)
	}
	fixture.Equal(t, checkText([]byte(`{"$schema":"","endpoints":{},"endpoint":{}}`), false),
		`app.json: unknown property "endpoint": did you mean "endpoints"?`)
}

func TestAnAppForCCFMayHaveOldPropertiesButNoMisspeltOne(t *testing.T) {
	old := `"execute_outside_consensus":"never","require_client_signature":false,"readonly":true`
	fixture.Equal(t, checkText(metadataWith(old), true), "")
	fixture.Contains(t, checkText([]byte(`{"confidental":true,"endpoints":{}}`), true),
		`did you mean "confidential"?`)
	fixture.Contains(t, checkText([]byte(`{"signed_target":true,"endpoints":{}}`), true),
		"beside an endpoint's js_function")
}

func FuzzCheckProperties(f *testing.F) {
	many := `"\u001b[2J":1`
	for n := range 2 * maxFaults {
		many += fmt.Sprintf(`,"p%d":1`, n)
	}
	f.Add(metadataWith(many))
	f.Add([]byte(`{"endpoints":{"\n":{"\n":{"a":1}}}}`))
	f.Add([]byte(`{"endpoints":`))
	f.Fuzz(func(t *testing.T, text []byte) {
		warnings := strings.Split(checkText(text, false), "\n")
		if len(warnings) > maxFaults+1 ||
			strings.ContainsFunc(strings.Join(warnings, ""), unicode.IsControl) {
			t.Errorf("%q", warnings)
		}
	})
}
