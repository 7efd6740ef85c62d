package jsondoc

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"strings"
)

// Opaque is a JSON value that the service stores without reading it, such as member_data. Nil
// stands for both null and an absent member.
type Opaque []byte

// MarshalJSON implements json.Marshaler.
func (o Opaque) MarshalJSON() ([]byte, error) {
	if len(o) == 0 {
		return []byte("null"), nil
	}
	return o, nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (o *Opaque) UnmarshalJSON(b []byte) error {
	*o = nil
	if string(b) != "null" {
		*o = bytes.Clone(b)
	}
	return nil
}

// The types of rows and of applications are written for encoding/json, so its rules hold for null,
// omitempty, bytes and errors.
var (
	writeOptions = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))
	readOptions  = jsonv2.JoinOptions(json.DefaultOptionsV1(),
		jsonv2.MatchCaseInsensitiveNames(false))
)

// needlessEscapes is for stored data: keys of tables and digests depend on these bytes. No option
// of the encoder gives them, because in a json.RawMessage or the result of a MarshalJSON these
// three escapes are written out and all others stay. The first pair skips an escaped backslash.
var needlessEscapes = strings.NewReplacer(
	`\\`, `\\`, `\u2028`, "\u2028", `\u2029`, "\u2029", `\ufffd`, "\ufffd")

// MarshalInOrder writes v compactly, with fields and members in the order of encoding/json (structs
// as declared, maps sorted). It escapes only what JSON demands. Use it instead of Marshal for types
// whose fields are already in the wanted order.
func MarshalInOrder(v any) ([]byte, error) {
	b, err := jsonv2.Marshal(v, writeOptions)
	if err != nil {
		return nil, err
	}
	if bytes.Contains(b, []byte(`\u`)) {
		b = []byte(needlessEscapes.Replace(string(b)))
	}
	return b, nil
}

// Marshal writes v as the native writer does: compact, keys in byte order,
// numbers in canonical form.
func Marshal(v any) ([]byte, error) {
	b, err := MarshalInOrder(v)
	if err != nil {
		return nil, err
	}
	return Canonical(b)
}

// Canonical rewrites a document as the native writer does.
func Canonical(b []byte) ([]byte, error) {
	doc, err := Parse(b)
	if err != nil {
		return nil, err
	}
	return doc.Canonical().Append(nil), nil
}

// Unmarshal reads b into v, a pointer to a type with json tags. It accepts the documents that Parse
// accepts. Unlike encoding/json it takes member names literally, so that {"Status":…} is not taken
// for {"status":…}. An Opaque or a json.RawMessage gets its value as Value.Append writes it.
func Unmarshal(b []byte, v any) error {
	text, err := normalize(b)
	if err != nil {
		return err
	}
	return jsonv2.Unmarshal(text, v, readOptions)
}

// normalize returns a document as Parse and Value.Append rewrite it. Package jsontext gives the
// same bytes for an ordinary one, without building a tree. Parse decides about the others: it has
// CCF's errors, and of two objects with one name it takes the last, where v2 would merge them.
func normalize(b []byte) ([]byte, error) {
	if jsonv2.Unmarshal(b, new(ordinary)) == nil {
		return jsontext.AppendFormat(nil, b)
	}
	doc, err := Parse(b)
	if err != nil {
		return nil, err
	}
	return doc.Append(nil), nil
}

// ordinary accepts valid JSON that repeats no name, and keeps the limits of Parse.
type ordinary struct{}

var errTooDeep = errors.New("nested too deeply")

// UnmarshalJSONFrom checks depth and numbers. The decoder checks the rest.
func (*ordinary) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	for {
		token, err := d.ReadToken()
		if token.Kind() == jsontext.KindNumber {
			_, err = token.Float()
		}
		switch {
		case err != nil || d.StackDepth() == 0:
			return err
		case d.StackDepth() > MaxDepth:
			return errTooDeep
		}
	}
}
