// Package review prepares what a member reads before a vote, and trusts a node as little as it can.
// The text of a proposal is verified against its id by package client. From that text, this package
// computes the changes of the constitution, the modules and the endpoints, writes them as files,
// and compares them with the member's own build.
//
// The code in force, the ballots and the effects on other tables remain the node's word.
package review

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/node/client"
	"concordat/node/tools/govern/roster"
)

// Codes of the warnings that this package adds, besides diff.IncompleteCode.
const (
	// PreviewDiffers: the node's preview has other code than the text of the proposal.
	PreviewDiffers = "PreviewDiffers"
	// CodeUnclear: the proposal sets code twice, or in a form that cannot be read.
	CodeUnclear = "CodeUnclear"
	// Unverified: the text was not checked against the proposer's signature.
	Unverified = "Unverified"
)

// HoldsFiles reports whether the rows of a table are files of code, whose lines have numbers.
func HoldsFiles(table string) bool {
	return table == tables.ModulesTable || table == tables.Constitution
}

// Dossier is the dossier of a proposal, with its preview completed.
type Dossier struct {
	*client.Dossier
	Constitution *Constitution // see CompletePreview
}

// WithFormer returns members and those who left, with the status Former, so that a proposal's past
// has names. CCF's nodes tell of none.
func WithFormer(ctx context.Context, service *client.Client,
	members []client.MemberInfo) []client.MemberInfo {
	former, _ := roster.FetchFormer(ctx, service)
	for _, f := range former {
		members = append(members, client.MemberInfo{ID: f.MemberID, Cert: f.Cert, Status: "Former"})
	}
	return members
}

// FetchDossier fetches and reviews a proposal.
func FetchDossier(ctx context.Context, service *client.Client, id string) (*Dossier, error) {
	fetched, err := service.Dossier(ctx, id)
	if err != nil {
		return nil, err
	}
	d := &Dossier{Dossier: fetched}
	d.Members = WithFormer(ctx, service, d.Members)
	if d.Preview != nil {
		d.Constitution, err = CompletePreview(ctx, service, d.Text, d.Preview)
	}
	return d, err
}

// CompletePreview replaces the rows of code in a node's preview by those that follow from the text
// of the proposal, whole. If anything is still left out, the first warning says so and Truncated is
// set. The warnings are ranked. It returns the verdict on a new constitution, or nil if there is
// none, or if it is in doubt which text would be in force.
func CompletePreview(ctx context.Context, service *client.Client, text []byte,
	p *client.Preview) (*Constitution, error) {
	code := ParseCode(text)
	changed, err := code.fetchTables(ctx, service)
	if err != nil {
		return nil, err
	}
	RankWarnings(ctx, service, text, p.Warnings)
	first := []client.Warning{}
	var differing []string
	for _, t := range changed {
		differing = append(differing, t.replaceIn(p)...)
	}
	var verdict *Constitution
	if code.Constitution != nil && len(differing)+len(code.Unclear) == 0 {
		if inForce := changed[0].old[""]; inForce != *code.Constitution {
			verdict = JudgeConstitution(inForce, *code.Constitution)
			p.Warnings = verdict.replaceWarning(p.Warnings)
		}
	}
	if code.Constitution != nil {
		p.Warnings = append(p.Warnings,
			warnOfAmendment(ctx, service, changed[0].old[""], *code.Constitution)...)
	}
	p.Warnings = slices.Concat(p.Warnings, code.notRunWarning(), warnOfAccess(ctx, service, text))
	missing := describeOmissions(p)
	if code.Unreadable {
		missing = append(missing, unreadableWarning)
	}
	if p.Truncated = len(missing) > 0; p.Truncated {
		first = append(first,
			client.Warning{Code: diff.IncompleteCode, Text: strings.Join(missing, " ")})
	}
	if len(differing) > 0 {
		first = append(first, client.Warning{Code: PreviewDiffers, Text: "The node's preview and " +
			"the text of the proposal disagree about " + joinFirstFew(differing) +
			". The node is wrong, " +
			"the constitution does more than the text says, or the state just changed: ask " +
			"another node. Rows from the text come first, then the node's."})
	}
	first = append(first, code.unclearWarning()...)
	p.Warnings = append(first, slices.DeleteFunc(p.Warnings, func(w client.Warning) bool {
		return w.Code == diff.IncompleteCode
	})...)
	SortWarnings(p.Warnings)
	return verdict, nil
}

// Warnings says why the code may not be all that the proposal sets.
func (c *Code) Warnings() []client.Warning {
	if c.Unreadable {
		return []client.Warning{{Code: diff.IncompleteCode, Text: unreadableWarning}}
	}
	return c.unclearWarning()
}

func (c *Code) unclearWarning() []client.Warning {
	if len(c.Unclear) == 0 {
		return []client.Warning{}
	}
	return []client.Warning{
		{Code: CodeUnclear, Text: "In this proposal " + joinFirstFew(c.Unclear) + "."},
	}
}

const unreadableWarning = "The text is not a list of actions that this program can read, so its code " +
	"was not checked: read the text itself."

// joinFirstFew joins the first few of a list.
func joinFirstFew(list []string) string {
	const few = 5
	if len(list) > few {
		return strings.Join(list[:few], "; ") + "; and more"
	}
	return strings.Join(list, "; ")
}

// describeOmissions returns the sentences that say what a preview lacks.
func describeOmissions(p *client.Preview) (sentences []string) {
	omitted := cmp.Or(p.Omitted, new(client.Omitted))
	count := diff.Omissions{Warnings: omitted.Warnings}
	for _, t := range p.Changes {
		for _, row := range t.Rows {
			count.Lines += max(row.Omitted, 0)
		}
	}
	for _, rows := range omitted.Rows {
		count.Rows += max(rows, 0)
	}
	if text := count.String(); text != "" {
		return []string{text}
	}
	return nil
}
