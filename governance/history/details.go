package history

import (
	"fmt"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
)

// Detail is code or data that the lines of an event only summarise. Old and New are raw: Diffs
// makes them safe to print.
type Detail struct{ Title, Old, New string }

// detailTitles has the tables whose effects name a row and leave out its value.
var detailTitles = map[string]string{
	tables.Constitution:         "the constitution",
	tables.BuiltinAppTable:      "the built-in application",
	tables.ModulesTable:         "module",
	tables.EndpointsTable:       "endpoint",
	tables.CACertBundlesTable:   "CA bundle",
	tables.OrgAuthoritiesTable:  "authority of organisation",
	tables.JWTKeysTable:         "JWT key",
	tables.JWTKeysCerts:         "JWT key",
	tables.NodesSNPHostData:     "SEV-SNP host data",
	tables.NodesVirtualHostData: "virtual host data",
}

// toDetail returns the change of a row in full.
func (r *rowChange) toDetail(table string) Detail {
	title, known := detailTitles[table]
	if !known {
		title = table
	}
	if r.key != ledger.SingleKey {
		title += " " + r.key
	}
	return Detail{escape.Line(title), RowText(table, r.before), RowText(table, r.after)}
}

// RowText returns a row as the text that people compare. It is raw, and has all of the row.
func RowText(table string, value []byte) string {
	if len(value) == 0 || table == tables.ModulesTable {
		return string(value)
	}
	if table == tables.BuiltinAppTable {
		return diff.FormatBuiltinApp(value)
	}
	if table == tables.Constitution || table == tables.CACertBundlesTable ||
		table == tables.OrgAuthoritiesTable {
		doc, _ := jsondoc.Parse(value) // a row of another form is shown as it is
		if text, ok := doc.Str(); ok {
			return text + "\n"
		}
	}
	return string(value) + "\n"
}

// addDetails adds details to the event, which is incomplete without them.
func (x *entryCheck) addDetails(list ...Detail) {
	ev := x.event
	ev.Details = append(ev.Details, list...)
	ev.Incomplete = summariseTitles(ev.Details)
}

// summariseTitles names the first details, and counts the others.
func summariseTitles(list []Detail) string {
	var names []string
	for _, d := range list[:min(len(list), maxNamedRows)] {
		names = append(names, truncateKey(d.Title))
	}
	if more := len(list) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// Diff is a detail as people see it.
type Diff struct {
	Title string   `json:"title"`
	Lines []string `json:"lines"`
}

// Omission is what a view of an event leaves out.
type Omission struct {
	Titles string // as Event.Incomplete; "" for nothing
	Lines  int
}

// Diffs returns the details that fit both limits together. Each is whole or absent, because the
// start of a change says nothing about its end.
func Diffs(details []Detail, maxLines, maxBytes int) (shown []Diff, omitted Omission) {
	var absent []Detail
	for _, d := range details {
		lines := diff.Render(diff.Texts(d.Old, d.New))
		size := len(d.Title) + len(strings.Join(lines, ""))
		if len(lines) > maxLines || size > maxBytes {
			absent, omitted.Lines = append(absent, d), omitted.Lines+len(lines)
			continue
		}
		shown = append(shown, Diff{d.Title, lines})
		maxLines, maxBytes = maxLines-len(lines), maxBytes-size
	}
	omitted.Titles = summariseTitles(absent)
	return shown, omitted
}
