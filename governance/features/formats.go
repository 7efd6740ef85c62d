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
	return IsInAllSeats(tx, format)
}

// IsInAllSeats reports whether each seat has declared a feature.
func IsInAllSeats(tx *kv.Tx, feature string) bool {
	for _, seat := range Seats(tx) {
		if !slices.Contains(OfNode(seat).Features, feature) {
			return false
		}
	}
	return true
}

// watchedTables are those whose rows can change a result of Watch.
var watchedTables = [...]string{
	tables.NodesInfo, tables.VacantSeatsTable, tables.ServiceInfoTable, tables.CodeUpgradeTable,
	tables.UpgradeTrialTable, tables.ClosedServiceTable,
}

// watchedVersion names a state of watchedTables. Another view may have other writes at a seqno.
type watchedVersion struct {
	view     ledger.View
	modified [len(watchedTables)]ledger.Seqno
}

// WatchFormat returns IsReadByAll for the newest state of a store, as Watch does.
func WatchFormat(begin func() *kv.Tx, format string) func() bool {
	return Watch(begin, func(tx *kv.Tx) bool { return IsReadByAll(tx, format) })
}

// Watch returns a function that applies a test of watchedTables to the newest state of a store. It
// reports false if they cannot be read. It is cheap while they stay the same, and any goroutine may
// call it.
func Watch(begin func() *kv.Tx, test func(*kv.Tx) bool) func() bool {
	type verdict struct {
		version watchedVersion
		holds   bool
	}
	var last atomic.Pointer[verdict]
	return func() bool {
		tx := begin()
		defer tx.Release()
		version, isKnown := watchedVersion{view: tx.SnapshotID().View}, true
		for i, table := range watchedTables {
			seqno, ok := tx.Map(table).Modified()
			version.modified[i], isKnown = seqno, isKnown && ok
		}
		if v := last.Load(); isKnown && v != nil && v.version == version {
			return v.holds
		}
		holds := test(tx)
		if tx.Err() != nil {
			return false
		}
		if isKnown {
			last.Store(&verdict{version, holds})
		}
		return holds
	}
}
