// words.go tells a voter what changes between two manifests.

package appmanifest

import (
	"maps"
	"slices"
	"strings"

	"concordat/js-apps/bundle"
)

// Describe returns one line for each route whose callers change, and for each changed table,
// column and index.
func Describe(old, now *Manifest) (lines []string) {
	was, is := old.callers(), now.callers()
	for _, route := range namesInEither(was, is) {
		describeChange(&lines, "the route "+route, prefixed("for ", was[route]),
			prefixed("for ", is[route]))
	}
	for _, name := range namesInEither(old.Schema.Tables, now.Schema.Tables) {
		describeTable(&lines, name, old.Schema.Tables, now.Schema.Tables)
	}
	return lines
}

// callers returns who may call each route, in words.
func (m *Manifest) callers() map[string]string {
	words := map[string]string{}
	for route, row := range FromBundle(&bundle.Bundle{Metadata: m.App}).Endpoints {
		words[route] = parseEndpoint(row).Callers
	}
	return words
}

func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

// describeChange adds a line unless two descriptions are equal. "" describes what does not exist.
func describeChange(lines *[]string, what, was, is string) {
	switch {
	case was == is:
	case was == "":
		addLine(lines, "%s is new: %s", what, is)
	case is == "":
		addLine(lines, "%s goes", what)
	default:
		addLine(lines, "%s changes", what)
		addLine(lines, "  from: %s", was)
		addLine(lines, "  to:   %s", is)
	}
}

func describeTable(lines *[]string, name string, before, after map[string]Table) {
	old, now := before[name], after[name]
	describeChange(lines, "the table "+name, summarise(name, before), summarise(name, after))
	if _, stays := after[name]; !stays {
		return
	}
	for _, column := range namesInEither(old.Columns.Properties, now.Columns.Properties) {
		describeChange(lines, "the column "+name+"."+column,
			old.Columns.describeMember(column, 0), now.Columns.describeMember(column, 0))
	}
	for _, index := range namesInEither(old.Indexes, now.Indexes) {
		describeChange(lines, "the index "+name+"."+index,
			old.Indexes[index].describe(), now.Indexes[index].describe())
	}
	if len(old.Columns.Properties) > 0 && len(now.Upgrades) > len(old.Upgrades) {
		converted := map[string]bool{}
		for _, column := range slices.Concat(now.Upgrades[len(old.Upgrades):]...) {
			converted[column] = true
		}
		addLine(lines, "stored rows of %s are converted as they are read: %s", name,
			strings.Join(slices.Sorted(maps.Keys(converted)), ", "))
	}
}

func summarise(name string, tables map[string]Table) string {
	t, exists := tables[name]
	if !exists {
		return ""
	}
	secrecy := "encrypted"
	if strings.HasPrefix(name, "public:") {
		secrecy = "PUBLIC on the ledger"
	}
	return secrecy + ", with the key [" + listColumns(t.Key) + "]" + prefixed(", erased by ", t.Subject)
}

func (i Index) describe() string {
	if i.IsUnique {
		return prefixed("unique, by ", listColumns(i.Columns))
	}
	return prefixed("by ", listColumns(i.Columns))
}

func listColumns(key []KeyColumn) string {
	var names []string
	for _, k := range key {
		names = append(names, k.Column)
	}
	return strings.Join(names, ", ")
}
