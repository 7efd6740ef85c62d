package preview

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/jsondoc"
)

// proposedAction is an action of the proposal, as its voters understand it.
type proposedAction struct {
	number int // from 1
	name   string
	args   jsondoc.Value
}

// parseActions returns nothing if the text is not a proposal in the form of the default
// constitution.
func parseActions(text string) []proposedAction {
	p, _ := action.ParseProposal([]byte(text)) // a text that is not JSON has no actions
	var list []proposedAction
	for i, a := range p.Actions {
		name, _ := a.Name()
		list = append(list, proposedAction{i + 1, name, a.Args()})
	}
	return list
}

func (a *proposedAction) String() string { return fmt.Sprintf("Action %d, %s,", a.number, a.name) }

// warnAboutAction adds a warning about one action.
func (r *dryRun) warnAboutAction(a *proposedAction, code, format string, args ...any) {
	if len(r.result.Warnings) >= MaxRows {
		r.result.Truncated = true
		return
	}
	r.warn(code, "%s %s", a, fmt.Sprintf(format, args...))
	r.result.Warnings[len(r.result.Warnings)-1].Action = a.number
}

// checkArguments warns of arguments that no action reads, because they would have no effect. A
// service's own constitution may know more arguments, so those whose names occur in it are left
// out.
func (r *dryRun) checkArguments() {
	ours, searched := constitution.Development()+constitution.Roles().Text, 0
	for _, a := range r.actions {
		spec := action.Find(a.name)
		for _, m := range a.args.Members() {
			if spec == nil || spec.Field(m.Name) != nil {
				continue
			}
			if searched++; searched > MaxRows { // each one is searched in long texts
				r.result.Truncated = true
				return
			}
			if !strings.Contains(r.before.constitution, m.Name) || strings.Contains(ours, m.Name) {
				r.warnAboutAction(&a, ArgumentUnknown,
					"does not know the argument %q and would go on without it: it is `%s`.",
					diff.TruncateName(m.Name), spec.Usage())
			}
		}
	}
}

// checkSubjects warns of actions that would have no effect.
func (r *dryRun) checkSubjects() {
	for _, a := range r.actions {
		spec := action.Find(a.name)
		if spec == nil || spec.Subject.Table == "" {
			continue
		}
		s := spec.Subject
		written, ok := a.args.Get(spec.Fields[0].Name).Str()
		if !ok {
			continue
		}
		key := written
		if spec.Fields[0].Kind == action.ID {
			key = action.PlainID(written)
		}
		if s.Table == tables.UsersCerts && tables.HasRenewed(r.Tx, key) {
			key = tables.CurrentUserID(r.Tx, key)
			written = key
		}
		switch exists, same := r.compareSubjectRow(s, key); {
		case a.name == "remove_node" && r.removesVacantSeat(key):
		case !exists && !same: // a row is stored all the same
			r.warnAboutAction(&a, WithoutUse, "has no effect: there is no %s %s.", s.Noun,
				diff.TruncateName(key))
		case !exists:
			r.warnAboutAction(&a, DoesNothing, "would do nothing: there is no %s %s.", s.Noun,
				diff.TruncateName(key))
		case same && key != written:
			r.warnAboutAction(&a, DoesNothing,
				"would do nothing: the constitution in force does not find %s %s when it is written like that. Write %s.", s.Noun, diff.TruncateName(written), diff.TruncateName(key))
		case same:
			r.warnAboutAction(&a, DoesNothing, "would do nothing: %s %s would stay as it is.",
				s.Noun, diff.TruncateName(key))
		}
	}
}

func (r *dryRun) removesVacantSeat(id string) bool {
	for _, table := range []string{tables.VacantSeatsTable, tables.ReservedSeatsTable} {
		seats := r.Tx.Map(table)
		if _, was := seats.Before([]byte(id)); was && !seats.Has([]byte(id)) {
			return true
		}
	}
	return false
}

// compareSubjectRow reports whether the row exists, before or afterwards, and whether the proposal
// leaves everything as it is.
func (r *dryRun) compareSubjectRow(s action.Subject, key string) (exists, same bool) {
	m := r.Tx.Map(s.Table)
	_, was := m.Before([]byte(key))
	exists = was || m.Has([]byte(key))
	if s.Changes != "" {
		m = r.Tx.Map(s.Changes)
	}
	before, was := m.Before([]byte(key))
	after, is := m.Get([]byte(key))
	return exists, was == is && bytes.Equal(before, after)
}

// checkCodeSpelling warns of code whose digest or measurement is listed in a form that no node
// shows.
func (r *dryRun) checkCodeSpelling() {
	for _, a := range r.actions {
		if !slices.Contains([]string{"add_node_code", "add_snp_measurement", "add_snp_host_data"},
			a.name) {
			continue
		}
		written, _ := a.args.Get(action.Find(a.name).Fields[0].Name).Str()
		if plain := action.PlainID(written); plain != written &&
			strings.Trim(plain, "0123456789abcdef") == "" {
			r.warnAboutAction(&a, WithoutUse,
				"would let no node join: nodes show this digest in lower case and without blanks or colons. Write %s.", diff.TruncateName(plain))
		}
	}
}
