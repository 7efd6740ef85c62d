// sizes.go puts the sizes that an app's tests have measured into its app.json.

package appmanifest

import (
	"encoding/json"
	"fmt"
	"slices"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/padding"
)

// FormatSizes returns the value of the setting "confidential".
func FormatSizes(s padding.Sizes) string {
	text := fmt.Sprintf(`{"entry_bytes": %d, "response_bytes": %d`, s.Entry, s.Response)
	if s.Stored > 0 {
		text += fmt.Sprintf(`, "stored_bytes": %d`, s.Stored)
	}
	return text + "}"
}

// SizedApp returns App with measured sizes, unless the code names its own, or is not confidential.
// No size goes below the default. Tests need not reach an app's largest request, and the code may
// change after them.
func (m *Manifest) SizedApp(measured padding.Sizes) json.RawMessage {
	app, _ := jsondoc.Parse(m.App) // what is no object has no setting
	members := slices.Clone(app.Members())
	at := slices.IndexFunc(members, func(m jsondoc.Member) bool {
		return m.Name == padding.Property && string(m.Value.Append(nil)) == "true"
	})
	sizes := measured.Max(padding.Default)
	if at < 0 || sizes == padding.Default {
		return m.App
	}
	members[at].Value, _ = jsondoc.Parse([]byte(FormatSizes(sizes))) // it is JSON
	return jsondoc.NewObject(members...).Append(nil)
}

// Sizes returns those that a node would take from the app's endpoints.
func (a App) Sizes() (sizes padding.Sizes) {
	for _, row := range a.Endpoints {
		own, _ := padding.Read([]byte(row)) // a malformed setting counts as true
		sizes = sizes.Max(own)
	}
	return sizes
}
