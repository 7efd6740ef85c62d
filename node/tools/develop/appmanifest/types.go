// types.go has the JSON Schemas of the library's types.

package appmanifest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Type is the part of JSON Schema that the library writes.
type Type struct {
	Type       string          `json:"type"`
	Enum       []string        `json:"enum"`
	Pattern    string          `json:"pattern"`
	MinLength  int             `json:"minLength"`
	MaxLength  int             `json:"maxLength"`
	Minimum    float64         `json:"minimum"`
	Maximum    float64         `json:"maximum"`
	Items      *Type           `json:"items"`
	MaxItems   int             `json:"maxItems"`
	Properties map[string]Type `json:"properties"`
	Required   []string        `json:"required"`
	IsErasable bool            `json:"x-erasable"`
}

func (t Type) item() Type {
	if t.Items == nil {
		return Type{}
	}
	return *t.Items
}

// covers reports whether each value of an earlier type is certainly one of this.
func (t Type) covers(old Type) bool {
	switch {
	case t.Type != old.Type && (t.Type != "number" || old.Type != "integer"):
		return false
	case t.Type == "array":
		return t.MaxItems >= old.MaxItems && t.item().covers(old.item())
	case t.Type == "object":
		return !slices.ContainsFunc(namesInEither(t.Properties, old.Properties),
			func(name string) bool { return !t.coversMember(old, name) })
	case t.Type == "string" && old.Enum != nil:
		return !slices.ContainsFunc(old.Enum, func(value string) bool { return !t.admits(value) })
	case t.Type == "string":
		return t.Enum == nil && t.MinLength <= old.MinLength && t.MaxLength >= old.MaxLength &&
			(t.Pattern == "" || t.Pattern == old.Pattern)
	}
	return t.Minimum <= old.Minimum && t.Maximum >= old.Maximum
}

// admits is false where it would have to run a pattern of JavaScript.
func (t Type) admits(text string) bool {
	if t.Enum != nil {
		return slices.Contains(t.Enum, text)
	}
	return t.Pattern == "" && t.MinLength <= len([]rune(text)) &&
		len(strconv.Quote(text))-len(`""`) <= t.MaxLength
}

// coversMember is covers for one member of two objects. Either may lack it.
func (t Type) coversMember(old Type, name string) bool {
	was, had := old.Properties[name]
	is, has := t.Properties[name]
	if slices.Contains(t.Required, name) && !slices.Contains(old.Required, name) {
		return false
	}
	return !had || has && is.covers(was)
}

func namesInEither[V any](a, b map[string]V) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.Compact(names)
}

// maxDescribedDepth bounds the nesting of a type in words.
const maxDescribedDepth = 4

// describeMember returns the type of an object's member in words, "" if it has none.
func (t Type) describeMember(name string, depth int) string {
	member, has := t.Properties[name]
	switch {
	case !has:
		return ""
	case member.IsErasable:
		return member.describe(depth) + ", erasable"
	case !slices.Contains(t.Required, name):
		return member.describe(depth) + ", optional"
	}
	return member.describe(depth)
}

func (t Type) describe(depth int) string {
	number := func(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }
	bounds := " from " + number(t.Minimum) + " to " + number(t.Maximum)
	switch {
	case depth > maxDescribedDepth:
		return "…"
	case t.Enum != nil:
		return "one of " + strings.Join(t.Enum, ", ")
	case t.Type == "string":
		return t.describeText()
	case t.Type == "integer":
		return "a whole number" + bounds
	case t.Type == "number":
		return "a number" + bounds
	case t.Type == "boolean":
		return "true or false"
	case t.Type == "array":
		return fmt.Sprintf("a list of up to %d, each %s", t.MaxItems, t.item().describe(depth+1))
	}
	var members []string
	for _, name := range slices.Sorted(maps.Keys(t.Properties)) {
		members = append(members, name+": "+t.describeMember(name, depth+1))
	}
	return "{" + strings.Join(members, "; ") + "}"
}

func (t Type) describeText() string {
	text := fmt.Sprintf("a text of %d to %d bytes", t.MinLength, t.MaxLength)
	switch t.MinLength {
	case 0:
		text = fmt.Sprintf("a text of up to %d bytes", t.MaxLength)
	case t.MaxLength:
		text = fmt.Sprintf("a text of %d bytes", t.MaxLength)
	}
	if t.Pattern != "" {
		text += " that matches " + t.Pattern
	}
	return text
}
