// Package note has the title and the reason of a proposal. It is apart from package action, so that
// the explorer's engine reads them without the table of all actions.
package note

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"concordat/ledger/base/jsondoc"
)

// Note is what a proposer says about a proposal. It is signed with the actions, and nothing checks
// that it is true. Views label it as the proposer's words, and never put it in place of the steps.
type Note struct {
	Title  string `json:"title,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// The members of a proposal's text that hold its note.
const (
	TitleMember  = "title"
	ReasonMember = "reason"
)

// Limits of a note, in characters and lines.
const (
	MaxTitleLength  = 100
	MaxReasonLength = 2000
	MaxReasonLines  = 40
)

// Validate returns why views would not show a note, nil if they would. The error begins with the
// name of the member.
func (n Note) Validate() error {
	switch title, reason := utf8.RuneCountInString(n.Title), utf8.RuneCountInString(n.Reason); {
	case !utf8.ValidString(n.Title):
		return errors.New("title: want text in UTF-8")
	case !utf8.ValidString(n.Reason):
		return errors.New("reason: want text in UTF-8")
	case title > MaxTitleLength:
		return fmt.Errorf("title: it has %d characters, want at most %d", title, MaxTitleLength)
	case strings.Contains(n.Title, "\n"):
		return errors.New("title: want one line; a reason may have several")
	case reason > MaxReasonLength:
		return fmt.Errorf("reason: it has %d characters, want at most %d", reason, MaxReasonLength)
	case strings.Count(n.Reason, "\n") >= MaxReasonLines:
		return fmt.Errorf("reason: want at most %d lines", MaxReasonLines)
	}
	return nil
}

// Of returns the title and reason of a proposal. A value that is no string or exceeds a limit is
// neither: views show it as they show any other member that they do not know.
func Of(proposal jsondoc.Value) (n Note) {
	title, isText := proposal.Get(TitleMember).Str()
	if isText && (Note{Title: title}).Validate() == nil {
		n.Title = title
	}
	reason, isText := proposal.Get(ReasonMember).Str()
	if isText && (Note{Reason: reason}).Validate() == nil {
		n.Reason = reason
	}
	return n
}

// Members returns the names of the members that hold the note.
func (n Note) Members() (names []string) {
	if n.Title != "" {
		names = append(names, TitleMember)
	}
	if n.Reason != "" {
		names = append(names, ReasonMember)
	}
	return names
}

// AddTo returns the text of a proposal with the note before its other members. A part that the note
// lacks stays as the text has it, and a text of several lines stays indented.
// For an empty note the text is returned unchanged.
func (n Note) AddTo(text []byte) ([]byte, error) {
	if n == (Note{}) {
		return text, nil
	}
	if err := n.Validate(); err != nil {
		return nil, err
	}
	doc, err := jsondoc.Parse(text)
	if err != nil || doc.Kind() != jsondoc.Object {
		return nil, errors.New("only a proposal that is a JSON object can have a title or a reason")
	}
	var members []jsondoc.Member
	for _, part := range [][2]string{{TitleMember, n.Title}, {ReasonMember, n.Reason}} {
		value, present := doc.Lookup(part[0])
		if part[1] != "" {
			value, present = jsondoc.NewString(part[1]), true
		}
		if present {
			members = append(members, jsondoc.Member{Name: part[0], Value: value})
		}
	}
	for _, m := range doc.Members() {
		if m.Name != TitleMember && m.Name != ReasonMember {
			members = append(members, m)
		}
	}
	compact := jsondoc.NewObject(members...).Append(nil)
	if !bytes.Contains(bytes.TrimSpace(text), []byte("\n")) {
		return compact, nil
	}
	var indented bytes.Buffer
	err = json.Indent(&indented, compact, "", "  ")
	return append(indented.Bytes(), '\n'), err
}
