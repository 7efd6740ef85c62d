package keyrings

import (
	"slices"
	"sort"

	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

// retention tells from the names of files whose erased keys they may still have.
type retention struct {
	tx     *kv.Tx
	record keyring.Record
	// completed and newest are generations.
	completed, newest uint64
}

func readRetention(tx *kv.Tx, record keyring.Record, newest uint64) retention {
	return retention{tx, record, erasure.CompletedGeneration(tx), newest}
}

// oldestOf returns up to which generation of this ledger all of some files are punctured. A file of
// an earlier era may count punctures that a recovery has lost, whose numbers were then used again.
// Nothing is known of a file from an era that this ledger does not have.
func (r retention) oldestOf(files ...keyring.Name) uint64 {
	oldest := r.newest
	for _, name := range files {
		switch last, hasEnded := erasure.LastGenerationOf(r.tx, name.Era); {
		case !r.record.Owns(name) && !hasEnded: // 0.5.0 names replaced keyrings only by their eras
		case name.Era == r.record.Era:
			oldest = min(oldest, name.Generation)
		default:
			oldest = min(oldest, name.Generation, last)
		}
	}
	return oldest
}

func (r retention) oldestOfMember(m keyring.MemberStatus) uint64 {
	if m.Report == nil {
		return 0
	}
	return min(r.oldestOf(m.Report.Current), r.oldestOf(m.Report.Files...))
}

func (r retention) oldestOfNode(n keyring.NodeStatus) uint64 {
	if n.Current == nil || n.DiskError {
		return 0
	}
	return min(r.oldestOf(*n.Current), r.oldestOf(slices.Concat(n.Files, n.Damaged, n.Foreign)...))
}

// hasErasures reports whether a subject was erased after one generation, and up to another.
func (r retention) hasErasures(after, upTo uint64) bool {
	return erasure.ReadPuncture(r.tx, upTo).Erasures > erasure.ReadPuncture(r.tx, after).Erasures
}

// retainsSince returns the time in seconds of the first erasure after a generation that is not
// complete, or 0 if there is none.
func (r retention) retainsSince(oldest uint64) uint64 {
	oldest = max(oldest, r.completed)
	if !r.hasErasures(oldest, r.newest) {
		return 0
	}
	steps := sort.Search(int(r.newest-oldest),
		func(i int) bool { return r.hasErasures(oldest, oldest+uint64(i)) })
	return erasure.ReadPuncture(r.tx, oldest+uint64(steps)).Millis / 1000
}
