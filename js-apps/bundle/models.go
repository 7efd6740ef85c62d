package bundle

import (
	"encoding/json"
	"errors"
	"slices"
)

// Models reads the property models of an endpoint: the names of the models that it asks. CCF
// ignores the property. An absent one names no models.
func Models(raw json.RawMessage) ([]string, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	var names []string
	if json.Unmarshal(raw, &names) != nil || len(names) == 0 || slices.Contains(names, "") {
		return nil, errors.New(`models must be a list of names of models, like ["loan-risk"], or left out`)
	}
	return names, nil
}
