package bundle

import (
	"testing"

	"concordat/tests/fixture"
)

func TestOnlyAPlainReadServesEvents(t *testing.T) {
	serves := func(verb, others string) (bool, error) {
		return ServesEvents(verb, []byte(`{"serve_events": true , `+others+`}`))
	}
	fixture.Returns(serves("get", `"mode": "readonly"`))(t, true)
	fixture.Returns(serves("get", `"mode": "readonly", "provable": true`))(t, true)
	for _, c := range [][2]string{
		{"post", `"mode": "readonly"`}, {"get", `"mode": "readwrite"`}, {"get", `"mode": "historical"`},
		{"get", `"mode": "readonly", "respond_after": "commit"`},
	} {
		fixture.Fails(t, fixture.Err(serves(c[0], c[1])), "serve_events is for", c)
	}
}
