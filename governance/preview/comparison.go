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

// comparison compares two states of governance, and warns where fewer people could read or decide
// more in the second. It looks at rows, not at actions, so it works with any constitution.
type comparison struct {
	tx *kv.Tx // has the second state
	// changes has the keys of the rows that differ, by table.
	changes map[string]map[string]bool
	// before reads a row of the first state.
	before func(table, key string) ([]byte, bool)
	found  []Warning
}

// proposed compares the state on which tx began with what it wrote.
func proposed(tx *kv.Tx) *comparison {
	c := &comparison{tx: tx, changes: map[string]map[string]bool{}}
	c.before = func(table, key string) ([]byte, bool) { return tx.Map(table).Before([]byte(key)) }
	for _, m := range tx.WriteSet() {
		for _, w := range m.Writes {
			c.compare(m.Name, string(w.Key))
		}
		for _, key := range m.Removes {
			c.compare(m.Name, string(key))
		}
	}
	return c
}

// standing compares an empty state with that of tx.
func standing(tx *kv.Tx) *comparison {
	c := &comparison{tx: tx, changes: map[string]map[string]bool{}}
	c.before = func(string, string) ([]byte, bool) { return nil, false }
	for _, t := range tables.All {
		if strings.HasPrefix(t.Name, govPrefix) && !bookkeeping[t.Name] {
			for _, key := range (tables.Bytes{Name: t.Name}).Keys(tx) {
				c.note(t.Name, key)
			}
		}
	}
	return c
}

func (c *comparison) compare(table, key string) {
	old, existed := c.before(table, key)
	if now, exists := c.after(table, key); exists != existed || !bytes.Equal(old, now) {
		c.note(table, key)
	}
}

func (c *comparison) note(table, key string) {
	if c.changes[table] == nil {
		c.changes[table] = map[string]bool{}
	}
	c.changes[table][key] = true
}

func (c *comparison) after(table, key string) ([]byte, bool) {
	return c.tx.Map(table).Get([]byte(key))
}

func (c *comparison) changed(table, key string) bool { return c.changes[table][key] }

// written returns the keys of the rows that are new or changed, in byte order.
func (c *comparison) written(table string) (list []string) {
	for _, key := range sortedKeys(c.changes[table]) {
		if _, exists := c.after(table, key); exists {
			list = append(list, key)
		}
	}
	return list
}

// keys returns the keys that a table has in either state, in byte order.
func (c *comparison) keys(table string) []string {
	all := map[string]bool{}
	maps.Copy(all, c.changes[table])
	for _, key := range (tables.Bytes{Name: table}).Keys(c.tx) {
		all[key] = true
	}
	return sortedKeys(all)
}

// single is the key of a table with one row.
var single = string(tables.Z8)

// rowsOf returns a row in both states. One that is absent or cannot be read is the zero value.
func rowsOf[V any](c *comparison, table, key string) (old, now V) {
	return decoded[V](c.before(table, key)), decoded[V](c.after(table, key))
}

func decoded[V any](row []byte, exists bool) (zero V) {
	var v V
	if !exists || jsondoc.Unmarshal(row, &v) != nil {
		return zero
	}
	return v
}

// maxAlike bounds the warnings of one code, and the items that one warning lists.
const maxAlike = 16

func (c *comparison) warn(code, format string, args ...any) {
	alike := 0
	for _, w := range c.found {
		if w.Code == code {
			alike++
		}
	}
	switch {
	case alike < maxAlike:
		c.found = append(c.found, Warning{Code: code, Text: fmt.Sprintf(format, args...)})
	case alike == maxAlike:
		c.found = append(c.found, Warning{Code: code, Text: "There are more of this kind."})
	}
}

// listed joins the first items of a list, and counts the others.
func listed(items []string) string {
	if len(items) > maxAlike {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:maxAlike], ", "),
			len(items)-maxAlike)
	}
	return strings.Join(items, ", ")
}

// nameOf returns the name in the certificate of a member or user, in whichever state has it.
func (c *comparison) nameOf(table, id string) string {
	pem, exists := c.after(table, id)
	if !exists {
		pem, _ = c.before(table, id)
	}
	return nameIn(pem)
}

func nameIn(pem []byte) string {
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return ""
	}
	return cert.Subject.CommonName
}

func (c *comparison) member(id string) string {
	return action.Named(c.nameOf(tables.MembersCerts, id), id)
}

// warnings runs all checks.
func (c *comparison) warnings() []Warning {
	c.checkShares()
	c.checkSealing()
	c.checkPlatforms()
	c.checkEndpoints()
	c.checkModels()
	c.checkExceptions()
	c.checkNames()
	c.checkConstitution()
	return c.found
}

func (c *comparison) checkConstitution() {
	if !c.changed(tables.Constitution, single) {
		return
	}
	if old, now := rowsOf[string](c, tables.Constitution, single); old != "" && old != now {
		c.warn(ConstitutionChanged,
			"The rules for all later votes would change, and can give anybody any power: read every changed line. The new constitution has %s.", constitution.Identify(now))
	}
}
