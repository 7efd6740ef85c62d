package review

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/node/client"
)

// codeTable is a table of code: the texts of its rows by key, in force and as proposed.
type codeTable struct {
	name     string
	old, new map[string]string
}

// fetchTables returns the tables that the code would replace, the constitution first. It asks the
// node for what is in force. If the node does not tell, all of the new code is shown as added.
func (c *Code) fetchTables(ctx context.Context,
	service *client.Client) (list []codeTable, err error) {
	if c.Constitution != nil {
		t := codeTable{name: tables.Constitution, new: map[string]string{"": *c.Constitution}}
		switch old, err := service.Constitution(ctx); {
		case err == nil:
			t.old = map[string]string{"": old}
		case !client.NotThere(err):
			return nil, err
		}
		list = append(list, t)
	}
	if c.App == nil {
		return list, nil
	}
	endpoints := codeTable{tables.EndpointsTable, map[string]string{}, c.App.Endpoints}
	stored, err := service.Endpoints(ctx)
	if err != nil && !client.NotThere(err) {
		return nil, err
	}
	for key, row := range stored {
		endpoints.old[key] = normalizeJSON(row)
	}
	modules := codeTable{name: tables.ModulesTable, new: map[string]string{}}
	if modules.old, err = service.Modules(ctx); err != nil && !client.NotThere(err) {
		return nil, err
	}
	for name, source := range c.App.Modules {
		modules.new["/"+name] = source
	}
	return append(list, endpoints, modules), nil
}

// diffRows returns the rows that differ, by key.
func (t codeTable) diffRows() (rows []client.PreviewRow) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(t.old)), maps.Keys(t.new))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		old, had := t.old[key]
		new, has := t.new[key]
		change := "changed"
		switch {
		case !had:
			change = "added"
		case !has:
			change = "removed"
		case old == new:
			continue
		}
		lines := diff.Texts(old, new)
		rows = append(rows, client.PreviewRow{Key: key, Change: change, Lines: lines})
	}
	return rows
}

// replaceIn puts the rows of the table into a preview, in place of the node's. It names those on
// which the node disagrees, and keeps the node's version of them too.
func (t codeTable) replaceIn(p *client.Preview) (differing []string) {
	i := t.indexIn(p)
	reported := map[string]client.PreviewRow{}
	for _, row := range p.Changes[i].Rows {
		reported[row.Key] = row
	}
	listsAll := p.Applies && (!p.Truncated || p.Omitted != nil && p.Omitted.Rows[t.name] == 0)
	rows, disputed := t.diffRows(), map[string]bool{}
	for j := range rows {
		row := &rows[j]
		theirs, listed := reported[row.Key]
		if listed && t.rowsAgree(row, &theirs, p.Omitted != nil) {
			row.Old, row.New = theirs.Old, theirs.New
			delete(reported, row.Key)
		} else if listsAll {
			disputed[row.Key] = true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(reported)) {
		same := client.PreviewRow{Key: key, Change: "changed"}
		if t.name == tables.EndpointsTable && t.rowsAgree(&same, new(reported[key]), true) {
			continue // only the order of its properties changes
		}
		rows, disputed[key] = append(rows, reported[key]), true
	}
	if p.Changes[i].Rows = rows; len(rows) == 0 {
		p.Changes = slices.Delete(p.Changes, i, i+1)
	}
	if p.Omitted != nil {
		delete(p.Omitted.Rows, t.name)
	}
	for _, key := range slices.Sorted(maps.Keys(disputed)) {
		differing = append(differing,
			strings.TrimSpace(t.name+" "+escape.Exact(diff.TruncateName(key))))
	}
	return differing
}

// tableChanges is an element of client.Preview.Changes.
type tableChanges = struct {
	Table string              `json:"table"`
	Rows  []client.PreviewRow `json:"rows"`
}

// indexIn returns the index of the table among the changes, to which it is added if need be.
func (t codeTable) indexIn(p *client.Preview) int {
	i := 0
	for i < len(p.Changes) && p.Changes[i].Table < t.name {
		i++
	}
	if i == len(p.Changes) || p.Changes[i].Table != t.name {
		p.Changes = slices.Insert(p.Changes, i, tableChanges{Table: t.name})
	}
	return i
}

// rowsAgree reports whether a node's row has the same values as ours. wholeJSON is false for nodes
// that replace long strings in JSON.
func (t codeTable) rowsAgree(ours, theirs *client.PreviewRow, wholeJSON bool) bool {
	same := func(texts map[string]string, rendered json.RawMessage) bool {
		text, exists := texts[ours.Key]
		var value struct {
			SHA256 string
			JSON   json.RawMessage
		}
		if json.Unmarshal(rendered, &value) != nil || !exists {
			return !exists && rendered == nil
		}
		stored := []byte(text)
		switch t.name {
		case tables.EndpointsTable: // its bytes depend on how JavaScript writes JSON
			return !wholeJSON || value.JSON == nil || normalizeJSON(value.JSON) == text
		case tables.Constitution:
			stored = jsondoc.AppendString(nil, text)
		}
		digest := sha256.Sum256(stored)
		return value.SHA256 == hex.EncodeToString(digest[:])
	}
	return ours.Change == theirs.Change && same(t.old, theirs.Old) && same(t.new, theirs.New)
}
