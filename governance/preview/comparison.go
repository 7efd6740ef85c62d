package preview

import (
	"bytes"
	"fmt"
	"maps"
	"strings"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// stateComparison compares two states of governance, and warns where fewer people could read or
// decide more in the second. It looks at rows, not at actions, so it works with any constitution.
type stateComparison struct {
	tx *kv.Tx // has the second state
	// changes has the keys of the rows that differ, by table.
	changes map[string]map[string]bool
	// rowBefore reads a row of the first state.
	rowBefore func(table, key string) ([]byte, bool)
	warnings  []Warning
}

// compareWithWrites compares the state on which tx began with what it wrote.
func compareWithWrites(tx *kv.Tx) *stateComparison {
	c := &stateComparison{tx: tx, changes: map[string]map[string]bool{}}
	c.rowBefore = func(table, key string) ([]byte, bool) {
		return tx.Map(table).Before([]byte(key))
	}
	for _, m := range tx.WriteSet() {
		for _, w := range m.Writes {
			c.markIfChanged(m.Name, string(w.Key))
		}
		for _, key := range m.Removes {
			c.markIfChanged(m.Name, string(key))
		}
	}
	return c
}

// compareWithEmpty compares an empty state with that of tx.
func compareWithEmpty(tx *kv.Tx) *stateComparison {
	c := &stateComparison{tx: tx, changes: map[string]map[string]bool{}}
	c.rowBefore = func(string, string) ([]byte, bool) { return nil, false }
	for _, t := range tables.All {
		if strings.HasPrefix(t.Name, govPrefix) && !bookkeepingTables[t.Name] {
			for _, key := range (tables.Bytes{Name: t.Name}).Keys(tx) {
				c.markChanged(t.Name, key)
			}
		}
	}
	return c
}

func (c *stateComparison) markIfChanged(table, key string) {
	old, existed := c.rowBefore(table, key)
	if now, exists := c.rowAfter(table, key); exists != existed || !bytes.Equal(old, now) {
		c.markChanged(table, key)
	}
}

func (c *stateComparison) markChanged(table, key string) {
	if c.changes[table] == nil {
		c.changes[table] = map[string]bool{}
	}
	c.changes[table][key] = true
}

func (c *stateComparison) rowAfter(table, key string) ([]byte, bool) {
	return c.tx.Map(table).Get([]byte(key))
}

func (c *stateComparison) isChanged(table, key string) bool { return c.changes[table][key] }

// writtenKeys returns the keys of the rows that are new or changed, in byte order.
func (c *stateComparison) writtenKeys(table string) (list []string) {
	for _, key := range sortedKeys(c.changes[table]) {
		if _, exists := c.rowAfter(table, key); exists {
			list = append(list, key)
		}
	}
	return list
}

// allKeys returns the keys that a table has in either state, in byte order.
func (c *stateComparison) allKeys(table string) []string {
	all := map[string]bool{}
	maps.Copy(all, c.changes[table])
	for _, key := range (tables.Bytes{Name: table}).Keys(c.tx) {
		all[key] = true
	}
	return sortedKeys(all)
}

// singleKey is the key of a table with one row.
var singleKey = string(tables.Z8)

// decodeBoth returns a row in both states. One that is absent or cannot be read is the zero value.
func decodeBoth[V any](c *stateComparison, table, key string) (old, now V) {
	return decodeOrZero[V](c.rowBefore(table, key)), decodeOrZero[V](c.rowAfter(table, key))
}

func decodeOrZero[V any](row []byte, exists bool) (zero V) {
	var v V
	if !exists || jsondoc.Unmarshal(row, &v) != nil {
		return zero
	}
	return v
}

// maxPerWarningCode bounds the warnings of one code, and the items that one warning lists.
const maxPerWarningCode = 16

func (c *stateComparison) warn(code, format string, args ...any) {
	alike := 0
	for _, w := range c.warnings {
		if w.Code == code {
			alike++
		}
	}
	switch {
	case alike < maxPerWarningCode:
		c.warnings = append(c.warnings, Warning{Code: code, Text: fmt.Sprintf(format, args...)})
	case alike == maxPerWarningCode:
		c.warnings = append(c.warnings, Warning{Code: code, Text: "There are more warnings of this kind, which are not shown."})
	}
}

// formatList joins the first items of a list, and counts the others.
func formatList(items []string) string {
	if len(items) > maxPerWarningCode {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:maxPerWarningCode], ", "),
			len(items)-maxPerWarningCode)
	}
	return strings.Join(items, ", ")
}

// lookupName returns the name in the certificate of a member or user, in whichever state has it.
func (c *stateComparison) lookupName(table, id string) string {
	pem, exists := c.rowAfter(table, id)
	if !exists {
		pem, _ = c.rowBefore(table, id)
	}
	return commonName(pem)
}

func commonName(pem []byte) string {
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return ""
	}
	return cert.Subject.CommonName
}

func (c *stateComparison) formatMember(id string) string {
	return action.NameWithID(c.lookupName(tables.MembersCerts, id), id)
}

// runChecks runs all checks.
func (c *stateComparison) runChecks() []Warning {
	c.checkShares()
	c.checkSealing()
	c.checkPlatforms()
	c.checkLeaversCallers()
	c.checkEndpoints()
	c.checkPadding()
	c.checkClosed()
	c.checkJobs()
	c.checkErasure()
	c.checkPostQuantum()
	c.checkBuiltinApp()
	c.checkModels()
	c.checkExceptions()
	c.warnOfLookalikeNames()
	c.checkConstitution()
	return c.warnings
}

func (c *stateComparison) checkConstitution() {
	if !c.isChanged(tables.Constitution, singleKey) {
		return
	}
	if old, now := decodeBoth[string](c, tables.Constitution, singleKey); old != "" && old != now {
		c.warn(ConstitutionChanged,
			"The rules for all later votes would change, and can give anybody any power: read every changed line. The new constitution has %s.", constitution.Identify(now))
	}
}
