package bundle

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
)

var headerName = regexp.MustCompile(`^[a-z0-9_-]+$`)

// ParseIdempotencyKey reads the property idempotency_key of an endpoint with this mode: true, or a
// list of the headers that stand in for Idempotency-Key. CCF ignores it.
func ParseIdempotencyKey(raw json.RawMessage, mode string) (honoured bool, requestIDs []string,
	err error) {
	if len(raw) == 0 {
		return false, nil, nil
	}
	if json.Unmarshal(raw, &honoured) != nil {
		honoured = true
		if json.Unmarshal(raw, &requestIDs) != nil || slices.ContainsFunc(requestIDs,
			func(name string) bool { return !headerName.MatchString(name) }) {
			return false, nil, errors.New("idempotency_key must be true, false, or a list of headers in lower case, like [\"x-request-id\"]")
		}
	}
	if honoured && mode != "readwrite" && mode != "" {
		return false, nil, errors.New("idempotency_key is for endpoints of mode readwrite: others can be repeated without it")
	}
	return honoured, requestIDs, nil
}
