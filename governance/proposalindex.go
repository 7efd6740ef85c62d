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
// The list tells which closed proposals can be forgotten, and how much space each member's open
// ones take. That space needs a limit: an accepted proposal that drops all others has to read and
// write every one of them, and without a limit it could not be decided in time.
//
// It follows the table of proposals through hooks of the store. It is safe for
// concurrent use. The zero value is ready.
type ProposalIndex struct {
	mu sync.Mutex
	// sheet is nil until the first question, and after a rollback.
	sheet *indexSnapshot
	// last is the newest transaction that touched the table.
	last ledger.Seqno
}

// indexSnapshot holds rows by id. If whole, it has all of them. Otherwise it has those written
// after since, with nil for each removed one.
type indexSnapshot struct {
	rows  map[string]*IndexedProposal
	whole bool
	since ledger.Seqno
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
func (d *ProposalIndex) Applied(id ledger.TxID, w ledger.MapWrites) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last = id.Seqno
	if d.sheet == nil {
		return
	}
	for _, write := range w.Writes {
		d.sheet.rows[string(write.Key)] = indexedProposalOf(write.Value)
	}
	for _, key := range w.Removes {
		if d.sheet.rows[string(key)] = nil; d.sheet.whole {
			delete(d.sheet.rows, string(key))
		}
	}
}

// RolledBack is the hook for rollbacks.
func (d *ProposalIndex) RolledBack(ledger.Seqno) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sheet, d.last = nil, 0
}

// Each visits the current proposals, which may be slightly newer or older than tx. It adds no
// dependency to tx, which it reads only if this is the first question.
func (d *ProposalIndex) Each(tx *kv.Tx, f func(id string, r *IndexedProposal)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sheet == nil {
		d.sheet = &indexSnapshot{rows: map[string]*IndexedProposal{}, since: d.last}
	}
	rows := d.sheet.rows
	if !d.sheet.whole {
		rows = d.complete(d.sheet, tx)
	}
	for id, r := range rows {
		f(id, r)
	}
}

// Open returns the number of open proposals. Like Each, it may be slightly newer or older than tx.
func (d *ProposalIndex) Open(tx *kv.Tx) (n int) {
	d.Each(tx, func(_ string, r *IndexedProposal) {
		if r.Open {
			n++
		}
	})
	return n
}

// complete adds the rows written before the sheet began. The caller holds mu, which is released
// meanwhile, so that hooks do not wait until a whole table is read.
func (d *ProposalIndex) complete(s *indexSnapshot, tx *kv.Tx) map[string]*IndexedProposal {
	d.mu.Unlock()
	read := map[string]*IndexedProposal{}
	tx.Map(tables.ProposalsInfoTable).Glance(func(key, value []byte) bool {
		read[string(key)] = indexedProposalOf(value)
		return true
	})
	d.mu.Lock()
	if d.sheet != s || s.whole || tx.Snapshot() < s.since || tx.Overtaken() || tx.Err() != nil {
		return read // good for once
	}
	maps.Copy(read, s.rows)
	maps.DeleteFunc(read, func(_ string, r *IndexedProposal) bool { return r == nil })
	s.rows, s.whole = read, true
	return read
}

// Ends of an open proposal's row, as native writers and scripts write it. In a JSON text only
// members of the outermost object can be there.
var (
	openEnd  = []byte(`"state":"Open"}`)
	proposer = []byte(`"proposer_id":"`)
)

// proposalIDLength is the length of a member's id.
const proposalIDLength = 64

func indexedProposalOf(value []byte) *IndexedProposal {
	r := &IndexedProposal{Size: len(value)}
	rest, open := bytes.CutSuffix(value, openEnd)
	if r.Open = open; !open {
		return r
	}
	rest = bytes.TrimSuffix(rest, []byte(`",`))
	if at := len(rest) - proposalIDLength; at >= 0 && bytes.HasSuffix(rest[:at], proposer) {
		r.Proposer = string(rest[at:])
	}
	return r
}
