package action

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"concordat/ledger/base/escape"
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

// Note returns the proposal's title and reason. A value that is no string or exceeds a limit is
// neither: views show it as they show any other member that they do not know.
func (p Proposal) Note() (n Note) {
	title, isText := p.Doc.Get(TitleMember).Str()
	if isText && (Note{Title: title}).Validate() == nil {
		n.Title = title
	}
	reason, isText := p.Doc.Get(ReasonMember).Str()
	if isText && (Note{Reason: reason}).Validate() == nil {
		n.Reason = reason
	}
	return n
}

// ParseNote returns the note in the text of a proposal.
func ParseNote(text []byte) Note {
	p, _ := ParseProposal(text) // a text that is not JSON has no note
	return p.Note()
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

// NewTitle returns a title for a proposal that a program writes: one line, cut to fit.
func NewTitle(format string, args ...any) string {
	return escape.Truncate(escape.Line(fmt.Sprintf(format, args...)), MaxTitleLength-1)
}

// Quote returns a proposer's words on one line, in quotes that they cannot close.
func Quote(words string) string {
	return `"` + escape.Line(quoteEscaper.Replace(words)) + `"`
}

var quoteEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// blockWidth is the number of columns of a line of QuoteBlock. With an indent it fits a terminal.
const blockWidth = 64

// QuoteBlock returns a proposer's words as short lines behind a margin, so that no part of them can
// begin a line of a terminal.
func QuoteBlock(words string) (lines []string) {
	for line := range strings.Lines(words) {
		rest := escape.Line(strings.TrimRight(line, "\r\n"))
		for more := true; more; more = rest != "" {
			end := rowLength(rest)
			lines = append(lines, strings.TrimRight("> "+rest[:end], " "))
			rest = rest[end:]
		}
	}
	return lines
}

// rowLength returns how many bytes of a line fit blockWidth, up to a space if there is one. A
// character that may be wide counts twice.
func rowLength(line string) int {
	const firstWide = 0x1100
	width, afterSpace := 0, 0
	for i, r := range line {
		if width++; r >= firstWide {
			width++
		}
		if width > blockWidth {
			return cmp.Or(afterSpace, i)
		}
		if r == ' ' {
			afterSpace = i + 1
		}
	}
	return len(line)
}
