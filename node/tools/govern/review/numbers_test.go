package review

import (
	"testing"

	"concordat/tests/fixture"
)

// The default constitution stores long integers as they are written, and other numbers as
// JavaScript writes them.
func TestEndpointsDifferAsTheirStoredNumbersDo(t *testing.T) {
	endpoint := func(number string) string {
		text := `{"actions":[{"name":"set_js_app","args":{"bundle":{"modules":[],"metadata":` +
			`{"endpoints":{"/a":{"get":{"openapi":{"enum":[` + number + `]}}}}}}}}]}`
		return ParseCode([]byte(text)).App.Endpoints["GET /a"]
	}
	for pair, same := range map[[2]string]bool{
		{"9007199254740993", "9007199254740992"}:   false,
		{"-9007199254740993", "-9007199254740992"}: false,
		{"1", "2"}: false, {"100", "1e2"}: true, {"0.5", "0.50"}: true,
		{"1000000000000000", "1e15"}: true,
	} {
		fixture.Equal(t, endpoint(pair[0]) == endpoint(pair[1]), same, pair)
	}
}
