package history

import (
	"bytes"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// flushIntervalEntries is the number of entries that may wait outside the base.
const flushIntervalEntries = 512

// frameworkState holds the framework's public tables after the last entry read.
type frameworkState struct {
	store *kv.Store
	head  ledger.TxID
}

func newFrameworkState() *frameworkState {
	return &frameworkState{store: kv.New(kv.NewMemBase(), kv.Options{CacheBytes: kv.MinCacheBytes})}
}

// applyWrites adds an entry, which must follow the last one. Nothing of ws is kept.
func (s *frameworkState) applyWrites(id ledger.TxID, ws ledger.WriteSet) error {
	var kept ledger.WriteSet
	for i := range ws {
		if isFrameworkTable(ws[i].Name) {
			kept = append(kept, cloneWrites(&ws[i]))
		}
	}
	s.store.Apply(id, kept)
	s.head = id
	if id.Seqno%flushIntervalEntries != 0 {
		return nil
	}
	s.store.Commit(id.Seqno)
	return s.store.Flush()
}

func isFrameworkTable(table string) bool {
	return strings.HasPrefix(table, tables.FrameworkPublicPrefix)
}

func cloneWrites(m *ledger.MapWrites) ledger.MapWrites {
	c := ledger.MapWrites{Name: m.Name}
	for _, w := range m.Writes {
		c.Writes = append(c.Writes, ledger.Write{
			Key: bytes.Clone(w.Key), Value: bytes.Clone(w.Value),
		})
	}
	for _, k := range m.Removes {
		c.Removes = append(c.Removes, bytes.Clone(k))
	}
	return c
}
