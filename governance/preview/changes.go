package preview

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/jsondoc"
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
	// Lines are the difference, raw, in the form of package diff. No line is cut.
	Lines []string `json:"lines"`
	// Omitted is the number of lines after them for which there was no room.
	Omitted int `json:"omitted,omitempty"`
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

const (
	// minTableBytes is listed of each table of governance, so that a large application cannot hide
	// a new member.
	minTableBytes = 32 << 10
	// rowBytes is what a row takes besides its key, values and lines, and lineBytes what a line
	// takes besides its text.
	rowBytes, lineBytes = 256, 8
)

// report lists the writes of the run.
func (r *rehearsal) report() error {
	left := MaxBytes
	for _, m := range r.Tx.WriteSet() {
		switch {
		case hidden(m.Name):
		case m.Name == tables.ProposalsInfoTable:
			r.reportProposals(m)
		default:
			room := min(left, MaxTableBytes)
			if strings.HasPrefix(m.Name, "public:ccf.gov.") {
				room = max(room, minTableBytes)
			}
			left -= r.reportTable(m, room)
		}
		if err := r.ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// reportTable lists the rows of a table that fit into room bytes, counts the others, and returns
// the bytes that it used.
func (r *rehearsal) reportTable(m ledger.MapWrites, room int) (used int) {
	t, omitted := TableChanges{Table: m.Name}, 0
	for _, w := range writesOf(m) {
		old, had := r.Tx.Map(m.Name).Before(w.key)
		switch {
		case w.remove && !had, !w.remove && had && bytes.Equal(old, w.value):
		case used+rowBytes+2*len(w.key) > room || r.ctx.Err() != nil:
			omitted++
		default:
			row := r.row(m.Name, w, old, had)
			used += row.fit(room - used)
			t.Rows = append(t.Rows, row)
		}
	}
	if len(t.Rows) > 0 {
		r.result.Changes = append(r.result.Changes, t)
	}
	if omitted > 0 {
		if r.result.Omitted.Rows == nil {
			r.result.Omitted.Rows = map[string]int{}
		}
		r.result.Omitted.Rows[m.Name] = omitted
	}
	return used
}

// fit omits the lines for which there is no room, and returns the size of the row.
func (row *Row) fit(room int) int {
	size := rowBytes + len(row.Key) + row.Old.size() + row.New.size()
	for i, line := range row.Lines {
		if size+lineBytes+len(line) > room {
			row.Omitted += len(row.Lines) - i
			row.Lines = append([]string{}, row.Lines[:i]...) // a cached preview holds no others
			break
		}
		size += lineBytes + len(line)
	}
	return size
}

// warnOfOmissions puts a warning first if anything is left out.
func (r *Result) warnOfOmissions() {
	r.Omitted.Warnings = r.Truncated // only guards have set it so far
	missing := diff.Omissions{Warnings: r.Truncated}
	for _, rows := range r.Omitted.Rows {
		missing.Rows += rows
	}
	for _, t := range r.Changes {
		for _, row := range t.Rows {
			missing.Lines += row.Omitted
		}
	}
	if text := missing.String(); text != "" {
		r.Truncated = true
		r.Warnings = slices.Insert(r.Warnings, 0, Warning{Code: diff.IncompleteCode, Text: text})
	}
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

// row compares a written row with the current one, which is old if the table had one.
func (r *rehearsal) row(table string, w write, old []byte, had bool) Row {
	row := Row{Key: keyText(w.key), Change: Changed}
	var before, after shown
	if had {
		before = r.render(table, old)
	} else {
		row.Change = Added
	}
	if w.remove {
		row.Change = Removed
	} else {
		after = r.render(table, w.value)
	}
	row.Old, row.New = before.value, after.value
	row.Lines, row.Omitted = diff.Texts(before.text, after.text), before.omitted+after.omitted
	if len(row.Lines)+row.Omitted == 0 {
		// They differ in what is not rendered, such as blanks or the order of members.
		row.Lines = diff.Texts(rawText(old), rawText(w.value))
	}
	return row
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
