package preview

import (
	"encoding/json"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestRowsHideNothing(t *testing.T) {
	cert := string(pki.Authority(t, "carol\n\nNothing else changes.").PEM)
	inJSON := func(s string) string { return string(fixture.Must(json.Marshal([]string{s}))(t)) }
	for name, c := range map[string]struct{ table, old, new, want string }{
		"after a long string":  {"t", "{}", inJSON(strings.Repeat("x", 900) + "admin"), `xadmin"`},
		"after a certificate":  {"t", "{}", inJSON(cert + "admin"), `admin"`},
		"a line break in a CN": {"t", "", cert, `CN=carol\n\nNothing else changes.`},
		"after a NUL":          {tables.ModulesTable, "", "\x00\x00evil", "+\x00\x00evil"},
		"the last line break":  {tables.ModulesTable, "a\n", "a", "no line break"},
		"blanks in JSON":       {"t", `{"a":1}`, `{"a": 1}`, `+{"a": 1}`},
		"a member twice":       {"t", `{"a":1}`, `{"a":2,"a":1}`, `+{"a":2,"a":1}`},
		"late in binary data":  {"t", "", strings.Repeat("\xff", 99) + "\xab", "ffab"},
	} {
		row := new(dryRun).diffRow(c.table, rowWrite{value: []byte(c.new)}, []byte(c.old),
			c.old != "")
		if text := strings.Join(row.Lines, "\n"); !strings.Contains(text, c.want) || row.Omitted > 0 {
			t.Errorf("%s: %d omitted, %q", name, row.Omitted, text)
		}
	}
}

func TestOmittedRowsAreCounted(t *testing.T) {
	r := new(dryRun)
	row := r.diffRow(tables.ModulesTable, rowWrite{value: []byte(strings.Repeat("a\n", 100))}, nil,
		false)
	row.truncateToFit(rowBytes + len(row.Key) + 30*(lineBytes+len("+a")))
	huge := r.diffRow("t", rowWrite{value: make([]byte, maxValue+1)}, nil, false)
	result := Result{
		Warnings: []Warning{{Code: "Other"}}, Changes: []TableChanges{{Rows: []Row{row, huge}}},
		Omitted: Omitted{Rows: map[string]int{"t": 2}},
	}
	result.warnOfOmissions()
	fixture.Equal(t, len(row.Lines), 30)
	fixture.Equal(t, result.Truncated, true)
	fixture.Equal(t, result.Warnings[0],
		Warning{Code: "Incomplete", Text: "71 lines are not shown. 2 rows are not shown."})
}
