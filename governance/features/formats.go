package features

import (
	"slices"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// A format is a feature that members do not choose. A primary writes it while each program that may
// take over can read it, and writes the earlier format otherwise.

// IsReadByAll reports whether each seat has declared a format. During an upgrade the old code must
// have it too, since nodes may go back to that without a vote.
func IsReadByAll(tx *kv.Tx, format string) bool {
	if u, trial := tables.ReadUpgrade(tx); u != nil &&
		(trial == nil || !slices.Contains(trial.Features, format)) {
		return false
	}
	for _, seat := range Seats(tx) {
		if !slices.Contains(OfNode(seat).Features, format) {
			return false
		}
	}
	return true
}

// formatTables are those whose rows can change the result of IsReadByAll.
var formatTables = [...]string{
	tables.NodesInfo, tables.VacantSeatsTable, tables.ServiceInfoTable, tables.CodeUpgradeTable,
	tables.UpgradeTrialTable,
}

// formatVersion names a state of formatTables. Another view may have other writes at a seqno.
type formatVersion struct {
	view     ledger.View
	modified [len(formatTables)]ledger.Seqno
}

// WatchFormat returns IsReadByAll for the newest state of a store. The function is cheap while
// those tables stay the same, and any goroutine may call it.
func WatchFormat(begin func() *kv.Tx, format string) func() bool {
	type verdict struct {
		version     formatVersion
		isReadByAll bool
	}
	var last atomic.Pointer[verdict]
	return func() bool {
		tx := begin()
		defer tx.Release()
		version, isKnown := formatVersion{view: tx.SnapshotID().View}, true
		for i, table := range formatTables {
			seqno, ok := tx.Map(table).Modified()
			version.modified[i], isKnown = seqno, isKnown && ok
		}
		if v := last.Load(); isKnown && v != nil && v.version == version {
			return v.isReadByAll
		}
		isReadByAll := IsReadByAll(tx, format)
		if tx.Err() != nil {
			return false
		}
		if isKnown {
			last.Store(&verdict{version, isReadByAll})
		}
		return isReadByAll
	}
}
