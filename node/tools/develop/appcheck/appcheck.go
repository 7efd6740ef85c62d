// Package appcheck looks for mistakes in an app that a node would serve without a word: files that
// would become public for nothing, private keys, promises that are dropped, and queries that are
// never decoded. It searches the text of modules, so it proves nothing.
package appcheck

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/escape"
)

// ForDevelopment checks an app for a test or a sandbox, where a private key is only a warning.
func ForDevelopment(ctx context.Context, b *bundle.Bundle) (warnings []string, err error) {
	warnings, err = b.CheckHandlers(ctx)
	if found := FindPrivateKey(b.WithoutSourceMaps().Modules); found != nil {
		warnings = append(warnings, found.Error())
	}
	return append(warnings, listWarnings(b)...), err
}

// ForProposal checks an app that is to go onto a service's ledger.
func ForProposal(ctx context.Context, b *bundle.Bundle) (warnings []string, err error) {
	metadata := bundle.Module{Name: "app.json", Module: string(b.Metadata)}
	if err := FindPrivateKey(append(b.WithoutSourceMaps().Modules, metadata)); err != nil {
		return nil, err
	}
	warnings, err = b.CheckDeployable(ctx)
	return append(warnings, listWarnings(b)...), err
}

// endpoint has the properties that matter here.
type endpoint struct {
	Module string `json:"js_module"`
	Decode *bool  `json:"decode_query"`
}

func listWarnings(b *bundle.Bundle) (warnings []string) {
	var metadata struct {
		Endpoints map[string]map[string]endpoint
	}
	_ = json.Unmarshal(b.Metadata, &metadata) // a bundle is valid
	byModule := map[string][]endpoint{}
	for _, verbs := range metadata.Endpoints {
		for _, e := range verbs {
			byModule[e.Module] = append(byModule[e.Module], e)
		}
	}
	g := newGraph(b.WithoutSourceMaps().Sources())
	entries := slices.Sorted(maps.Keys(byModule))
	var undecided []string // those with an endpoint that does not say how it wants its query
	for _, name := range entries {
		if slices.ContainsFunc(byModule[name], func(e endpoint) bool { return e.Decode == nil }) {
			undecided = append(undecided, name)
		}
	}
	warnings = append(warnings, checkQuery(g, undecided)...)
	reached := g.reach(entries...)
	var unreached []string
	for _, m := range b.Modules {
		if !reached[m.Name] {
			unreached = append(unreached, m.Name)
		} else if call := findFloatingCall(g.sources[m.Name]); call != "" {
			warnings = append(warnings, fmt.Sprintf("%s: nobody awaits %s, so the request can commit without what follows an await in it: put await before the call, or void if you mean that", shown(m.Name), call))
		}
	}
	if len(unreached) > 0 {
		warnings = append(warnings, fmt.Sprintf("no endpoint imports %s, but each file below src becomes public on the ledger: remove what the app does not need", listFirstFew(unreached)))
	}
	return warnings
}

var (
	asyncDeclaration = regexp.MustCompile(
		`\basync function ([\w$]+)\(|\bconst ([\w$]+) = async\b`)
	// callStatement matches a line that only calls a function, after the end of a statement.
	callStatement = regexp.MustCompile(`[;{}]\r?\n\s*([\w$]+)\(.*\);`)
)

// findFloatingCall returns a call of a module's own async function whose promise is dropped.
func findFloatingCall(source string) string {
	if !strings.Contains(source, "async") {
		return ""
	}
	if strings.Contains(source, ".forEach(async") {
		return "the async function of a forEach"
	}
	isAsync := map[string]bool{}
	for _, match := range asyncDeclaration.FindAllStringSubmatch(source, -1) {
		isAsync[match[1]+match[2]] = true
	}
	for rest := source; len(isAsync) > 0; {
		at := callStatement.FindStringSubmatchIndex(rest)
		if at == nil {
			break
		}
		if name := rest[at[2]:at[3]]; isAsync[name] {
			return "a call of " + shown(name)
		}
		rest = rest[at[1]-1:] // the semicolon may begin the next match
	}
	return ""
}

// shown returns a name from an app, which may be a rival's, for a terminal.
func shown(name string) string { return escape.Line(escape.Truncate(name, 100)) }

func listFirstFew(names []string) string {
	const few = 20
	var list []string
	for _, name := range names[:min(len(names), few)] {
		list = append(list, shown(name))
	}
	if len(names) > few {
		list = append(list, fmt.Sprint("and ", len(names)-few, " more"))
	}
	return strings.Join(list, ", ")
}
