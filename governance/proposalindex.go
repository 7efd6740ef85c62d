package governance

import (
	"bytes"
	"maps"
	"sync"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// ProposalIndex lists the proposals without reading their rows each time. A row holds the
// proposal's ballots, which can be large, and members may leave many proposals open.
//
// The index shows which closed proposals can be pruned, and how much space each member's open
// ones take. That space needs a quota: an accepted proposal that drops all others has to read and
// write every one of them, and without a quota it could not be decided in time.
//
// It follows the table of proposals through hooks of the store. Its snapshot has three states:
//
//	none → partial      the first call of Each; from then on Applied records every write
//	partial → complete  Each reads the older rows, by a transaction that is recent enough
//	any → none          RolledBack
//
// Invariant: a snapshot has every row written after its since, and a complete one has all rows.
//
// It is safe for concurrent use: mu guards all fields and the snapshot. The zero value is ready.
type ProposalIndex struct {
	mu sync.Mutex
	// snapshot is nil until the first call of Each, and after a rollback.
	snapshot *indexSnapshot
	// lastWrite is the newest transaction that touched the table.
	lastWrite ledger.Seqno
}

// indexSnapshot holds rows by id. If complete, it has all of them. Otherwise it has those written
// after since, with nil for each removed one.
type indexSnapshot struct {
	rows     map[string]*IndexedProposal
	complete bool
	since    ledger.Seqno
}

// IndexedProposal describes one proposal.
type IndexedProposal struct {
	// Open is false if the proposal is closed, or may be.
	Open bool
	// Proposer is set only for open proposals.
	Proposer string
	// Size is the size of the row, ballots included.
	Size int
}

// Applied is the hook for writes to tables.ProposalsInfoTable.
func (x *ProposalIndex) Applied(id ledger.TxID, w ledger.MapWrites) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lastWrite = id.Seqno
	if x.snapshot == nil {
		return
	}
	for _, write := range w.Writes {
		x.snapshot.rows[string(write.Key)] = parseIndexedProposal(write.Value)
	}
	for _, key := range w.Removes {
		if x.snapshot.rows[string(key)] = nil; x.snapshot.complete {
			delete(x.snapshot.rows, string(key))
		}
	}
}

// RolledBack is the hook for rollbacks.
func (x *ProposalIndex) RolledBack(ledger.Seqno) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.snapshot, x.lastWrite = nil, 0
}

// Each visits the current proposals, which may be slightly newer or older than tx. It adds no
// dependency to tx, which it reads only while the snapshot is not complete. Hooks wait for f, so f
// must not wait for anything.
func (x *ProposalIndex) Each(tx *kv.Tx, f func(id string, r *IndexedProposal)) {
	x.mu.Lock()
	if x.snapshot == nil {
		x.snapshot = &indexSnapshot{rows: map[string]*IndexedProposal{}, since: x.lastWrite}
	}
	s := x.snapshot
	rows := s.rows
	if !s.complete {
		x.mu.Unlock() // hooks must not wait for the disk
		rows = readIndexedProposals(tx)
		x.mu.Lock()
		x.backfillSnapshot(s, rows, tx)
	}
	defer x.mu.Unlock()
	for id, r := range rows {
		f(id, r)
	}
}

// CountOpen returns the number of open proposals. Like Each, it may be slightly newer or older than
// tx.
func (x *ProposalIndex) CountOpen(tx *kv.Tx) (n int) {
	x.Each(tx, func(_ string, r *IndexedProposal) {
		if r.Open {
			n++
		}
	})
	return n
}

func readIndexedProposals(tx *kv.Tx) map[string]*IndexedProposal {
	read := map[string]*IndexedProposal{}
	tx.Map(tables.ProposalsInfoTable).Glance(func(key, value []byte) bool {
		read[string(key)] = parseIndexedProposal(value)
		return true
	})
	return read
}

// backfillSnapshot adds the rows of s to those that tx has read, and makes them the complete
// snapshot, if tx is recent enough. The caller holds mu.
func (x *ProposalIndex) backfillSnapshot(s *indexSnapshot, read map[string]*IndexedProposal,
	tx *kv.Tx) {
	if x.snapshot != s || s.complete || tx.Snapshot() < s.since || tx.Overtaken() ||
		tx.Err() != nil {
		return // the rows are valid for this call only
	}
	maps.Copy(read, s.rows)
	maps.DeleteFunc(read, func(_ string, r *IndexedProposal) bool { return r == nil })
	s.rows, s.complete = read, true
}

// Ends of an open proposal's row, as native writers and scripts write it. In a JSON text only
// members of the outermost object can be there.
var (
	openRowSuffix  = []byte(`"state":"Open"}`)
	proposerPrefix = []byte(`"proposer_id":"`)
)

// memberIDLength is the length of a member's id.
const memberIDLength = 64

func parseIndexedProposal(value []byte) *IndexedProposal {
	r := &IndexedProposal{Size: len(value)}
	rest, open := bytes.CutSuffix(value, openRowSuffix)
	if r.Open = open; !open {
		return r
	}
	rest = bytes.TrimSuffix(rest, []byte(`",`))
	if at := len(rest) - memberIDLength; at >= 0 && bytes.HasSuffix(rest[:at], proposerPrefix) {
		r.Proposer = string(rest[at:])
	}
	return r
}
