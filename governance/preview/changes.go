package preview

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"concordat/governance/diff"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/jsondoc"
)

// TableChanges are the rows of a table that would change.
type TableChanges struct {
	Table string `json:"table"`
	Rows  []Row  `json:"rows"`
}

// Row is one row that would change.
type Row struct {
	// Key is text, or hexadecimal digits after 0x. It is "" in a table with one row.
	Key    string `json:"key"`
	Change Kind   `json:"change"`
	Old    *Value `json:"old,omitempty"`
	New    *Value `json:"new,omitempty"`
	// Lines are the difference. They begin with +, - or a space, or with @@ where lines were left
	// out.
	Lines []string `json:"lines"`
}

// Kind is the kind of a row's change.
type Kind string

// Kinds of changes.
const (
	Added   Kind = "added"
	Removed Kind = "removed"
	Changed Kind = "changed"
)

// write is one row of the write set.
type write struct {
	key, value []byte
	remove     bool
}

// Minimum that is listed for each table of governance, so that a large application cannot hide a
// new member.
const (
	minRows  = 16
	minLines = 16 // for each of these rows
)

// report lists the writes of the run.
func (r *rehearsal) report() error {
	rows, lines := 0, 0
	for _, m := range r.Tx.WriteSet() {
		if hidden(m.Name) {
			continue
		}
		if m.Name == tables.ProposalsInfoTable {
			r.reportProposals(m)
			continue
		}
		t := TableChanges{Table: m.Name, Rows: []Row{}}
		for _, w := range writesOf(m) {
			if err := r.ctx.Err(); err != nil {
				return err
			}
			row, ok := r.row(m.Name, w)
			if !ok {
				continue
			}
			least := strings.HasPrefix(m.Name, "public:ccf.gov.") && len(t.Rows) < minRows
			if rows++; rows > MaxRows && !least {
				r.result.Truncated = true
				break
			}
			left := max(MaxLines-lines, 0)
			if least {
				left = max(left, minLines)
			}
			if len(row.Lines) > left {
				row.Lines, r.result.Truncated = row.Lines[:left], true
			}
			lines += len(row.Lines)
			t.Rows = append(t.Rows, row)
		}
		if len(t.Rows) > 0 {
			r.result.Changes = append(r.result.Changes, t)
		}
	}
	return nil
}

// hidden reports whether a table's rows tell members nothing. These are the texts of closed
// proposals, which are forgotten, and the service's own tables, whose changes are shown as effects.
// Rows of private tables must never be shown.
func hidden(table string) bool {
	return table == tables.ProposalsTable || strings.HasPrefix(table, "public:ccf.internal.") ||
		!strings.HasPrefix(table, "public:")
}

// reportProposals lists the open proposals that would be dropped. It leaves out closed ones, which
// are forgotten whenever a proposal closes.
func (r *rehearsal) reportProposals(m ledger.MapWrites) {
	for _, w := range m.Writes {
		var was, is tables.ProposalInfo
		old, ok := r.Tx.Map(m.Name).Before(w.Key)
		if string(w.Key) == r.p.ID || !ok || jsondoc.Unmarshal(old, &was) != nil ||
			jsondoc.Unmarshal(w.Value, &is) != nil {
			continue
		}
		if was.State == tables.Open && is.State != tables.Open {
			r.result.Drops = append(r.result.Drops, string(w.Key))
		}
	}
}

// writesOf returns a map's writes in byte order of key.
func writesOf(m ledger.MapWrites) []write {
	var list []write
	for _, w := range m.Writes {
		list = append(list, write{key: w.Key, value: w.Value})
	}
	for _, key := range m.Removes {
		list = append(list, write{key: key, remove: true})
	}
	slices.SortFunc(list, func(a, b write) int { return bytes.Compare(a.key, b.key) })
	return list
}

// row compares a written row with the current one. It returns false when nothing changes.
func (r *rehearsal) row(table string, w write) (Row, bool) {
	old, had := r.Tx.Map(table).Before(w.key)
	row := Row{Key: keyText(w.key), Change: Changed}
	switch {
	case w.remove && !had, !w.remove && had && bytes.Equal(old, w.value):
		return row, false
	case w.remove:
		row.Change = Removed
	case !had:
		row.Change = Added
	}
	var before, after []string
	if had {
		row.Old, before = r.render(old)
	}
	if !w.remove {
		row.New, after = r.render(w.value)
	}
	if row.Lines = diff.Lines(before, after); len(row.Lines) > MaxRowLines {
		row.Lines, r.result.Truncated = append(row.Lines[:MaxRowLines], "@@ and more @@"), true
	}
	return row, true
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
