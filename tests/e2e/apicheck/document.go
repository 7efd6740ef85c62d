package apicheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
)

// apiDocument has the checked parts of an OpenAPI document.
type apiDocument struct {
	Paths      map[string]map[string]any `json:"paths"`
	Components map[string]any            `json:"components"`
}

// findOperation returns the operation for a request. An exact path takes precedence over templates.
func (d *apiDocument) findOperation(method, path string) (op map[string]any, template string) {
	verb := strings.ToLower(method)
	if o, ok := d.Paths[path][verb].(map[string]any); ok {
		return o, path
	}
	for _, t := range sortedKeys(d.Paths) {
		if o, ok := d.Paths[t][verb].(map[string]any); ok && strings.Contains(t, "{") &&
			compileTemplate(t).MatchString(path) {
			return o, t
		}
	}
	return nil, ""
}

var parameterPattern = regexp.MustCompile(`\\\{[^}]*\\\}`)

func compileTemplate(template string) *regexp.Regexp {
	return regexp.MustCompile("^" + parameterPattern.ReplaceAllString(regexp.QuoteMeta(template),
		"([^/]+)") + "$")
}

// maxReferences bounds a chain of references, and the depth of a schema.
const maxReferences = 64

// resolveRef follows references inside the document.
func (d *apiDocument) resolveRef(v any) map[string]any {
	m, _ := v.(map[string]any)
	for range maxReferences {
		ref, ok := m["$ref"].(string)
		if !ok {
			return m
		}
		var at any = map[string]any{"components": d.Components}
		for _, key := range strings.Split(strings.TrimPrefix(ref, "#/"), "/") {
			inner, _ := at.(map[string]any)
			at = inner[key]
		}
		m, _ = at.(map[string]any)
	}
	return nil
}

// validateJSON checks a text against a schema.
func (d *apiDocument) validateJSON(schema any, text []byte) error {
	var v any
	dec := json.NewDecoder(bytes.NewReader(text))
	if err := dec.Decode(&v); err != nil {
		return fmt.Errorf("not the JSON it says it is: %w", err)
	}
	return d.validateValue(schema, v, "body", maxReferences)
}

// validateValue checks a value against a schema. It knows the part of JSON schema that the
// service's documents use. An unknown keyword is an error, so that nothing goes unchecked.
func (d *apiDocument) validateValue(schema, v any, at string, depth int) error {
	s := d.resolveRef(schema)
	switch {
	case depth == 0:
		return fmt.Errorf("%s: the schema is too deep", at)
	case s == nil && schema != nil:
		return fmt.Errorf("%s: its schema %v leads nowhere", at, schema)
	case v == nil && s["nullable"] == true:
		return nil
	}
	if any, ok := s["anyOf"].([]any); ok {
		return d.validateAnyOf(any, v, at, depth)
	}
	for _, keyword := range sortedKeys(s) {
		if !slices.Contains(knownKeywords, keyword) {
			return fmt.Errorf("%s: the schema says %q, which is not understood here", at, keyword)
		}
	}
	if err := validateType(s["type"], v); err != nil {
		return fmt.Errorf("%s: %w", at, err)
	}
	if enum, ok := s["enum"].([]any); ok && !slices.Contains(enum, v) {
		return fmt.Errorf("%s: %v is none of %v", at, v, enum)
	}
	switch v := v.(type) {
	case string:
		return validateString(s, v, at)
	case float64:
		return validateNumber(s, v, at)
	case []any:
		for _, e := range v {
			if err := d.validateValue(s["items"], e, at+"[]", depth-1); err != nil {
				return err
			}
		}
	case map[string]any:
		return d.validateObject(s, v, at, depth)
	}
	return nil
}

func (d *apiDocument) validateAnyOf(schemas []any, v any, at string, depth int) error {
	var errs []string
	for _, s := range schemas {
		err := d.validateValue(s, v, at, depth-1)
		if err == nil {
			return nil
		}
		errs = append(errs, err.Error())
	}
	return fmt.Errorf("%s: fits none of %d schemas: %s", at, len(schemas), strings.Join(errs, "; "))
}

var knownKeywords = []string{
	"type", "nullable", "enum", "pattern", "format", "minimum", "maximum", "items", "properties",
	"required", "additionalProperties", "description", "title", "example", "default",
}

func validateType(want, v any) error {
	is := ""
	switch v := v.(type) {
	case nil:
		is = "null"
	case bool:
		is = "boolean"
	case string:
		is = "string"
	case []any:
		is = "array"
	case map[string]any:
		is = "object"
	case float64:
		if is = "number"; want == "integer" && v == math.Trunc(v) {
			is = "integer"
		}
	}
	if want != nil && want != is {
		return fmt.Errorf("is %s, the document says %v", is, want)
	}
	return nil
}

func validateString(s map[string]any, v, at string) error {
	pattern, ok := s["pattern"].(string)
	if !ok {
		return nil
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		return err
	}
	if !re.MatchString(v) {
		return fmt.Errorf("%s: %.80q does not match %s", at, v, pattern)
	}
	return nil
}

func validateNumber(s map[string]any, v float64, at string) error {
	if least, ok := s["minimum"].(float64); ok && v < least {
		return fmt.Errorf("%s: %v is less than %v", at, v, least)
	}
	if most, ok := s["maximum"].(float64); ok && v > most {
		return fmt.Errorf("%s: %v is more than %v", at, v, most)
	}
	return nil
}

func (d *apiDocument) validateObject(s, v map[string]any, at string, depth int) error {
	required, _ := s["required"].([]any)
	for _, name := range required {
		if _, ok := v[fmt.Sprint(name)]; !ok {
			return fmt.Errorf("%s: lacks %v", at, name)
		}
	}
	properties, closed := s["properties"].(map[string]any)
	for _, name := range sortedKeys(v) {
		schema, ok := properties[name]
		if !ok {
			switch more := s["additionalProperties"].(type) {
			case bool:
				closed = !more
			case map[string]any:
				schema, ok = more, true
			}
		}
		switch {
		case ok:
			if err := d.validateValue(schema, v[name], at+"."+name, depth-1); err != nil {
				return err
			}
		case closed:
			return errors.New(at + ": the document does not name its member " + name)
		}
	}
	return nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
