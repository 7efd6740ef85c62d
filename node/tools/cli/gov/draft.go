package gov

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/governance/certs"
	"concordat/node/tools/cli/cmdutil"
)

func (a app) draftCmd() *cobra.Command {
	var f cmdutil.ServiceFlags
	var note cmdutil.NoteFlags
	var reset bool
	c := &cobra.Command{
		Use:   "draft [ACTION [NAME=VALUE]...]...",
		Short: "Write a proposal of actions with arguments as NAME=VALUE",
		Long: "Prints the JSON of a proposal, which `concordat gov propose -` submits. `concordat gov new` does the same with flags.\n" +
			"Without arguments it lists the actions and their arguments. CERTIFICATE, KEY, FILE and JSON_FILE stand for the name of a\n" +
			"file; several FILEs are joined in their order. An ID may be shortened as the commands print it, and the service is asked\n" +
			"for the rest. A TIME may be a date; the default is today.",
		Example: "  concordat gov draft set_user cert=erin_cert.pem user_data='{\"role\":\"auditor\"}' > set_user.json\n" +
			"  concordat gov draft set_constitution constitution=validate.js constitution=apply.js constitution=resolve.js constitution=actions.js\n" +
			"  concordat gov draft transition_node_to_trusted node_id=2f1a… | concordat gov propose - --member-cert alice_cert.pem --member-key alice_privk.pem",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return a.listActions()
			}
			d := &draftParser{fieldReader: fieldReader{a, c.Context(), &f}, reset: reset}
			if err := d.parseWords(args); err != nil {
				return err
			}
			return a.printDraft(note.Note, d.actions...)
		},
	}
	f.AddFlags(c, a.Env)
	note.AddFlags(c)
	c.Flags().BoolVar(&reset, "reset", false, resetUsage)
	return c
}

func (a app) listActions() error {
	list := mapSlice(action.Actions(), func(m action.Action) string { return m.Usage() })
	slices.Sort(list)
	return a.Print(list, func(w io.Writer) { fmt.Fprintln(w, strings.Join(list, "\n")) })
}

// draftAction is an action as proposals have it. Args is nil for an action that takes none. For all
// others it is an object, also if it is empty.
type draftAction struct {
	Name string         `json:"name"`
	Args map[string]any `json:"args,omitzero"`
}

func newDraftAction(spec *action.Action) *draftAction {
	if len(spec.Fields) == 0 {
		return &draftAction{Name: spec.Name}
	}
	return &draftAction{spec.Name, map[string]any{}}
}

// printDraft prints a proposal.
func (a app) printDraft(note action.Note, actions ...*draftAction) error {
	e := json.NewEncoder(a.Out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(struct {
		action.Note
		Actions []*draftAction `json:"actions"`
	}{note, actions})
}

// draftParser makes actions from the words of a command line.
type draftParser struct {
	fieldReader
	actions []*draftAction
	reset   bool
}

func (d *draftParser) parseWords(words []string) error {
	for _, word := range words {
		name, value, isArgument := strings.Cut(word, "=")
		switch {
		case !isArgument:
			spec := action.Find(word)
			if spec == nil {
				return cmdutil.Usagef("there is no action %q: `concordat gov draft` lists them",
					word)
			}
			if err := d.finishAction(); err != nil {
				return err
			}
			d.actions = append(d.actions, newDraftAction(spec))
		case len(d.actions) == 0:
			return cmdutil.Usagef("want the name of an action before %q", name)
		default:
			if err := d.addArgument(d.actions[len(d.actions)-1], name, value); err != nil {
				return err
			}
		}
	}
	return d.finishAction()
}

// finishAction checks whether the last action has all its arguments.
func (d *draftParser) finishAction() error {
	if len(d.actions) == 0 {
		return nil
	}
	last := d.actions[len(d.actions)-1]
	if !d.reset {
		rule, err := d.fetchRule(last.Name, false)
		if err != nil {
			return err
		}
		d.keepRule(last, rule)
	}
	spec := action.Find(last.Name)
	for _, f := range spec.Fields {
		_, given := last.Args[f.Name]
		switch {
		case given || !f.Required:
		case f.Kind == action.Time && !f.IsBound():
			last.Args[f.Name] = defaultValidFrom(time.Now())
		default:
			return cmdutil.Usagef("%s needs %s: write `%s`", last.Name, f.Name, spec.Usage())
		}
	}
	return nil
}

func (d *draftParser) addArgument(draft *draftAction, name, value string) error {
	spec := action.Find(draft.Name)
	f := spec.Field(name)
	if f == nil {
		return cmdutil.Usagef("%s has no argument %q: write `%s`", draft.Name, name, spec.Usage())
	}
	v, err := d.parseValue(f, value)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if before, twice := draft.Args[name]; twice {
		if f.Kind != action.Script {
			return cmdutil.Usagef("%s is given twice", name)
		}
		v = fmt.Sprintf("%s\n%s", before, v)
	}
	draft.Args[name] = v
	return nil
}

func (d *draftParser) parseValue(f *action.Field, text string) (any, error) {
	switch f.Form() {
	case "JSON":
		if !json.Valid([]byte(text)) {
			return nil, cmdutil.Usagef(`%q is not JSON, as true, 3, "text" and {"role":"auditor"} are (a shell needs '' around the last two)`, text)
		}
		return json.RawMessage(text), nil
	case "JSON_FILE":
		b, err := d.ReadJSON(text)
		return json.RawMessage(b), err
	case "TIME":
		if f.IsBound() {
			return f.Parse(text)
		}
		return normalizeTime(text), nil
	case "ID":
		return d.resolveID(f, text)
	case "TEXT":
		return text, nil
	case "FILE":
		if text == "" {
			return "", nil
		}
	}
	return d.readFile(f, text)
}

var dateOnlyPattern = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)

// normalizeTime returns a time in the form that every service accepts. A date alone means its first
// second.
func normalizeTime(text string) string {
	if text = strings.TrimSpace(text); dateOnlyPattern.MatchString(text) {
		text += "T00:00:00Z"
	}
	return text
}

// defaultValidFrom is the default for the start of a certificate: the start of the day in UTC, or
// earlier if slow clocks have not reached that.
func defaultValidFrom(now time.Time) string {
	sinceMidnight := now.Sub(now.Truncate(24 * time.Hour))
	return now.Add(-max(sinceMidnight, certs.ClockAllowance)).UTC().Format(time.RFC3339)
}
