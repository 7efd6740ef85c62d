// Package jsondoc reads and writes the JSON of tables, tokens and responses, byte for byte as the
// two writers of a CCF-compatible service do.
//
// Native code writes objects compactly, with keys in byte order. The constitution writes them in
// the order in which its JavaScript built them. Text is UTF-8 as it is: only control characters,
// quotes and backslashes are escaped.
//
// The package is pure.
package jsondoc

import "sort"

// MaxDepth bounds the nesting of a document, so that hostile input cannot
// exhaust the stack.
const MaxDepth = 512

// Kind is the type of a Value.
type Kind uint8

// The kinds of JSON values. The zero Value is null.
const (
	Null Kind = iota
	Bool
	Number
	String
	Array
	Object
)

// String returns the name of the kind, as messages show it.
func (k Kind) String() string {
	return [...]string{"null", "boolean", "number", "string", "array", "object"}[k]
}

// Member is one member of an object.
type Member struct {
	Name  string
	Value Value
}

// Value is one JSON value. Objects keep the order of their members. If several members have one
// name, the last value counts, in the place of the first.
type Value struct {
	kind    Kind
	boolean bool
	text    string // content of a string, literal of a number
	items   []Value
	members []Member
}

// NewString returns a string value.
func NewString(s string) Value { return Value{kind: String, text: s} }

// NewArray returns an array value.
func NewArray(items ...Value) Value { return Value{kind: Array, items: items} }

// NewObject returns an object value.
func NewObject(members ...Member) Value { return Value{kind: Object, members: members} }

// Kind returns the type of v.
func (v Value) Kind() Kind { return v.kind }

// IsNull reports whether v is null.
func (v Value) IsNull() bool { return v.kind == Null }

// Str returns the content of a string.
func (v Value) Str() (string, bool) { return v.text, v.kind == String }

// Items returns the elements of an array.
func (v Value) Items() []Value { return v.items }

// Members returns the members of an object, in order.
func (v Value) Members() []Member { return v.members }

// Literal returns the text of a number, as it was read.
func (v Value) Literal() (string, bool) { return v.text, v.kind == Number }

// Get returns the member of an object, or null.
func (v Value) Get(name string) Value {
	member, _ := v.Lookup(name)
	return member
}

// Lookup returns the member of an object. Unlike Get it distinguishes an absent member from one
// that is null.
func (v Value) Lookup(name string) (Value, bool) {
	for i := range v.members {
		if v.members[i].Name == name {
			return v.members[i].Value, true
		}
	}
	return Value{}, false
}

// Canonical returns v as the native writer writes it: the members of every object in byte order of
// their names, and each number in its one form.
func (v Value) Canonical() Value {
	switch v.kind {
	case Number:
		v.text, _ = canonicalNumber(v.text)
	case Array:
		items := make([]Value, len(v.items))
		for i := range v.items {
			items[i] = v.items[i].Canonical()
		}
		v.items = items
	case Object:
		members := make([]Member, len(v.members))
		for i, m := range v.members {
			members[i] = Member{Name: m.Name, Value: m.Value.Canonical()}
		}
		sort.Slice(members, func(i, j int) bool { return members[i].Name < members[j].Name })
		v.members = members
	}
	return v
}
