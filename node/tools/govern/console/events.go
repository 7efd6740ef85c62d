// events.go has the forms for what happens to a consortium. The builders of the command line make
// their actions.

package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/move"
	"concordat/node/tools/govern/roster"
	"concordat/node/tools/govern/upgrade"
)

// event is a form whose values are not the arguments of one action.
type event struct {
	name, about string
	fields      []action.Field
	// build returns a proposal, and what the proposer should check or pass on.
	build func(*Console, context.Context,
		map[string]string) (text []byte, notes []string, err error)
}

var (
	cardField = action.Field{
		Name: "card", Kind: action.Script, Required: true,
		About: "the card that concordat init member wrote",
	}
	organisationField = action.Field{
		Name: "organisation", Kind: action.ID, Of: "member", Required: true, About: "whom it concerns",
	}
	thresholdField = action.Field{
		Name: "threshold", Kind: action.Number, Min: 1,
		About: "how many shares a recovery needs afterwards; more than half stays so without it",
	}
	noNodeField = action.Field{Name: "no_node", Kind: action.Switch, About: "it runs no node"}
)

var events = []event{{
	"admit", "An organisation joins", []action.Field{cardField, noNodeField, thresholdField},
	(*Console).buildAdmission,
}, {
	"replace", "An organisation gets new keys",
	[]action.Field{organisationField, cardField, noNodeField, thresholdField},
	(*Console).buildAdmission,
}, {
	"expel", "An organisation leaves", []action.Field{organisationField, thresholdField},
	(*Console).buildExpulsion,
}, {
	"move", "A node moves", []action.Field{
		organisationField,
		{Name: "address", Kind: action.Text, Required: true, About: "where clients are to reach its node", Example: "new.example.com:8000"},
		{Name: "peer_address", Kind: action.Text, About: "where other nodes are to reach it, by default the port plus 1000"},
		{Name: "from", Kind: action.Text, About: "its present address, if the organisation has several nodes"},
	}, (*Console).buildMove,
}, {
	"upgrade", "The nodes get new code", []action.Field{
		{Name: "measurement", Kind: action.Hex, About: "of the new code, on SEV-SNP, SGX or TDX"},
		{Name: "host_data", Kind: action.Hex, About: "of the new code on SEV-SNP, or on the virtual platform the SHA-256 of the program, by default this one"},
		{Name: "trial_days", Kind: action.Number, Default: "7", About: "how long operators can go back after the last restart; 0 ends a trial, as after a security fix"},
	}, (*Console).buildUpgrade,
}}

func listEventForms() (forms []action.Action) {
	for _, e := range events {
		forms = append(forms,
			action.Action{Name: e.name, Topic: "Events", About: e.about, Fields: e.fields})
	}
	return forms
}

// buildActions returns the actions of a form, which are several for some events.
func (c *Console) buildActions(ctx context.Context,
	f actionForm) (actions []json.RawMessage, notes []string, err error) {
	i := slices.IndexFunc(events, func(e event) bool { return e.name == f.Name })
	if i < 0 {
		args, err := f.parseArgs(ctx, func(found ...string) { notes = append(notes, found...) })
		if err != nil {
			return nil, nil, err
		}
		text, err := json.Marshal(consortium.Step{Name: f.Name, Args: args})
		return []json.RawMessage{text}, notes, err
	}
	if err := events[i].checkValues(f.Values); err != nil {
		return nil, nil, err
	}
	text, notes, err := events[i].build(c, ctx, f.Values)
	if err != nil {
		return nil, nil, err
	}
	var proposal struct{ Actions []json.RawMessage }
	err = json.Unmarshal(text, &proposal)
	return proposal.Actions, notes, err
}

// checkValues refuses a value without a field, which a link could fill in unseen.
func (e *event) checkValues(values map[string]string) error {
	for name := range values {
		if !slices.ContainsFunc(e.fields, func(f action.Field) bool { return f.Name == name }) {
			return fmt.Errorf("%s has no field %q", e.name, name)
		}
	}
	for _, f := range e.fields {
		value := values[f.Name]
		n, err := strconv.Atoi(value)
		switch {
		case f.Required && value == "":
			return fmt.Errorf("%s is missing: fill it in", f.Name)
		case f.Kind == action.Number && value != "" && (err != nil || n < f.Min):
			return fmt.Errorf("%s: want a whole number of at least %d", f.Name, f.Min)
		}
	}
	return nil
}

func thresholdOf(values map[string]string) int {
	n, _ := strconv.Atoi(values["threshold"]) // 0 names none
	return n
}

func (c *Console) buildAdmission(ctx context.Context,
	values map[string]string) ([]byte, []string, error) {
	card, err := founding.ParseCard([]byte(values["card"]))
	if err != nil {
		return nil, nil, fmt.Errorf("card: %w", err)
	}
	text, err := consortium.Admit(ctx, c.Service, card, consortium.Terms{
		Replaces: values["organisation"], Threshold: thresholdOf(values),
		NoNode: values["no_node"] == "true",
	})
	if err != nil {
		return nil, nil, err
	}
	line, err := consortium.JoinLine(ctx, c.Service, values["organisation"],
		values["no_node"] == "true")
	return text, []string{
		fmt.Sprintf("Compare the card's fingerprint with %s, over a second channel: `%s`", card.Name, card.Fingerprint()),
		fmt.Sprintf("Once this is accepted, %s runs `%s`", card.Name, line),
	}, err
}

// searchTime is short, since a page waits. `concordat gov expel` reads the ledger for longer.
const searchTime = 5 * time.Second

func (c *Console) buildExpulsion(ctx context.Context,
	values map[string]string) ([]byte, []string, error) {
	text, legacy, err := consortium.Expel(ctx, c.Service, values["organisation"],
		consortium.Terms{Threshold: thresholdOf(values)},
		consortium.LegacyTerms{SearchTime: searchTime})
	if err != nil {
		return nil, nil, err
	}
	return text, legacy.Lines(), nil
}

func (c *Console) buildMove(ctx context.Context,
	values map[string]string) ([]byte, []string, error) {
	to, errAddress := founding.NewAddresses(values["address"], values["peer_address"], "")
	list, errList := roster.Fetch(ctx, c.Service)
	state, errState := move.Fetch(ctx, c.Service)
	err := cmp.Or(errAddress, errList, errState, move.CheckConstitution(ctx, c.Service))
	if err != nil {
		return nil, nil, err
	}
	o := list.ByMember(values["organisation"])
	if o == nil || !o.Recorded {
		return nil, nil, fmt.Errorf("%s has no record, so its nodes are unknown: run `concordat gov record` first", list.MemberLabel(values["organisation"]))
	}
	m, err := state.Plan(o.OperatorID, values["from"], to)
	return move.Proposal(o.OperatorID, m), []string{
		"Once this is accepted, " + o.Name + " stops its node, and runs `concordat up` at the new address",
	}, err
}

func (c *Console) buildUpgrade(ctx context.Context,
	values map[string]string) ([]byte, []string, error) {
	r := &upgrade.Request{
		Code:   upgrade.Code{Measurement: values["measurement"], HostData: values["host_data"]},
		Folder: c.Folder,
	}
	if text := values["trial_days"]; text != "" {
		days, err := strconv.Atoi(text)
		if err != nil {
			return nil, nil, fmt.Errorf("trial_days is %.20q: give a whole number", text)
		}
		r.TrialDays = &days
	}
	s, err := upgrade.Fetch(ctx, c.Service, r)
	if err != nil {
		return nil, nil, err
	}
	text, left := s.NextProposal(), s.DescribeStepsLeft()
	if text == nil {
		return nil, nil, fmt.Errorf("nothing needs a vote now: %s",
			cmp.Or(strings.Join(left, " "), "the nodes run that code"))
	}
	return text, slices.Concat(s.Notes(), left), nil
}

// fetchRule returns the values with which a form would leave its rule as it is. There are none for
// other forms.
func (c *Console) fetchRule(ctx context.Context, f actionForm) (map[string]string, error) {
	args, err := consortium.RuleInForce(ctx, c.Service, f.Name)
	values := map[string]string{}
	for name, value := range args {
		items, isList := value.([]any)
		if !isList {
			items = []any{value}
		}
		var words []string
		for _, item := range items {
			words = append(words, fmt.Sprint(item))
		}
		values[name] = strings.Join(words, ",")
	}
	return values, err
}
