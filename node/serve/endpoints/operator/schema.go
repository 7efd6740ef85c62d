package operator

import (
	"maps"
	"slices"
	"strings"
)

// Schema is a JSON schema as OpenAPI 3.0 has it.
type Schema = map[string]any

// Schemas that documents of the service use often.
var (
	Text    = Schema{"type": "string"}
	Flag    = Schema{"type": "boolean"}
	Count   = Schema{"type": "integer", "minimum": 0}
	Base64  = Schema{"type": "string", "format": "byte"}
	Hash    = Schema{"type": "string", "pattern": "^[a-f0-9]{64}$"}
	TxID    = Schema{"type": "string", "pattern": "^[0-9]+\\.[0-9]+$"}
	AnyJSON = Schema{"nullable": true}
)

// Object returns the schema of an object that has these members and no others. A member whose name
// ends in "?" may be absent.
func Object(members map[string]any) Schema {
	properties, required := Schema{}, []string{}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		bare, optional := strings.CutSuffix(name, "?")
		properties[bare] = members[name]
		if !optional {
			required = append(required, bare)
		}
	}
	s := Schema{"type": "object", "properties": properties}
	if len(required) > 0 {
		s["required"] = required
	}
	return s
}

// Map returns the schema of an object whose members all have one schema.
func Map(of Schema) Schema { return Schema{"type": "object", "additionalProperties": of} }

// List returns the schema of an array.
func List(of Schema) Schema { return Schema{"type": "array", "items": of} }

// OneOf returns the schema of a text out of a few.
func OneOf(texts ...string) Schema { return Schema{"type": "string", "enum": texts} }

// OrNull also allows null.
func OrNull(s Schema) Schema {
	out := Schema{"nullable": true}
	for k, v := range s {
		out[k] = v
	}
	return out
}
