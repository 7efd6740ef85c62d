package answer

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"concordat/ledger/base/jsondoc"
)

// App names the code that answered.
type App struct {
	Kind string `json:"kind"`
	// Digest is that of an AppHasher. A program has none.
	Digest string `json:"digest,omitempty"`
	// Measurement and HostData are those in the evidence of a program's node.
	Measurement string `json:"measurement,omitempty"`
	HostData    string `json:"host_data,omitempty"`
}

// Kinds of applications.
const (
	KindVoted   = "voted"   // JavaScript that members deployed
	KindCustom  = "custom"  // JavaScript that a program let somebody install without a vote
	KindProgram = "program" // Go, compiled into the node
)

// AppHasher computes the digest of a JavaScript application from the rows of its tables, which may
// come in any order. The zero value has none.
type AppHasher struct{ lines []string }

// AddModule adds a row of the table of modules.
func (h *AppHasher) AddModule(key, source []byte) { h.addRow("module", key, source) }

// AddEndpoint adds a row of the table of endpoints. Tools and constitutions write JSON anew, so it
// counts by its value. A row that is not JSON counts as it is.
func (h *AppHasher) AddEndpoint(key, row []byte) {
	var value any
	if json.Unmarshal(row, &value) == nil {
		row, _ = jsondoc.MarshalInOrder(withoutNegativeZero(value)) // it was JSON; keys get sorted
	}
	h.addRow("endpoint", key, row)
}

// withoutNegativeZero replaces each -0 in decoded JSON by 0, as JSON.stringify does.
func withoutNegativeZero(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name := range v {
			v[name] = withoutNegativeZero(v[name])
		}
	case []any:
		for i := range v {
			v[i] = withoutNegativeZero(v[i])
		}
	case float64:
		if v == 0 {
			return 0
		}
	}
	return value
}

func (h *AppHasher) addRow(kind string, key, value []byte) {
	h.lines = append(h.lines, kind+" "+hexDigest(key)+" "+hexDigest(value)+"\n")
}

// Digest returns the digest in hex.
func (h *AppHasher) Digest() string {
	slices.Sort(h.lines)
	return hexDigest([]byte("concordat/app/v1\n" + strings.Join(h.lines, "")))
}

func hexDigest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// BundleDigest returns the digest that the bundle of a set_js_app has once it is deployed. Of two
// modules or endpoints with one name the last one counts, as in the default constitution.
func BundleDigest(bundle jsondoc.Value) string {
	modules, endpoints := map[string]string{}, map[string]string{}
	for _, m := range bundle.Get("modules").Items() {
		name, _ := m.Get("name").Str()
		modules["/"+name], _ = m.Get("module").Str()
	}
	for _, path := range bundle.Get("metadata").Get("endpoints").Members() {
		for _, verb := range path.Value.Members() {
			endpoints[strings.ToUpper(verb.Name)+" "+path.Name] = string(EndpointRow(verb.Value))
		}
	}
	var h AppHasher
	for key, source := range modules {
		h.AddModule([]byte(key), []byte(source))
	}
	for key, row := range endpoints {
		h.AddEndpoint([]byte(key), []byte(row))
	}
	return h.Digest()
}

// EndpointRow returns an endpoint as it is stored: its module's name begins with a slash.
func EndpointRow(endpoint jsondoc.Value) []byte {
	var row []jsondoc.Member
	for _, m := range endpoint.Members() {
		if name, ok := m.Value.Str(); ok && m.Name == "js_module" {
			m.Value = jsondoc.NewString("/" + name)
		}
		row = append(row, m)
	}
	return jsondoc.NewObject(row...).Append(nil)
}
