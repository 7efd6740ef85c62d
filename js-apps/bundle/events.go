package bundle

import (
	"encoding/json"
	"errors"
	"strings"
)

// ServesEvents reads the property serve_events from all properties of an endpoint. CCF ignores it.
func ServesEvents(verb string, properties []byte) (bool, error) {
	var p map[string]json.RawMessage
	if json.Unmarshal(properties, &p) != nil || string(p["serve_events"]) != "true" {
		return false, nil
	}
	if !strings.EqualFold(verb, "GET") || string(p["mode"]) != `"readonly"` ||
		p["respond_after"] != nil || string(p["provable"]) == "true" {
		return false, errors.New("serve_events is for a GET of mode readonly, without respond_after and provable")
	}
	return true, nil
}
