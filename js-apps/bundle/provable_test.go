package bundle

import (
	"testing"

	"concordat/tests/fixture"
)

func TestProvableIsValidated(t *testing.T) {
	for properties, refusal := range map[string]string{
		`"readonly", "provable": true, "respond_after": "commit"`:          "",
		`"historical", "provable": false`:                                  "",
		`"historical", "provable": true`:                                   "readwrite or readonly",
		`"readwrite", "provable": "true"`:                                  "true or false",
		`"readwrite", "provable": null`:                                    "true or false",
		`"readwrite", "provable": true, "respond_after": "commit+receipt"`: "would change",
	} {
		row := `{"js_module": "m", "js_function": "f", "authn_policies": [], "mode": ` + properties + "}"
		fixture.FailsOrNoError(t, validateEndpoint([]byte(row), map[string]bool{"m": true}), refusal, row)
	}
}
