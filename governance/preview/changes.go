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
	// Omitted is the number of lines after them that exceed the size limit.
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

// rowWrite is one row of the write set.
type rowWrite struct {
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

// reportChanges lists the writes of the run.
func (r *dryRun) reportChanges() error {
	left := MaxBytes
	for _, m := range r.Tx.WriteSet() {
		switch {
		case isHiddenTable(m.Name):
		case m.Name == tables.ProposalsInfoTable:
			r.reportProposals(m)
		default:
			maxBytes := min(left, MaxTableBytes)
			if strings.HasPrefix(m.Name, "public:ccf.gov.") {
				maxBytes = max(maxBytes, minTableBytes)
			}
			left -= r.reportTable(m, maxBytes)
		}
		if err := r.ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// reportTable lists the rows of a table that fit into maxBytes, counts the others, and returns
// the bytes that it used.
func (r *dryRun) reportTable(m ledger.MapWrites, maxBytes int) (used int) {
	t, omitted := TableChanges{Table: m.Name}, 0
	for _, w := range sortedWrites(m) {
		old, had := r.Tx.Map(m.Name).Before(w.key)
		switch {
		case w.remove && !had, !w.remove && had && bytes.Equal(old, w.value):
		case used+rowBytes+2*len(w.key) > maxBytes || r.ctx.Err() != nil:
			omitted++
		default:
			row := r.diffRow(m.Name, w, old, had)
			used += row.truncateToFit(maxBytes - used)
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

// truncateToFit omits the lines beyond maxBytes, and returns the size of the row.
func (row *Row) truncateToFit(maxBytes int) int {
	size := rowBytes + len(row.Key) + row.Old.approxSize() + row.New.approxSize()
	for i, line := range row.Lines {
		if size+lineBytes+len(line) > maxBytes {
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
	r.Omitted.Warnings = r.Truncated // only checks have set it so far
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

// isHiddenTable reports whether a table's rows tell members nothing. These are the texts of closed
// proposals, which are pruned, and the service's own tables, whose changes are shown as effects.
// Rows of private tables must never be shown.
func isHiddenTable(table string) bool {
	return table == tables.ProposalsTable || strings.HasPrefix(table, "public:ccf.internal.") ||
		!strings.HasPrefix(table, "public:")
}

// reportProposals lists the open proposals that would be dropped. It leaves out closed ones, which
// are pruned whenever a proposal closes.
func (r *dryRun) reportProposals(m ledger.MapWrites) {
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

// sortedWrites returns a map's writes in byte order of key.
func sortedWrites(m ledger.MapWrites) []rowWrite {
	var list []rowWrite
	for _, w := range m.Writes {
		list = append(list, rowWrite{key: w.Key, value: w.Value})
	}
	for _, key := range m.Removes {
		list = append(list, rowWrite{key: key, remove: true})
	}
	slices.SortFunc(list, func(a, b rowWrite) int { return bytes.Compare(a.key, b.key) })
	return list
}

// diffRow compares a written row with the current one, which is old if the table had one.
func (r *dryRun) diffRow(table string, w rowWrite, old []byte, had bool) Row {
	row := Row{Key: keyText(w.key), Change: Changed}
	var before, after renderedValue
	if had {
		before = r.renderValue(table, old)
	} else {
		row.Change = Added
	}
	if w.remove {
		row.Change = Removed
	} else {
		after = r.renderValue(table, w.value)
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
