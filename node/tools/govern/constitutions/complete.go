package constitutions

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"concordat/governance/constitution"
	"concordat/js-apps/runtime"
)

// Options say what a constitution is completed for. Without any, its own text stays as it is, and
// its voting rule decides alone.
type Options struct {
	// Renew puts today's text in place of each file of a release, as an upgrade does.
	Renew bool
	// Virtual adds the actions that admit nodes of the virtual platform too.
	Virtual bool
	// Founding makes the voting rule wait until all founders have joined.
	Founding bool
	// AcceptAll replaces the voting rule of a sandbox by one that needs no vote.
	AcceptAll bool
}

// Completed is a constitution that loads to its end.
type Completed struct {
	*Loaded
	Text string
	// Notes say in sentences what was added, and what could not be.
	Notes []string
}

// Complete joins the files of a constitution, appends what they lack of Concordat's actions, and
// loads the result. The same files always give the same text, and a complete text stays as it is.
// One that was written for Concordat gets actions only with Renew.
// It refuses a constitution that does not load to its end: see IsFault. It returns
// runtime.ErrForeign for one that this process may not run.
func Complete(files []constitution.File, o Options) (*Completed, error) {
	c := &Completed{Text: constitution.Join(files)}
	if o.Renew {
		c.Text, files = constitution.Renew(c.Text), nil // its lines may no longer be theirs
	}
	if runtime.Refuses(c.Text) {
		return nil, fmt.Errorf("the constitution is not a default one, and %w", runtime.ErrForeign)
	}
	if c.Loaded = Load(c.Text); c.Fault != nil {
		fault := c.Fault.within(files)
		if c.declareSharedNames(); c.Fault != nil {
			return nil, fault
		}
	}
	c.addActions(o)
	if err := c.bindResolve(o); err != nil {
		return nil, err
	}
	if c.Fault != nil {
		return nil, fmt.Errorf("with Concordat's actions after it, %w", c.Fault)
	}
	return c, nil
}

// Upgrade completes the constitution of a service for this version of the program.
func Upgrade(inForce string, virtual bool) (*Completed, error) {
	return Complete([]constitution.File{{Text: inForce}}, Options{Renew: true, Virtual: virtual})
}

// add appends texts, and loads the result.
func (c *Completed) add(texts ...string) {
	c.Text += "\n" + strings.Join(texts, "\n")
	c.Loaded = Load(c.Text)
}

func (c *Completed) note(format string, args ...any) {
	c.Notes = append(c.Notes, fmt.Sprintf(format, args...))
}

// declareSharedNames appends the names that add-ons use and the text lacks.
func (c *Completed) declareSharedNames() {
	var names, texts []string
	for _, name := range c.Undeclared {
		if text, isShared := sharedNames[name]; isShared {
			names, texts = append(names, name), append(texts, text)
		}
	}
	if c.HasMap && len(names) > 0 {
		c.add(texts...)
		c.note("Added what Concordat's actions use of CCF's constitution: %s.", strings.Join(names, ", "))
	}
}

// addActions appends each add-on of which the text has no action. One action under the same name,
// or one that the text deletes, keeps the whole add-on out: the team's own meaning stays in force.
func (c *Completed) addActions(o Options) {
	if !c.HasMap {
		c.note("Nothing was added: Concordat's actions can only follow a constitution that keeps its own in a Map named actions, as CCF's does.")
		return
	}
	if !o.Renew && hasAddOn(c.Text) {
		if missing := slices.DeleteFunc(AddOnActions(), c.hasOrDeletes); len(missing) > 0 {
			c.note("No action was added, because the constitution was written for Concordat. It lacks %s: `concordat gov constitution --upgrade FILE` adds them.", strings.Join(missing, ", "))
		}
		return
	}
	addOns := constitution.Files()
	if o.Virtual {
		addOns = append(addOns, constitution.Virtual())
	}
	var texts, added, leftOut []string
	for _, f := range addOns {
		names := addOnActions[f.Name]
		missing := slices.DeleteFunc(slices.Clone(names), c.hasOrDeletes)
		if len(names) > 0 && len(missing) == len(names) {
			texts, added = append(texts, f.Text), append(added, names...)
		} else {
			leftOut = append(leftOut, missing...)
		}
	}
	if len(texts) > 0 {
		c.declareSharedNames()
		c.add(texts...)
		c.note("Added Concordat's actions %s.", strings.Join(added, ", "))
	}
	if len(leftOut) > 0 {
		c.note("Left out %s, because the constitution defines or deletes another action that belongs with them.", strings.Join(leftOut, ", "))
	}
	knowsRow := strings.Contains(c.Text, `"raw_query"`) || strings.Contains(c.Text, `('raw_query')`)
	if c.Has("set_js_app") && !knowsRow {
		c.add(queryReset)
		c.note("Added a step to set_js_app, so that the form of an app's query does not depend on earlier deployments.")
	}
}

func (c *Completed) hasOrDeletes(name string) bool {
	return c.Has(name) || slices.Contains(c.Deleted, name)
}

// hasAddOn reports whether a text has one of Concordat's add-ons. Its authors then know them, and
// may have left another one out to take its power away.
func hasAddOn(text string) bool {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	return slices.ContainsFunc(constitution.Files(), func(f constitution.File) bool {
		return len(addOnActions[f.Name]) > 0 && constitution.HasFile(text, f)
	})
}

// constantResolve matches the one usual declaration of resolve that cannot be bound again.
var constantResolve = regexp.MustCompile(`(?m)^(\s*export\s+)const(\s+resolve\b)`)

// bindResolve puts the rule that the options ask for around the text's own.
func (c *Completed) bindResolve(o Options) error {
	rule, note := acceptAll, "Each valid proposal is accepted without a vote."
	switch {
	case c.Fault != nil, !o.AcceptAll && (!o.Founding || c.waitsForFounders()):
		return nil
	case !o.AcceptAll:
		rule, note = foundersGuard, "Your voting rule stays. Added to it: no proposal is accepted until all founders have joined."
	}
	if edited := constantResolve.ReplaceAllString(c.Text, "${1}let$2"); !c.bindsResolve &&
		Load(edited).bindsResolve {
		c.Text, c.Loaded = edited, Load(edited)
		c.note("Changed `export const resolve` to `export let resolve`.")
	}
	if !c.bindsResolve {
		return errors.New("nothing can be added to the constitution's voting rule: declare it as `export function resolve(proposal, proposerId, votes)`")
	}
	c.add(rule)
	c.note("%s", note)
	return nil
}

// waitsForFounders reports whether the exported resolve is the default one, or ends in the guard.
func (c *Completed) waitsForFounders() bool {
	return constitution.HasMajorityRule(c.Text) || c.bindsResolve &&
		strings.HasSuffix(strings.TrimSpace(c.Text), strings.TrimSpace(foundersGuard))
}
