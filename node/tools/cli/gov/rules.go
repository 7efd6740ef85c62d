// rules.go lets an action that replaces a rule start from the rule in force.

package gov

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/ledger/base/escape"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/consortium"
)

// ruleFlags say how much of the rule in force stays.
type ruleFlags struct {
	reset         bool
	with, without []string
}

const resetUsage = "start from the defaults, not from the rule in force"

func (f *ruleFlags) addFlags(c *cobra.Command, spec *action.Action) {
	if !consortium.IsRule(spec.Name) {
		return
	}
	c.Flags().BoolVar(&f.reset, "reset", false, resetUsage)
	if spec.Field("operators") != nil {
		c.Flags().StringSliceVar(&f.with, "with", nil, "an operator to add to the rule in force")
		c.Flags().StringSliceVar(&f.without, "without", nil,
			"an operator or machine to take out of the rule in force")
	}
}

// fetchRule returns the rule in force, nil for none. A proposal can be written without a service,
// and for one that runs CCF. Only one that is submitted now needs an answer.
func (r *fieldReader) fetchRule(name string, submits bool) (map[string]any, error) {
	if !consortium.IsRule(name) {
		return nil, nil
	}
	service, err := r.service.Connect()
	if err != nil {
		return nil, nil // no service is named; a command that needs one says so
	}
	defer service.Close()
	rule, err := consortium.RuleInForce(r.ctx, service, name)
	if err != nil && (!submits || errors.Is(err, consortium.ErrRuleUnknown)) {
		fmt.Fprintf(r.Err, "WARNING: this replaces the whole rule, with defaults for what you leave out: %s\n", escape.Line(err.Error()))
		return nil, nil
	}
	return rule, err
}

// keepRule adds to an action what it leaves out of a rule, and says so. A list that is given
// replaces the one in force: scripts remove an operator by naming the others.
func (r *fieldReader) keepRule(draft *draftAction, rule map[string]any) {
	var kept []string
	for _, field := range slices.Sorted(maps.Keys(rule)) {
		value := rule[field]
		if list, isList := value.([]any); isList {
			value = mapSlice(list, func(item any) string { return fmt.Sprint(item) })
		}
		if given, isGiven := draft.Args[field]; isGiven {
			r.warnOfDropped(field, value, given)
			continue
		}
		draft.Args[field] = value
		kept = append(kept, field)
	}
	if len(kept) > 0 {
		fmt.Fprintf(r.Err, "Kept from the rule in force, unless you give --reset: %s.\n",
			strings.Join(kept, ", "))
	}
}

// warnOfDropped names the items of a list in force that a flag's list lacks.
func (r *fieldReader) warnOfDropped(field string, inForce, given any) {
	before, _ := inForce.([]string)
	after, isList := given.([]string)
	for _, item := range before {
		if isList && !slices.Contains(after, item) {
			fmt.Fprintf(r.Err, "WARNING: this takes %s out of the rule's %s. To add an operator and keep the others, give --with.\n", escape.Line(item), field)
		}
	}
}

// addToRule puts an operator first. With a new comma, a diff would show the last one as removed.
func (r *fieldReader) addToRule(draft *draftAction, word string) error {
	id, err := r.resolveID(action.Find(draft.Name).Field("operators"), word)
	if err != nil {
		return fmt.Errorf("--with: %w", err)
	}
	list, _ := draft.Args["operators"].([]string)
	if len(list) == 0 {
		return cmdutil.Usagef("--with: no rule with a list of operators is known: name all of them with --operator")
	}
	if !slices.Contains(list, id) {
		draft.Args["operators"] = slices.Insert(list, 0, id)
	}
	return nil
}

// removeFromRule takes an operator or a machine out of the replacement rule.
func (r *fieldReader) removeFromRule(draft *draftAction, word string) error {
	id, err := r.resolveID(action.Find(draft.Name).Field("operators"), word)
	if err != nil {
		id = action.PlainID(word) // a machine
	}
	for _, field := range []string{"operators", "machines"} {
		list, _ := draft.Args[field].([]string)
		rest := slices.DeleteFunc(slices.Clone(list), func(item string) bool { return item == id })
		if len(rest) == len(list) {
			continue
		}
		if len(rest) == 0 {
			return cmdutil.Usagef("--without: a rule with no %s is for all of them: if you mean that, give --reset", field)
		}
		draft.Args[field] = rest
		return nil
	}
	return cmdutil.Usagef("--without: the rule has no %q: give a certificate or a whole id", word)
}

// setFields puts the values of the flags into an action, on top of its rule in force.
func (m *actionBuilder) setFields(r *fieldReader, draft *draftAction, given []fieldValues) error {
	var rule map[string]any
	if !m.rule.reset {
		var err error
		rule, err = r.fetchRule(draft.Name, m.isSigned() && m.flags.prepare == "")
		if err != nil {
			return err
		}
	}
	for i := range given {
		if len(given[i].list) == 0 && rule[given[i].field.Name] != nil {
			continue
		}
		if err := m.setField(r.ctx, draft, &given[i]); err != nil {
			return err
		}
	}
	r.keepRule(draft, rule)
	for _, word := range m.rule.with {
		if err := r.addToRule(draft, word); err != nil {
			return err
		}
	}
	for _, word := range m.rule.without {
		if err := r.removeFromRule(draft, word); err != nil {
			return err
		}
	}
	return nil
}
