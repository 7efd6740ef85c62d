package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strings"
)

// structBinder puts a decoded document into Go values and notes the keys that it has.
type structBinder struct {
	given   []givenKey
	unknown []string // errors about unknown keys
}

// keyTag is a field's `key:"name,option,..."`.
type keyTag struct {
	name, why                string
	required, idle, nullable bool
	path                     bool // it names a file or folder: see Folder.Confine
	oneOf                    []string
	// The key has an effect only with these values of command.type, and on these platforms. Nil
	// means all.
	commands, platforms []string
}

func parseTag(text string) keyTag {
	parts := strings.Split(text, ",")
	t := keyTag{name: parts[0]}
	for _, p := range parts[1:] {
		switch {
		case p == "required":
			t.required = true
		case p == "idle":
			t.idle = true
		case p == "path":
			t.path = true
		case p == "nullable":
			t.nullable = true
		case strings.HasPrefix(p, "one of:"):
			t.oneOf = strings.Split(strings.TrimPrefix(p, "one of:"), "|")
		}
	}
	return t
}

func splitWords(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '|' })
}

func isEmptyValue(doc any) bool {
	list, isList := doc.([]any)
	object, isObject := doc.(map[string]any)
	return doc == "" || isList && len(list) == 0 || isObject && len(object) == 0
}

func joinKey(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// bindObject binds a JSON object to a struct. If there are unknown keys it reports no key as
// missing, because the unknown one may be a misspelled one.
func (b *structBinder) bindObject(path string, doc any, v reflect.Value) error {
	m, ok := doc.(map[string]any)
	if !ok {
		return fmt.Errorf("%s: want an object, not %s", describeKey(path), describeKind(doc))
	}
	known := map[string]bool{}
	for i := range v.NumField() {
		if name := parseTag(v.Type().Field(i).Tag.Get("key")).name; !strings.HasPrefix(name, "-") {
			known[name] = true
		}
	}
	allKnown := true
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if !known[key] {
			allKnown = false
			b.unknown = append(b.unknown, fmt.Sprintf("%s: unknown key%s", joinKey(path, key),
				suggestKey(path, key, known)))
		}
	}
	for i := range v.NumField() {
		t := parseTag(v.Type().Field(i).Tag.Get("key"))
		switch t.name {
		case "-":
			continue
		case "-raw":
			v.Field(i).Set(reflect.ValueOf(m))
			continue
		}
		tag := v.Type().Field(i).Tag
		t.why = tag.Get("why")
		t.commands, t.platforms = splitWords(tag.Get("commands")), splitWords(tag.Get("platforms"))
		t.required = t.required && allKnown
		if err := b.bindMember(path, t, m, v.Field(i)); err != nil {
			return err
		}
	}
	return nil
}

func (b *structBinder) bindMember(path string, t keyTag, m map[string]any, v reflect.Value) error {
	at := joinKey(path, t.name)
	doc, present := m[t.name]
	if !present {
		if t.required {
			return fmt.Errorf("%s: missing", at)
		}
		return nil
	}
	if doc == nil && !t.required { // as if it were absent, unless null has a meaning of its own
		if t.nullable {
			v.SetZero()
		}
		return nil
	}
	b.given = append(b.given, givenKey{at, t, isEmptyValue(doc)})
	if err := b.bindValue(at, doc, v); err != nil {
		return err
	}
	return checkOneOf(at, t.oneOf, v)
}

func checkOneOf(at string, oneOf []string, v reflect.Value) error {
	if len(oneOf) == 0 {
		return nil
	}
	if v.Kind() == reflect.Slice {
		for i := range v.Len() {
			if err := checkOneOf(fmt.Sprintf("%s[%d]", at, i), oneOf, v.Index(i)); err != nil {
				return err
			}
		}
		return nil
	}
	for _, word := range oneOf {
		if v.String() == word {
			return nil
		}
	}
	return fmt.Errorf("%s: %q: want one of %s", at, v.String(), strings.Join(oneOf, ", "))
}

func (b *structBinder) bindValue(at string, doc any, v reflect.Value) error {
	switch v.Interface().(type) {
	case Size:
		return bindText(at, doc, v, ParseSize)
	case Duration:
		return bindText(at, doc, v, ParseDuration)
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return b.bindValue(at, doc, v.Elem())
	case reflect.Struct:
		return b.bindObject(at, doc, v)
	case reflect.Slice:
		return b.bindList(at, doc, v)
	case reflect.Map:
		return b.bindMap(at, doc, v)
	case reflect.Interface:
		if doc != nil { // reflect cannot set an untyped nil
			v.Set(reflect.ValueOf(doc))
		}
		return nil
	}
	return bindScalar(at, doc, v)
}

// bindText reads a size or a time, which may be a plain number.
func bindText[T any](at string, doc any, v reflect.Value, parse func(string) (T, error)) error {
	var text string
	switch d := doc.(type) {
	case string:
		text = d
	case json.Number:
		text = normalizeInteger(d)
	default:
		return fmt.Errorf("%s: want a text with a unit, not %s", at, describeKind(doc))
	}
	parsed, err := parse(text)
	if err != nil {
		return fmt.Errorf("%s: %w", at, err)
	}
	v.Set(reflect.ValueOf(parsed))
	return nil
}

// normalizeInteger writes 10000.0 and 1e4 as 10000. It leaves numbers that are not whole as they
// are.
func normalizeInteger(n json.Number) string {
	const maxLength, maxExponentLength = 64, 3 // they bound the work
	_, exponent, _ := strings.Cut(strings.ToLower(n.String()), "e")
	if len(n) <= maxLength && len(exponent) <= maxExponentLength {
		if r, ok := new(big.Rat).SetString(n.String()); ok && r.IsInt() {
			return r.Num().String()
		}
	}
	return n.String()
}

func bindScalar(at string, doc any, v reflect.Value) error {
	switch d := doc.(type) {
	case string:
		if v.Kind() == reflect.String {
			v.SetString(d)
			return nil
		}
	case bool:
		if v.Kind() == reflect.Bool {
			v.SetBool(d)
			return nil
		}
	case json.Number:
		if v.Kind() != reflect.Uint64 {
			break
		}
		var n uint64
		if err := json.Unmarshal([]byte(normalizeInteger(d)), &n); err != nil {
			return fmt.Errorf("%s: %s: want a whole number, not below zero", at, d)
		}
		v.SetUint(n)
		return nil
	}
	want := map[reflect.Kind]string{
		reflect.String: "a text", reflect.Bool: "true or false", reflect.Uint64: "a whole number",
	}
	return fmt.Errorf("%s: want %s, not %s", at, want[v.Kind()], describeKind(doc))
}

func (b *structBinder) bindList(at string, doc any, v reflect.Value) error {
	items, ok := doc.([]any)
	if !ok {
		return fmt.Errorf("%s: want a list, not %s", at, describeKind(doc))
	}
	out := reflect.MakeSlice(v.Type(), len(items), len(items))
	for i, item := range items {
		if err := b.bindValue(fmt.Sprintf("%s[%d]", at, i), item, out.Index(i)); err != nil {
			return err
		}
	}
	v.Set(out)
	return nil
}

func (b *structBinder) bindMap(at string, doc any, v reflect.Value) error {
	m, ok := doc.(map[string]any)
	if !ok {
		return fmt.Errorf("%s: want an object, not %s", at, describeKind(doc))
	}
	out := reflect.MakeMap(v.Type())
	for _, key := range slices.Sorted(maps.Keys(m)) {
		item := reflect.New(v.Type().Elem()).Elem()
		if err := b.bindValue(joinKey(at, key), m[key], item); err != nil {
			return err
		}
		out.SetMapIndex(reflect.ValueOf(key), item)
	}
	v.Set(out)
	return nil
}

func describeKey(path string) string {
	if path == "" {
		return "the file"
	}
	return path
}

func describeKind(doc any) string {
	switch doc.(type) {
	case nil:
		return "null"
	case string:
		return "a text"
	case bool:
		return "true or false"
	case json.Number:
		return "a number"
	case []any:
		return "a list"
	}
	return "an object"
}
