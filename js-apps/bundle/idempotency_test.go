package bundle

import (
	"fmt"
	"testing"

	"concordat/tests/fixture"
)

func TestParseIdempotencyKey(t *testing.T) {
	const malformed = "false [] idempotency_key must be true, false, or a list"
	for _, c := range [][3]string{
		{``, "readonly", "false [] <nil>"}, {`false`, "readonly", "false [] <nil>"},
		{`true`, "readwrite", "true [] <nil>"}, {`["x-id"]`, "", "true [x-id] <nil>"},
		{`true`, "readonly", "false [] idempotency_key is for endpoints of mode readwrite"},
		{`"x-id"`, "", malformed}, {`["X-Id"]`, "", malformed}, {`[""]`, "", malformed},
		{`[1]`, "", malformed},
	} {
		honoured, ids, err := ParseIdempotencyKey([]byte(c[0]), c[1])
		fixture.Contains(t, fmt.Sprintln(honoured, ids, err), c[2])
	}
}
