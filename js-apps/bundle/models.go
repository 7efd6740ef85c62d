package bundle

import "encoding/json"

// ParseModels reads the property models of an endpoint: the names of the models that it uses. Any
// other value than a list of names gives nil. CCF and earlier releases ignore the property, so an
// application may have it for a purpose of its own.
func ParseModels(raw json.RawMessage) (names []string) {
	if json.Unmarshal(raw, &names) != nil || len(names) == 0 {
		return nil
	}
	return names
}
