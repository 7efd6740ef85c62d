package console

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"concordat/governance/action"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appfolder"
	"concordat/node/tools/govern/briefing"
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
	// Forms has the index of each step's form, and Notes what the proposer should check or pass on.
	Forms []int    `json:"forms"`
	Notes []string `json:"notes"`
}

// composeProposal makes the text of a proposal from forms.
func (c *Console) composeProposal(ctx context.Context,
	form proposalForm) (*composedProposal, error) {
	list, made := []json.RawMessage{}, &composedProposal{Notes: []string{}}
	for i, f := range form.Actions {
		actions, notes, err := c.buildActions(ctx, f)
		if err != nil {
			return nil, err
		}
		list, made.Notes = append(list, actions...), append(made.Notes, notes...)
		made.Forms = append(made.Forms, slices.Repeat([]int{i}, len(actions))...)
	}
	text, err := json.Marshal(map[string]any{"actions": list})
	if err != nil {
		return nil, err
	}
	if text, err = form.AddTo(text); err != nil {
		return nil, err
	}
	made.Text, made.Digest = string(text), hexDigest(text)
	made.Steps = briefing.New(c.Service).Steps(ctx, text)
	made.Opens, err = c.summaryIfOpening(ctx, text)
	return made, err
}

// parseArgs reads the values as the command line does, and checks them.
func (f *actionForm) parseArgs(ctx context.Context, warn func(...string)) (map[string]any, error) {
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
		value, err := parseField(ctx, field, text, warn)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		args[name] = value
	}
	appdefaults.ApplyToAction(f.Name, args)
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
func parseField(ctx context.Context, f *action.Field, text string,
	warn func(...string)) (any, error) {
	if f.Kind != action.Application {
		return f.Parse(text)
	}
	app, err := (&appfolder.Reader{Warn: warn}).Read(ctx, text)
	if err != nil {
		return nil, err
	}
	built, err := app.JSON()
	return json.RawMessage(built), err
}
