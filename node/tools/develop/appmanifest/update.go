// update.go decides whether a new version of an app can read what the one before has stored.

package appmanifest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"concordat/ledger/base/escape"
)

// FillPath is the library's route that fills indexes.
const FillPath = "/app/concordat/indexes"

// Verdict is the result of a comparison, in sentences that are safe to print.
type Verdict struct {
	// Refusals say what would be misread, each with its remedy.
	Refusals []string
	Warnings []string
}

// Err returns nil unless something would be misread.
func (v *Verdict) Err() error {
	if len(v.Refusals) == 0 {
		return nil
	}
	return errors.New("it would misread stored data: " + strings.Join(v.Refusals, "; "))
}

func (v *Verdict) refuse(format string, args ...any) { addLine(&v.Refusals, format, args...) }

func (v *Verdict) warn(format string, args ...any) { addLine(&v.Warnings, format, args...) }

// Bounds of what is printed about a manifest, which a rival may have written.
const maxLines, maxLineBytes = 500, 1000

func addLine(lines *[]string, format string, args ...any) {
	line := escape.Line(escape.Truncate(fmt.Sprintf(format, args...), maxLineBytes))
	if len(*lines) < maxLines {
		*lines = append(*lines, line)
	} else if len(*lines) == maxLines {
		*lines = append(*lines, "and more, which is not listed")
	}
}

const notCompared = "the tables were not compared with those of the present app: "

// CheckUpdate returns an error if the next app would misread what the present one has stored. A
// present app that does not load cannot stand in the way of its repair.
func CheckUpdate(ctx context.Context, present, next App) (warnings []string, err error) {
	now, err := next.Load(ctx)
	if err != nil {
		return nil, err
	}
	old, err := present.Load(ctx)
	if err != nil {
		return []string{notCompared + err.Error()}, nil
	}
	v := Compare(old.Schema, now.Schema)
	for _, name := range slices.Sorted(maps.Keys(now.Schema.Tables)) {
		if _, had := old.Schema.Tables[name]; !had && usesRawTable(present, name) {
			v.refuse("the present app has a table %s without the library: give the new one another name", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Schema.Tables)) {
		if _, stays := now.Schema.Tables[name]; !stays && usesRawTable(next, name) {
			v.refuse("the library has stored the rows of %s in its own format: declare that table again, or open one with another name", name)
		}
	}
	return v.Warnings, v.Err()
}

// usesRawTable finds the usual ways to open a table. The library refuses any others when it runs.
func usesRawTable(a App, name string) bool {
	quoted := regexp.QuoteMeta(name)
	use, err := regexp.Compile(`(\bkv(\[|\.range\()|\btypedKv\(|\berasure\.table\()\s*["'` + "`]" +
		quoted + `["'` + "`]" + `|\bccf\.kv\.` + quoted + `\b`)
	for _, source := range a.Modules {
		if err == nil && strings.Contains(source, name) && use.MatchString(source) {
			return true
		}
	}
	return false
}

// Compare judges a change of the schema.
func Compare(old, now Schema) *Verdict {
	v := new(Verdict)
	for _, name := range slices.Sorted(maps.Keys(old.Tables)) {
		if next, stays := now.Tables[name]; stays {
			v.compareTable(name, old.Tables[name], next)
		} else {
			v.warn("the app no longer declares the table %s, whose rows stay in the service", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Jobs)) {
		if next, stays := now.Jobs[name]; !stays {
			v.warn("the app no longer declares the job %s, so any that wait will fail", name)
		} else if !next.covers(old.Jobs[name]) {
			v.refuse("waiting jobs %s would not fit their new input: keep that job as it is, and add one with another name", name)
		}
	}
	return v
}

func (v *Verdict) compareTable(name string, old, now Table) {
	kept := now.Upgrades[:min(len(old.Upgrades), len(now.Upgrades))]
	switch {
	case !slices.Equal(old.Key, now.Key):
		v.refuse("the key of %s changes, so its rows would not be found: keep that table, and add one with another name", name)
	case !slices.EqualFunc(old.Upgrades, kept, slices.Equal):
		v.refuse("%s lacks upgrades with which rows were written: keep them, and add the new one at the end", name)
	case old.Subject != "" && now.Subject != "" && old.Subject != now.Subject:
		v.refuse("the rows of %s are sealed for their %s: keep that subject", name, old.Subject)
	default:
		converted := slices.Concat(now.Upgrades[len(kept):]...)
		for _, column := range namesInEither(old.Columns.Properties, now.Columns.Properties) {
			fault := findColumnFault(old, now, column, slices.Contains(converted, column))
			if fault != "" {
				v.refuse("%s.%s %s", name, column, fault)
			}
		}
		v.noteIndexes(name, old, now, converted)
	}
}

// findColumnFault returns the rest of a sentence about a column, "" if stored rows will fit it.
func findColumnFault(old, now Table, column string, isConverted bool) string {
	was, had := old.Columns.Properties[column]
	is, has := now.Columns.Properties[column]
	isInKey := slices.ContainsFunc(now.Key, func(k KeyColumn) bool { return k.Column == column })
	convert := fmt.Sprintf("add { %s: (old) => … } to the table's upgrades", column)
	switch {
	case is.IsErasable && !was.IsErasable && (had || isConverted):
		return "would be erasable, but no erasure reaches the values that were stored unsealed: add a new column, and let it begin empty"
	case was.IsErasable && has && !is.IsErasable:
		return "would no longer be erasable: drop it by an upgrade, and add a column with another name"
	case isConverted:
		return ""
	case !has:
		return fmt.Sprintf("is gone, but stored rows have it: add { %s: null } to the table's upgrades", column)
	case now.Columns.coversMember(old.Columns, column):
		return ""
	case isInKey:
		return "is in the key, and no longer takes each stored value: keep its type"
	case !had:
		return "is new, and stored rows lack it: make it optional, or " + convert
	}
	return "no longer takes each stored value: " + convert
}

func (v *Verdict) noteIndexes(table string, old, now Table, converted []string) {
	isConverted := func(k KeyColumn) bool { return slices.Contains(converted, k.Column) }
	for _, name := range slices.Sorted(maps.Keys(now.Indexes)) {
		was, is := old.Indexes[name], now.Indexes[name]
		if !slices.Equal(was.Columns, is.Columns) || slices.ContainsFunc(is.Columns, isConverted) {
			v.warn("the index %s.%s must be filled, and for a large table it answers 503 until then: that begins within an hour, or at once when a member runs `concordat call %s -X POST --as member`", table, name, FillPath)
		}
		if is.IsUnique && !was.IsUnique {
			v.warn("the index %s.%s is unique only for new values: `get` fails for one that stored rows share", table, name)
		}
	}
}
