// Package action knows what members can propose: each action of the default constitution stands
// once in one table, with its fields, its checks, and the sentences that describe it to voters. The
// commands of `concordat gov new`, forms, and the text of `concordat gov show` are made from it.
//
// To add an action, add an entry to actionTable in table.go.
//
// The package is pure, and also runs in a browser.
package action

import (
	"slices"
	"strings"
)

// Action is something that members can propose.
type Action struct {
	Name   string  `json:"name"`
	Topic  Topic   `json:"topic"`
	About  string  `json:"about"` // what it is for, in a few words
	Fields []Field `json:"fields"`
	// Drops: all other open proposals are dropped when this one is accepted.
	Drops bool `json:"drops,omitempty"`
	// Subject is zero for an action that has none, or that fails for an unknown one.
	Subject Subject `json:"-"`

	// titleTemplate is a heading, and template the sentence for voters. Both have placeholders for
	// the values of the fields: see expandTemplate.
	titleTemplate, template string
	// describe returns the sentence of actions that need more than that.
	describe func(Args) string
	// checkArgs returns what is wrong with the values together, and the field to name.
	checkArgs func(Args) (field, why string)
	// saysIfExists: the sentence ends with the condition that there is such a Subject.
	saysIfExists bool
}

// Subject is what an action's first field names. For an unknown one the action is still carried
// out, and has no effect.
type Subject struct {
	Noun string
	// Table has a row under the field's value. A preview warns if there is none.
	Table string
	// Changes is the table that the action writes, if that is another one.
	Changes string
}

// Topic is a group of actions, as people look for them.
type Topic string

// Topics, in the order in which lists show them.
const (
	People       Topic = "Members and users"
	Apps         Topic = "The application"
	Models       Topic = "Models"
	Service      Topic = "The service"
	Secrets      Topic = "Recovery shares and secrets"
	Nodes        Topic = "Nodes"
	Certificates Topic = "Certificates"
	Tokens       Topic = "Token issuers"
	Code         Topic = "Code that may join"
)

// Topics returns all topics in order.
func Topics() []Topic {
	return []Topic{People, Apps, Models, Service, Secrets, Nodes, Certificates, Tokens, Code}
}

// Field is an argument of an action.
type Field struct {
	Name string `json:"name"` // in the proposal
	Flag string `json:"flag"` // of the command; the name with dashes, if the table has none
	Kind Kind   `json:"kind"`
	// About is what the value is for, and Example what people may write.
	About    string `json:"about"`
	Example  string `json:"example"`
	Required bool   `json:"needed"`
	// Default is what counts if the value is left out.
	Default string `json:"default,omitempty"`
	// Choices are the possible values of a Choice, or the names in Numbers.
	Choices []string `json:"choices,omitempty"`
	// Min and Max bound a Number or Period; 0 for no upper bound.
	Min int `json:"least,omitempty"`
	Max int `json:"most,omitempty"`
	// Digits is the number of digits of Hex and HexList; 0 for any.
	Digits int `json:"digits,omitempty"`
	// Of says whose id it is: member, user, node or operator.
	Of string `json:"of,omitempty"`

	// bound is set for a Time that limits a period.
	bound periodBound
}

// periodBound says for which of its two ends a month or day stands.
type periodBound int

const (
	atStart periodBound = iota + 1
	atEnd
)

// IsBound reports whether the field is a Time that limits a period. It may be given as a month, and
// has no default.
func (f *Field) IsBound() bool { return f.bound != 0 }

// Kind says how people give the value of a field, and how it is checked and shown.
type Kind string

// Kinds of fields.
const (
	Text        Kind = "text"
	Name        Kind = "name" // of letters, digits and few other signs
	Choice      Kind = "choice"
	Number      Kind = "number" // a whole one
	Period      Kind = "period" // written as 7d or 12h; a proposal has whole seconds
	Switch      Kind = "switch" // true or false
	Hex         Kind = "hex"    // digits, in lower case
	ID          Kind = "id"     // of a member, user or node
	Time        Kind = "time"   // today if it is required and left out, unless Field.IsBound
	List        Kind = "list"   // of texts
	HexList     Kind = "hexlist"
	Data        Kind = "data"        // an object of any content, such as role=teller
	Numbers     Kind = "numbers"     // an object of whole numbers
	Certificate Kind = "certificate" // or several
	Identity    Kind = "identity"    // certificate of a service: of this one if left out
	Key         Kind = "key"         // a public one, for encryption
	Script      Kind = "script"      // text of a file
	Application Kind = "application" // folder of a JavaScript application
	KeySet      Kind = "keyset"      // JSON Web Key Set
)

// allActions is actionTable with its defaults filled in.
var allActions = fillDefaults(actionTable)

func fillDefaults(list []Action) []Action {
	for i := range list {
		if list[i].Fields == nil {
			list[i].Fields = []Field{} // programs read a list
		}
		for j := range list[i].Fields {
			if f := &list[i].Fields[j]; f.Flag == "" {
				f.Flag = strings.ReplaceAll(f.Name, "_", "-")
			}
		}
	}
	return list
}

// Actions returns all actions, in the order of their topics.
func Actions() []Action { return slices.Clone(allActions) }

// Find returns the action of a name, or nil.
func Find(name string) *Action {
	for i := range allActions {
		if allActions[i].Name == name {
			return &allActions[i]
		}
	}
	return nil
}

// Field returns the field of a name, or nil.
func (a *Action) Field(name string) *Field {
	for i := range a.Fields {
		if a.Fields[i].Name == name {
			return &a.Fields[i]
		}
	}
	return nil
}

// usageForms are the words for kinds in usage lines. All others are JSON.
var usageForms = map[Kind]string{
	Text: "TEXT", Name: "TEXT", Choice: "TEXT", Hex: "TEXT", ID: "ID", Time: "TIME",
	Certificate: "CERTIFICATE", Identity: "CERTIFICATE", Key: "KEY", Script: "FILE",
	Application: "JSON_FILE", KeySet: "JSON_FILE",
}

// Form returns the word for the field's value in usage lines.
func (f *Field) Form() string {
	if form := usageForms[f.Kind]; form != "" {
		return form
	}
	return "JSON"
}

// Usage returns the action with its arguments on one line, for people to read.
func (a *Action) Usage() string {
	words := []string{a.Name}
	for i := range a.Fields {
		word := a.Fields[i].Name + "=" + a.Fields[i].Form()
		if !a.Fields[i].Required {
			word = "[" + word + "]"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// PlainID returns the id of a member, user or node as tables have it. Actions also accept ids in
// upper case, with colons between the bytes and blanks around.
func PlainID(text string) string {
	return strings.ToLower(strings.Join(strings.FieldsFunc(text, func(r rune) bool {
		return r == ':' || r <= ' '
	}), ""))
}
