package dev

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
)

// Row is a row of a table.
type Row struct {
	Key   string       `json:"key"`
	Value string       `json:"value"`
	At    ledger.Seqno `json:"written_at"`
}

// Table is a table at the end of a ledger.
type Table struct {
	Rows  []Row    `json:"rows"`  // in order of key
	Names []string `json:"names"` // of all tables, those of the application first
}

// ReadTable returns the rows of a table at the end of a ledger, none for one that does not exist.
// It can read private tables too.
func ReadTable(ctx context.Context, dirs []string, recoveryKeys [][]byte,
	name string) (*Table, error) {
	var p *ledgerPrefix
	err := withLedger(dirs, func(d *chunk.Dir) (err error) {
		if first := d.First(); first != 1 {
			return fmt.Errorf("the ledger begins with entry %d: the tables can only be rebuilt from the first one on", first)
		}
		p, err = replayLedger(ctx, d, ledger.TxID{}, recoveryKeys)
		return err
	})
	if err != nil {
		return nil, err
	}
	defer p.state.Close()
	tx := p.state.Begin()
	defer tx.Release()
	t := &Table{Rows: []Row{}, Names: tableNames(tx)}
	if !slices.Contains(t.Names, name) {
		return t, nil
	}
	tx.Map(name).ForEachVersion(func(r kv.Row) bool {
		t.Rows = append(t.Rows, Row{textOrHex(r.Key), textOrHex(r.Value), r.Version})
		return true
	})
	return t, tx.Err()
}

// Rows returns the rows of a table like ReadTable. For one that does not exist, the error names
// those of the application.
func Rows(ctx context.Context, dirs []string, recoveryKeys [][]byte, name string) ([]Row, error) {
	t, err := ReadTable(ctx, dirs, recoveryKeys, name)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(t.Names, name) {
		return nil, fmt.Errorf("nothing was ever written to a table %q: there are %s", name,
			strings.Join(appTableNames(t.Names), ", "))
	}
	return t.Rows, nil
}

// hasServiceKeys reports whether a table has keys that no tool shows.
func hasServiceKeys(table string) bool {
	return table == tables.AuthorityKeyTable || table == tables.KeyringSecretsTable
}

// tableNames returns the names of all tables, those of the application first.
func tableNames(tx *kv.Tx) (list []string) {
	for _, m := range tx.Maps() {
		if !hasServiceKeys(m.Name) {
			list = append(list, m.Name)
		}
	}
	slices.SortFunc(list, func(a, b string) int {
		if service := isFrameworkTable(a); service != isFrameworkTable(b) {
			if service {
				return 1
			}
			return -1
		}
		return strings.Compare(a, b)
	})
	return list
}

// appTableNames returns the names of the application's tables.
func appTableNames(names []string) []string {
	n := slices.IndexFunc(names, isFrameworkTable)
	if n == 0 {
		return []string{"only those of the service (public:ccf.…)"}
	}
	if n < 0 {
		n = len(names)
	}
	return names[:n]
}
