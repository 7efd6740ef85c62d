package explorer

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/tools/audit/rowtext"
)

// Limits of the short form of a transaction.
const (
	maxChanges = 500
	maxText    = 16 << 10 // bytes of one key, value or difference
)

// renderLimits bounds the rows of an answer, and the bytes of each.
type renderLimits struct{ rows, bytes int }

// renderChanges makes the text of all changes, and says what the answer leaves out.
func (t *Transaction) renderChanges(limit int) {
	rows := t.More
	for i := range t.Changes {
		if whole := t.Changes[i].renderValues(limit); !whole {
			rows++
		}
	}
	if rows > 0 {
		t.Incomplete = fmt.Sprintf("%d of %d rows are truncated or not shown", rows,
			len(t.Changes)+t.More)
	}
}

// renderValues makes the text of a change, and reports whether it shows all of it.
func (c *Change) renderValues(limit int) (whole bool) {
	c.Key, whole = safeText(string(c.key), limit, escape.Exact)
	wholeKey := whole
	value := func(row *[]byte) *string {
		if row == nil {
			return nil
		}
		s, complete := safeText(formatRow(c.Table, *row), limit, formatListing)
		if complete && !isFrameworkTable(c.Table) && !needsHex(string(*row)) &&
			strings.HasSuffix(string(*row), "\n") {
			s += escape.Exact("\n") // a listing does not show the end of its last line
		}
		whole = whole && complete
		return &s
	}
	c.Before, c.Now = value(c.before), value(c.now)
	if c.before == nil || c.now == nil ||
		c.Table != tables.Constitution && c.Table != tables.ModulesTable {
		return whole
	}
	lines := diff.Render(diff.Texts(formatRow(c.Table, *c.before), formatRow(c.Table, *c.now)))
	if _, omitted := diff.Shorten(lines, len(lines), limit); omitted > 0 || len(lines) == 0 {
		return whole
	}
	c.Lines = lines
	return wholeKey
}

// formatRow gives code that is stored inside JSON its lines.
func formatRow(table string, row []byte) string {
	switch table {
	case tables.ProposalsTable:
		return diff.FormatProposal(row)
	case tables.Constitution, tables.BuiltinAppTable:
		return history.RowText(table, row)
	}
	return string(row)
}

// safeText returns what strangers wrote as text that is safe to show, and other bytes in hex. whole
// is false if it is longer than the limit.
func safeText(s string, limit int, visible func(string) string) (shown string, whole bool) {
	binary, cut := needsHex(s), ""
	if n := limit; len(s) > n {
		if !binary {
			n = len(escape.Prefix(s, limit))
		}
		s, cut = s[:n], fmt.Sprintf("… (%d bytes)", len(s))
	}
	if binary {
		return fmt.Sprintf("0x%x", s) + cut, cut == ""
	}
	return visible(s) + cut, cut == ""
}

func formatListing(s string) string { return strings.Join(diff.RenderText(s), "\n") }

// needsHex reports whether s is no text, or a text that could pass for hex.
func needsHex(s string) bool {
	return !utf8.ValidString(s) || strings.HasPrefix(s, "0x") && rowtext.Format([]byte(s)) != s
}

func isFrameworkTable(name string) bool {
	return strings.HasPrefix(name, tables.FrameworkPublicPrefix)
}
