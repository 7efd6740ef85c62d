package bundle

import (
	"encoding/json"
	"errors"
	"strings"
)

// ServesEvents reads the property serve_events from all properties of an endpoint. CCF ignores it.
func ServesEvents(verb string, properties []byte) (bool, error) {
	var p map[string]json.RawMessage
	if json.Unmarshal(properties, &p) != nil || !switchesEventsOn(p["serve_events"]) {
		return false, nil
	}
	if !strings.EqualFold(verb, "GET") || string(p["mode"]) != `"readonly"` ||
		p["respond_after"] != nil {
		return false, errors.New("serve_events is for a GET of mode readonly, without respond_after")
	}
	return true, nil
}

// IsForOrganisation reports whether a value of serve_events asks for the events of the caller's
// organisation.
func IsForOrganisation(value json.RawMessage) bool {
	var text string
	return json.Unmarshal(value, &text) == nil && text == "organisation"
}

func switchesEventsOn(value json.RawMessage) bool {
	return string(value) == "true" || IsForOrganisation(value)
}

func isEventsSwitch(value json.RawMessage) bool { return isBool(value) || IsForOrganisation(value) }
