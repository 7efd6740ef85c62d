package bundle

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/jobs"
)

// ParseRecurring reads the property recurring from all properties of an endpoint. It returns nil if
// that is absent. CCF ignores it.
func ParseRecurring(verb, path string, properties []byte) (*jobs.Recurrence, error) {
	var p map[string]json.RawMessage
	if json.Unmarshal(properties, &p) != nil || p["recurring"] == nil {
		return nil, nil
	}
	declared := struct {
		Cron string `json:"cron"`
		Zone string `json:"time_zone"`
	}{Zone: "UTC"}
	d := json.NewDecoder(bytes.NewReader(p["recurring"]))
	d.DisallowUnknownFields() // a misspelt zone would mean UTC
	if d.Decode(&declared) != nil {
		return nil, errors.New(`recurring must be like {"cron": "0 16 * * *", "time_zone": "Europe/Zurich"}`)
	}
	policies, ok := decodeAs[[]any](p["authn_policies"])
	takesJobs := ok && slices.Contains(*policies, any(jobs.Policy)) && string(p["mode"]) == `"readwrite"`
	if err := jobs.CheckRecurring(verb, path, takesJobs); err != nil {
		return nil, err
	}
	r, err := jobs.ParseRecurrence(declared.Cron, declared.Zone)
	if err != nil {
		return nil, fmt.Errorf("recurring: %w", err)
	}
	return r, nil
}
