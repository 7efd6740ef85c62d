package console

import (
	"context"
	"encoding/json"
	"fmt"

	"concordat/governance/action"
	"concordat/js-apps/bundle"
	"concordat/node/tools/briefing"
)

// actionForm is a form as a person filled it in: the text of each field.
type actionForm struct {
	Name   string            `json:"name"`
	Values map[string]string `json:"values"`
}

// proposalForm is all that a person filled in.
type proposalForm struct {
	action.Note
	Actions []actionForm `json:"actions"`
}

// composedProposal is the text of a proposal, with what it is for. Pages get and send texts as
// strings, since they would round the numbers in JSON.
type composedProposal struct {
	Text   string        `json:"text"`
	Digest string        `json:"digest"`
	Steps  []action.Step `json:"steps"`
	// Opens describes the service that the proposal would open; "" if it opens none.
	Opens string `json:"opens"`
}

// composeProposal makes the text of a proposal from forms.
func (c *Console) composeProposal(ctx context.Context,
	form proposalForm) (*composedProposal, error) {
	type proposalAction struct {
		Name string         `json:"name"`
		Args map[string]any `json:"args"`
	}
	list := make([]proposalAction, 0, len(form.Actions))
	for _, f := range form.Actions {
		args, err := f.parseArgs()
		if err != nil {
			return nil, err
		}
		list = append(list, proposalAction{f.Name, args})
	}
	text, err := json.Marshal(map[string]any{"actions": list})
	if err != nil {
		return nil, err
	}
	if text, err = form.AddTo(text); err != nil {
		return nil, err
	}
	summary, err := c.summaryIfOpening(ctx, text)
	steps := briefing.New(c.Service).Steps(ctx, text)
	return &composedProposal{string(text), hexDigest(text), steps, summary}, err
}

// parseArgs reads the values as the command line does, and checks them.
func (f *actionForm) parseArgs() (map[string]any, error) {
	a := action.Find(f.Name)
	if a == nil {
		return nil, fmt.Errorf("there is no action %q", f.Name)
	}
	var args map[string]any // null for actions without arguments
	if len(a.Fields) > 0 {
		args = map[string]any{}
	}
	for name, text := range f.Values {
		field := a.Field(name)
		if field == nil {
			return nil, fmt.Errorf("%s has no field %q", f.Name, name)
		}
		value, err := parseField(field, text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		args[name] = value
	}
	text, err := json.Marshal(args)
	if err != nil {
		return nil, err
	}
	if fault := a.Check(text); fault != nil {
		return nil, fault
	}
	return args, nil
}

// parseField reads one value. An application is named by its folder on this machine.
func parseField(f *action.Field, text string) (any, error) {
	if f.Kind != action.Application {
		return f.Parse(text)
	}
	app, err := bundle.Build(text)
	if err != nil {
		return nil, err
	}
	built, err := app.JSON()
	return json.RawMessage(built), err
}
