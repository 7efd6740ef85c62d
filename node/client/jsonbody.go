package client

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"unicode/utf8"
)

// marshalBody is json.Marshal, but refuses the values that it would lose without a word.
func marshalBody(body any) ([]byte, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	return text, checkKeptByJSON(reflect.ValueOf(body)) // what JSON reads has no cycle
}

func checkKeptByJSON(v reflect.Value) error {
	if !v.IsValid() || encodesItself(v) {
		return nil
	}
	var parts []reflect.Value
	switch v.Kind() {
	case reflect.String:
		if !utf8.ValidString(v.String()) {
			return fmt.Errorf("JSON would change a %s that is not UTF-8: send it as []byte", v.Type())
		}
	case reflect.Pointer, reflect.Interface:
		return checkKeptByJSON(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			parts = append(parts, v.Index(i))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			parts = append(parts, key, value)
		}
	case reflect.Struct:
		return checkFieldsKept(v)
	}
	for _, part := range parts {
		if err := checkKeptByJSON(part); err != nil {
			return err
		}
	}
	return nil
}

func checkFieldsKept(v reflect.Value) error {
	visible := v.NumField() == 0
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		if !field.IsExported() && !field.Anonymous {
			continue
		}
		visible = true
		// An embedded struct may be a lock or a marker, and JSON skips some of its fields.
		if field.Anonymous || field.Tag.Get("json") == "-" || value.IsZero() {
			continue
		}
		if err := checkKeptByJSON(value); err != nil {
			return err
		}
	}
	if !visible {
		return fmt.Errorf("JSON would make {} of a %s, which has no exported field: send its content",
			v.Type())
	}
	return nil
}

func encodesItself(v reflect.Value) bool {
	t := v.Type()
	if v.CanAddr() && t.Kind() != reflect.Pointer && t.Kind() != reflect.Interface {
		t = reflect.PointerTo(t)
	}
	return t.Implements(reflect.TypeFor[json.Marshaler]()) ||
		t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}
