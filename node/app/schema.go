package app

import (
	"encoding"
	"encoding/json"
	"maps"
	"math"
	"net/http"
	"reflect"
	"time"

	"concordat/ledger"
	"concordat/node/serve/http/frontend"
)

// maxSchemaDepth bounds the depth of a schema. Deeper types, and a type inside itself, are
// described as any value.
const maxSchemaDepth = 8

type jsonObject = map[string]any

// valueSchema returns the JSON schema of a value's Go type, as encoding/json encodes it.
func valueSchema(like any) any {
	if like == nil {
		return jsonObject{}
	}
	return typeSchema(reflect.TypeOf(like), 0)
}

func typeSchema(t reflect.Type, depth int) jsonObject {
	if s, ok := marshalerSchema(t); ok {
		return s
	}
	if depth == maxSchemaDepth {
		return jsonObject{}
	}
	switch k := t.Kind(); k {
	case reflect.Pointer:
		return typeSchema(t.Elem(), depth) // the member may be missing, but is never null
	case reflect.Struct:
		return structSchema(t, depth)
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() == reflect.Uint8 && k == reflect.Slice {
			return jsonObject{"type": "string", "format": "byte"}
		}
		return jsonObject{"type": "array", "items": typeSchema(t.Elem(), depth+1)}
	case reflect.Map:
		return jsonObject{"type": "object", "additionalProperties": typeSchema(t.Elem(), depth+1)}
	default:
		return scalarSchema(t)
	}
}

// marshalerSchema returns the schema of types that encode themselves.
func marshalerSchema(t reflect.Type) (jsonObject, bool) {
	switch t {
	case reflect.TypeFor[time.Time]():
		return jsonObject{"type": "string", "format": "date-time"}, true
	case reflect.TypeFor[ledger.TxID]():
		return jsonObject{"type": "string", "pattern": `^[0-9]+\.[0-9]+$`}, true
	case reflect.TypeFor[ledger.Digest]():
		return jsonObject{"type": "string", "pattern": "^[a-f0-9]{64}$"}, true
	}
	for _, p := range []reflect.Type{t, reflect.PointerTo(t)} {
		if p.Implements(reflect.TypeFor[json.Marshaler]()) {
			return jsonObject{}, true
		}
	}
	if t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return jsonObject{"type": "string"}, true
	}
	return nil, false
}

func scalarSchema(t reflect.Type) jsonObject {
	switch k := t.Kind(); {
	case k == reflect.String:
		return jsonObject{"type": "string"}
	case k == reflect.Bool:
		return jsonObject{"type": "boolean"}
	case k >= reflect.Int && k <= reflect.Int64:
		bits := t.Bits() - 1
		return jsonObject{
			"type": "integer", "minimum": int64(-1) << bits,
			"maximum": int64(math.MaxInt64 >> (63 - bits)),
		}
	case k >= reflect.Uint && k <= reflect.Uint64:
		return jsonObject{
			"type": "integer", "minimum": 0, "maximum": uint64(math.MaxUint64) >> (64 - t.Bits()),
		}
	case k == reflect.Float32 || k == reflect.Float64:
		return jsonObject{"type": "number"}
	}
	return jsonObject{}
}

// structSchema describes an object: its members by their json tags, and the required ones in the
// order of the fields.
func structSchema(t reflect.Type, depth int) jsonObject {
	properties, required := jsonObject{}, []any{}
	addFieldSchemas(t, depth, properties, &required)
	out := jsonObject{"type": "object", "properties": properties}
	if len(required) > 0 {
		out["required"] = required
	}
	return out
}

func addFieldSchemas(t reflect.Type, depth int, properties jsonObject, required *[]any) {
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Anonymous && f.Tag.Get("json") == "" && f.Type.Kind() == reflect.Struct {
			addFieldSchemas(f.Type, depth, properties, required)
			continue
		}
		_, query := f.Tag.Lookup("query")
		_, path := f.Tag.Lookup("path")
		name, must, ok := jsonMemberName(f)
		if !ok || query || path {
			continue
		}
		properties[name] = typeSchema(f.Type, depth+1)
		if must {
			*required = append(*required, name)
		}
	}
}

// documentOptions adds what follows from the endpoint's options.
func (e *endpoint) documentOptions() {
	if e.mode == frontend.Historical {
		e.doc.Also = append(e.doc.Also, frontend.AnswerDoc{
			Status: http.StatusAccepted, Description: "The transaction is being fetched: ask again",
			Media: "text/plain", Schema: jsonObject{"type": "string"},
		})
	}
	body, ok := e.doc.Response.(jsonObject)
	if members, isObject := body["properties"].(jsonObject); ok && isObject &&
		e.after == frontend.AfterCommitReceipt && members[receiptMember] == nil {
		members, body = maps.Clone(members), maps.Clone(body)
		members[receiptMember] = jsonObject{"type": "object", "nullable": true}
		if e.receipt == ReceiptCOSE {
			members[receiptMember] = jsonObject{
				"type": "string", "format": "byte", "nullable": true,
			}
		}
		body["properties"] = members
		e.doc.Response = body
	}
}

// receiptMember is the member in which AfterCommitWithReceipt puts the receipt.
const receiptMember = "receipt"
