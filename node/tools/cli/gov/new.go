package gov

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/appdefaults"
)

// actionBuilder is `concordat gov new`. All its commands share the flags of the member who signs.
type actionBuilder struct {
	app
	flags proposeFlags
	rule  ruleFlags
	addTo string
	// explains: the command first says in words what the action does.
	explains bool
}

func (a app) newCmd() *cobra.Command {
	m := &actionBuilder{app: a}
	actions := action.Actions()
	c := cmdutil.Group(cobra.Command{
		Use:   "new",
		Short: "Propose something, without writing JSON",
		Long: "Each command is an action that members can vote on. With --member-cert and --member-key it submits the proposal; --vote also\n" +
			"votes for it. Without them it prints the proposal, for `concordat gov propose`. --add-to gathers several actions in one file.\n" +
			"With --output json it lists the actions and their fields, for programs.",
		Example: "  concordat gov new set_user --cert carol_cert.pem --data role=teller --vote --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat gov new transition_node_to_trusted --node 2f1a… > trust.json",
	}, mapSlice(actions, func(spec action.Action) *cobra.Command { return m.actionCmd(&spec) })...)
	for _, topic := range action.Topics() {
		c.AddGroup(&cobra.Group{ID: string(topic), Title: string(topic) + ":"})
	}
	m.addFlags(c)
	c.PersistentFlags().AddFlagSet(c.Flags())
	list := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if a.JSON() { // for programs that make forms
			return a.Print(actions, nil)
		}
		return list(c, args)
	}
	return c
}

// ActionCommand returns the command of `concordat gov new` for one action, to stand in another
// group.
func ActionCommand(base *cmdutil.App, name string) *cobra.Command {
	return (&actionBuilder{app: app{base}}).standaloneCmd(name)
}

func (m *actionBuilder) standaloneCmd(name string) *cobra.Command {
	c := m.actionCmd(action.Find(name))
	c.GroupID = ""
	m.addFlags(c)
	return c
}

// addFlags declares the flags that say what becomes of the action.
func (m *actionBuilder) addFlags(c *cobra.Command) {
	m.flags.ServiceFlags.AddFlags(c, m.Env)
	m.flags.AddExpiredFlag(c)
	m.flags.addSignerFlags(c)
	m.flags.addPrepareFlags(c)
	m.flags.addProposeFlags(c, m.Env)
	cmdutil.SignOnlyWith(c, "vote", "dry-run", "prepare", "member-cert", "member-key", "signer")
	c.Flags().StringVar(&m.addTo, "add-to", "",
		"add the action to the proposal in this file, which is made if there is none, or to standard input for -; nothing is submitted")
}

// actionCmd returns the command for one action, with a flag for each field.
func (m *actionBuilder) actionCmd(spec *action.Action) *cobra.Command {
	example := "  concordat gov new " + spec.Name
	given := make([]fieldValues, len(spec.Fields))
	c := &cobra.Command{
		Use: spec.Name, Short: spec.About, GroupID: string(spec.Topic),
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("%q belongs to no flag: write `%s`", args[0],
					strings.TrimSpace(example))
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error {
			return m.runAction(c.Context(), spec, given)
		},
	}
	c.Flags().SortFlags = false
	for i := range spec.Fields {
		f := &spec.Fields[i]
		given[i].field = f
		flag := c.Flags().VarPF(&given[i], f.Flag, "", flagUsage(f))
		cmdutil.MarkActionArgument(flag)
		if f.Kind == action.Switch {
			flag.NoOptDefVal = "true"
		}
		if f.Required && f.Default == "" {
			example += " --" + f.Flag + " " + f.Example
		}
		m.registerCompletion(c, f)
	}
	m.rule.addFlags(c, spec)
	if spec.Name == "set_js_app" || appdefaults.SwitchesBuiltinOn(spec.Name) {
		m.AddCCFFlag(c)
	}
	c.Example = example
	if spec.Drops {
		c.Long = spec.About + ".\nAll other open proposals are dropped when this one is accepted."
	}
	return cmdutil.AllowIDOutput(c)
}

// fieldValues are what the command line has for one field.
type fieldValues struct {
	field *action.Field
	list  []string
}

// placeholders stand for the values of flags in help texts.
var placeholders = map[action.Kind]string{
	action.Number: "NUMBER", action.Switch: "bool", action.Hex: "HEX", action.ID: "ID",
	action.Time: "DAY", action.List: "TEXT,…", action.HexList: "HEX,…", action.Data: "NAME=VALUE",
	action.Numbers: "NAME=NUMBER,…", action.Certificate: "FILE", action.Identity: "FILE",
	action.Key: "FILE", action.Script: "FILE", action.KeySet: "FILE", action.Application: "DIR",
	action.Period: "PERIOD",
}

// String implements pflag.Value.
func (w *fieldValues) String() string { return "" }

// GetSlice returns the words as they were given, as pflag's lists do.
func (w *fieldValues) GetSlice() []string { return w.list }

// Set implements pflag.Value.
func (w *fieldValues) Set(word string) error {
	w.list = append(w.list, word)
	return nil
}

// Type implements pflag.Value.
func (w *fieldValues) Type() string {
	if p := placeholders[w.field.Kind]; p != "" {
		return p
	}
	return "TEXT"
}

// flagUsage returns the text of a field's flag.
func flagUsage(f *action.Field) string {
	text := f.About
	if f.Kind == action.Choice {
		text += ": " + strings.Join(f.Choices, ", ")
	}
	if f.Kind == action.Data {
		text += ", as " + f.Example + "; may be repeated, or be one JSON object"
	}
	switch {
	case f.Default != "":
		text += " (default: " + f.Default + ")"
	case f.Required:
		text += " (needed)"
	}
	return text
}

func (m *actionBuilder) runAction(ctx context.Context, spec *action.Action,
	given []fieldValues) error {
	draft, err := m.buildAction(ctx, spec, given)
	if err != nil {
		return err
	}
	text, err := jsondoc.MarshalInOrder(map[string]any{"actions": []*draftAction{draft}})
	if err != nil {
		return err
	}
	if m.explains {
		fmt.Fprintln(m.Err, escape.Line(action.Describe(text)[0].Sentence))
	}
	f := &m.flags
	for _, v := range given {
		if v.field.Kind == action.Application && m.addTo == "" {
			f.note.Note = f.note.ForApp(v.list[0]) // the field is required
		}
	}
	if text, err = f.note.AddTo(text); err != nil {
		return err
	}
	signed := m.isSigned()
	switch {
	case m.addTo != "" && signed:
		return cmdutil.Usagef("--add-to submits nothing: leave out the member's flags, and propose %s when it is complete", m.addTo)
	case signed:
		return m.submitProposal(ctx, f, spec.Name, text)
	}
	if err := m.checkProposal(ctx, &f.memberFlags, nil, spec.Name, text); err != nil {
		return err
	}
	if m.addTo != "" {
		return m.appendToFile(text)
	}
	return m.printDraft(f.note.Note, draft)
}

// isSigned reports whether the flags ask for more than the proposal's text.
func (m *actionBuilder) isSigned() bool {
	f := &m.flags
	return f.signer != (cmdutil.SignerFlags{}) || f.prepare != "" || f.vote || f.dryRun ||
		m.Output == "id"
}

// buildAction returns the action that the flags describe.
func (m *actionBuilder) buildAction(ctx context.Context, spec *action.Action,
	given []fieldValues) (*draftAction, error) {
	draft := newDraftAction(spec)
	r := &fieldReader{m.app, ctx, &m.flags.ServiceFlags}
	if err := m.setFields(r, draft, given); err != nil {
		return nil, err
	}
	if err := m.completeIdentities(ctx, spec, draft); err != nil {
		return nil, err
	}
	if !m.IsForCCF {
		appdefaults.ApplyToAction(spec.Name, draft.Args)
	}
	args, err := jsondoc.MarshalInOrder(draft.Args)
	if err != nil {
		return nil, err
	}
	if fault := spec.Check(args); fault != nil {
		return nil, cmdutil.Usagef("--%s: %s", fault.Field.Flag, fault.Reason)
	}
	return draft, nil
}

// setField puts the value of one field into an action.
func (m *actionBuilder) setField(ctx context.Context, draft *draftAction, w *fieldValues) error {
	f := w.field
	r := &fieldReader{m.app, ctx, &m.flags.ServiceFlags}
	if len(w.list) == 0 {
		switch {
		case !f.Required:
			return nil
		case f.Kind == action.Time && !f.IsBound():
			draft.Args[f.Name] = defaultValidFrom(time.Now())
			return nil
		case f.Kind == action.Identity:
			w.list = []string{m.flags.ServiceFlags.Cert}
		case f.Kind == action.Script && f.Default != "":
			draft.Args[f.Name] = ""
			return nil
		default:
			return cmdutil.Usagef("--%s is missing: %s", f.Flag, f.About)
		}
	}
	if draft.Name == "set_constitution" {
		text, err := m.readAmendment(&m.flags, w.list)
		draft.Args[f.Name] = text
		return err
	}
	list := make([]string, len(w.list))
	for i, word := range w.list {
		var err error
		if list[i], err = r.resolveValue(f, word); err != nil {
			return fmt.Errorf("--%s: %w", f.Flag, err)
		}
	}
	v, err := f.Parse(list...)
	if err != nil {
		return cmdutil.Usagef("--%s: %w", f.Flag, err)
	}
	draft.Args[f.Name] = v
	return nil
}

// resolveValue returns what a word on the command line stands for.
func (r *fieldReader) resolveValue(f *action.Field, word string) (string, error) {
	switch f.Kind {
	case action.Certificate, action.Identity, action.Key, action.Script, action.KeySet,
		action.Application:
		return r.readFile(f, word)
	case action.ID:
		return r.resolveID(f, word)
	case action.Time:
		return resolvePeriod(word, time.Now()), nil
	case action.HexList:
		if f.Of == "" {
			return word, nil
		}
		ids := strings.Split(word, ",")
		for i := range ids {
			var err error
			if ids[i], err = r.resolveID(f, ids[i]); err != nil {
				return "", err
			}
		}
		return strings.Join(ids, ","), nil
	}
	return word, nil
}

// appendToFile adds the actions of a proposal to those in a file.
func (m *actionBuilder) appendToFile(text []byte) error {
	old, err := m.ReadJSON(m.addTo)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		old = []byte(`{"actions":[]}`)
	case err != nil:
		return err
	}
	if why := whyNotProposal(old); why != "" {
		return fmt.Errorf("--add-to: %s: %s", m.addTo, why)
	}
	merged, err := m.flags.note.AddTo(mergeProposals(old, text))
	if err != nil {
		return err
	}
	var all bytes.Buffer
	if err := json.Indent(&all, merged, "", "  "); err != nil {
		return err
	}
	all.WriteByte('\n')
	if m.addTo == "-" {
		_, err := m.Out.Write(all.Bytes())
		return err
	}
	if err := cmdutil.WriteOutputFile(m.addTo, all.Bytes(), 0o644); err != nil {
		return err
	}
	steps := action.Describe(all.Bytes())
	if err := m.Print(map[string]any{"file": m.addTo, "actions": steps}, func(w io.Writer) {
		fmt.Fprintf(w, "%s proposes:\n", m.addTo)
		for i, step := range steps {
			fmt.Fprintf(w, "  %d. %s\n", i+1, escape.Line(step.Title))
		}
	}); err != nil {
		return err
	}
	m.Advise("Nothing was submitted. When the file has all its actions, submit it and vote for it:\n"+
		"  concordat gov propose %s --vote", cmdutil.ShellWord(m.addTo))
	return nil
}

// mergeProposals returns the first proposal with the actions of the second one after its own.
func mergeProposals(first, second []byte) []byte {
	doc, _ := jsondoc.Parse(first) // both are proposals
	more, _ := jsondoc.Parse(second)
	members := doc.Members()
	for i := range members {
		if members[i].Name == "actions" {
			members[i].Value = jsondoc.NewArray(append(members[i].Value.Items(),
				more.Get("actions").Items()...)...)
		}
	}
	return jsondoc.NewObject(members...).Append(nil)
}

// registerCompletion tells shells what can follow the flag of a field.
func (m *actionBuilder) registerCompletion(c *cobra.Command, f *action.Field) {
	const plain = cobra.ShellCompDirectiveNoFileComp
	complete := cobra.FixedCompletions(nil, plain)
	switch f.Kind {
	case action.Choice:
		complete = cobra.FixedCompletions(f.Choices, plain)
	case action.Application:
		complete = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	case action.Certificate, action.Identity, action.Key, action.Script, action.KeySet:
		complete = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	case action.ID:
		complete = idCompletion(func(ctx context.Context) ([]idCandidate, error) {
			return (&fieldReader{m.app, ctx, &m.flags.ServiceFlags}).fetchCandidates(f.Of)
		})
	}
	if err := c.RegisterFlagCompletionFunc(f.Flag, complete); err != nil {
		panic(err) // the flag was just made
	}
}
