package app

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"concordat/node/serve/http/frontend"
)

// None is the type of an absent input or output. An endpoint with the output None answers 204.
type None struct{}

// JSON registers an endpoint with typed input and output. The OpenAPI document describes both.
//
// The fields of In come from the request's JSON body. Fields tagged `query:"name"` or `path:"name"`
// come from query and path instead: texts, truth values and numbers, or a pointer to one where the
// parameter may be missing. A member of the body is required unless its field is a pointer or its
// json tag says omitempty or omitzero. A missing value, or one of another type, is a 400 that names
// it. If In is not a struct, it is the whole body.
//
// Out is encoded as JSON, members in the order of its fields. A nil pointer, slice or map, and
// None, answer 204.
func JSON[In, Out any](a *App, method, path string, f func(*Ctx, In) (Out, error), opts ...Option) {
	e, bound := newJSONEndpoint(method, path, reflect.TypeFor[In](), reflect.TypeFor[Out]())
	e.handler = func(c *Ctx) error {
		var v In
		if err := bound.decodeRequest(c, reflect.ValueOf(&v).Elem()); err != nil {
			return err
		}
		out, err := f(c, v)
		if err != nil {
			return err
		}
		return respondJSON(c, out)
	}
	a.addEndpoint(e, opts)
}

// newJSONEndpoint returns a described endpoint that has no handler yet.
func newJSONEndpoint(method, path string, in, out reflect.Type) (*endpoint, *inputBinding) {
	bound, err := newInputBinding(in)
	e := &endpoint{method: method, path: path, registrationErr: err}
	bound.describeInput(&e.doc, method, in)
	describeOutput(&e.doc, out)
	return e, bound
}

func respondJSON(c *Ctx, out any) error {
	v := reflect.ValueOf(out)
	if _, none := out.(None); none || !v.IsValid() || isNilable(v.Kind()) && v.IsNil() {
		return c.JSON(nil)
	}
	return c.JSON(out)
}

func isNilable(k reflect.Kind) bool {
	return k == reflect.Pointer || k == reflect.Slice || k == reflect.Map || k == reflect.Interface
}

// inputBinding says from where the fields of an input come.
type inputBinding struct {
	body       bool // a JSON body is read
	parameters []boundParameter
	required   []string // members of the body
}

type boundParameter struct {
	index     int
	name      string
	query     bool // otherwise from the path
	optional  bool
	valueType reflect.Type
}

func newInputBinding(t reflect.Type) (*inputBinding, error) {
	b := &inputBinding{body: t.Kind() != reflect.Struct}
	if b.body {
		return b, nil
	}
	for i := range t.NumField() {
		field := t.Field(i)
		if !field.IsExported() {
			continue
		}
		query, inQuery := field.Tag.Lookup("query")
		path, inPath := field.Tag.Lookup("path")
		if !inQuery && !inPath {
			if name, required, ok := jsonMemberName(field); ok {
				b.body = true
				if required {
					b.required = append(b.required, name)
				}
			}
			continue
		}
		p := boundParameter{index: i, name: query + path, query: inQuery, valueType: field.Type}
		if p.valueType.Kind() == reflect.Pointer {
			p.optional, p.valueType = true, p.valueType.Elem()
		}
		if !isScalarKind(p.valueType.Kind()) || p.name == "" || inQuery && inPath {
			return b, fmt.Errorf("field %s of %s cannot be a parameter: it must be a text, a truth value, a number or a pointer to one, tagged `query:\"name\"` or `path:\"name\"`", field.Name, t)
		}
		b.parameters = append(b.parameters, p)
	}
	return b, nil
}

// jsonMemberName returns a field's name as a member of a JSON object. ok is false for fields that
// JSON leaves out.
func jsonMemberName(f reflect.StructField) (name string, required, ok bool) {
	tag := f.Tag.Get("json")
	if tag == "-" || !f.IsExported() {
		return "", false, false
	}
	name, options, _ := strings.Cut(tag, ",")
	if name == "" {
		name = f.Name
	}
	optional := f.Type.Kind() == reflect.Pointer || strings.Contains(options, "omitempty") ||
		strings.Contains(options, "omitzero")
	return name, !optional, true
}

func isScalarKind(k reflect.Kind) bool {
	return k == reflect.String || k == reflect.Bool || k >= reflect.Int && k <= reflect.Uint64 ||
		k == reflect.Float32 || k == reflect.Float64
}

func (b *inputBinding) decodeRequest(c *Ctx, v reflect.Value) error {
	if b.body {
		if err := b.decodeBody(c, v); err != nil {
			return err
		}
	}
	for _, p := range b.parameters {
		field := v.Field(p.index)
		field.SetZero() // a member of the body with the same name must not count
		text, ok := c.Param(p.name), true
		if p.query {
			text, ok = c.Query(p.name)
		}
		if !ok {
			if p.optional {
				continue
			}
			return Errorf(http.StatusBadRequest, CodeInvalidQueryParameter,
				"Missing query parameter: %s", p.name)
		}
		if p.optional {
			field.Set(reflect.New(p.valueType))
			field = field.Elem()
		}
		if err := parseIntoField(field, text); err != nil {
			code := CodeInvalidQueryParameter
			if !p.query {
				code = frontend.CodeInvalidResourceName
			}
			return Errorf(http.StatusBadRequest, code, "Invalid value for %s: %q is not %s", p.name,
				text, describeKind(p.valueType.Kind()))
		}
	}
	return nil
}

func (b *inputBinding) decodeBody(c *Ctx, v reflect.Value) error {
	if err := c.Decode(v.Addr().Interface()); err != nil {
		return err
	}
	if len(b.required) == 0 {
		return nil
	}
	var present map[string]json.RawMessage
	if err := c.Decode(&present); err != nil {
		return err
	}
	for _, name := range b.required {
		if _, ok := present[name]; !ok {
			return Errorf(http.StatusBadRequest, CodeInvalidInput,
				"At #: key '%s' is missing", name)
		}
	}
	return nil
}

func parseIntoField(field reflect.Value, text string) (err error) {
	switch k := field.Kind(); {
	case k == reflect.String:
		field.SetString(text)
	case k == reflect.Bool:
		if text != "true" && text != "false" {
			return strconv.ErrSyntax
		}
		field.SetBool(text == "true")
	case k <= reflect.Int64:
		var n int64
		n, err = strconv.ParseInt(text, 10, field.Type().Bits())
		field.SetInt(n)
	case k <= reflect.Uint64:
		var n uint64
		n, err = strconv.ParseUint(text, 10, field.Type().Bits())
		field.SetUint(n)
	default:
		var x float64
		x, err = strconv.ParseFloat(text, field.Type().Bits())
		field.SetFloat(x)
	}
	return err
}

func describeKind(k reflect.Kind) string {
	switch {
	case k == reflect.Bool:
		return "true or false"
	case k <= reflect.Int64:
		return "an integer of its range"
	case k <= reflect.Uint64:
		return "a non-negative integer of its range"
	}
	return "a number"
}

// describeInput documents the input.
func (b *inputBinding) describeInput(doc *frontend.Doc, method string, t reflect.Type) {
	for _, p := range b.parameters {
		if p.query {
			doc.Query = append(doc.Query, frontend.QueryDoc{
				Name: p.name, Required: !p.optional, Schema: typeSchema(p.valueType, 0),
			})
		}
	}
	if b.body && method != http.MethodGet {
		doc.Request = typeSchema(t, 0)
	}
}

func describeOutput(doc *frontend.Doc, t reflect.Type) {
	if t == reflect.TypeFor[None]() {
		doc.Success = http.StatusNoContent
		return
	}
	doc.Response = typeSchema(t, 0)
}
