package bundle

import (
	"encoding/json"
	"errors"
	"slices"
)

// ParseAudience reads the property audience of an endpoint: a text, a list of texts, or false. The
// result is nil if tokens of any audience pass, and empty if none does. CCF ignores the property.
func ParseAudience(raw json.RawMessage) ([]string, error) {
	if len(raw) == 0 || string(raw) == "false" {
		return nil, nil
	}
	if name, _ := decodeString(raw); name != "" {
		return []string{name}, nil
	}
	if names, ok := decodeAs[[]string](raw); ok && !slices.Contains(*names, "") {
		return *names, nil
	}
	return nil, errors.New("audience must be " + audienceForms)
}

const audienceForms = "a text, a list of texts, or false if the handler checks it"

func isAudience(value json.RawMessage) bool {
	_, err := ParseAudience(value)
	return err == nil
}
