package history

import (
	"slices"

	"concordat/ledger"
	"concordat/ledger/merkle"
)

// retainedRoots is how many entries may be between the state on which a proposal was made and the
// entry with the proposal. Other transactions go on while its scripts run.
const retainedRoots = 1 << 16

// rootHistory knows the Merkle root after each of the last entries. It keeps only their leaves,
// because each proposal needs a root, but each entry brings a leaf.
type rootHistory struct {
	oldest     merkle.Frontier // before leaves[0]
	leaves     []ledger.Digest // may be up to twice as many as are retained: see trimLeaves
	hashed     merkle.Frontier // over all but the unhashed leaves
	nextOldest merkle.Frontier // an earlier tree, which becomes oldest without any hashing
	misses     int
}

// maxMisses bounds how often all roots are tried without success. Without a bound a ledger full of
// made-up proposals would take for ever.
const maxMisses = 100

func newRootHistory() rootHistory { return rootHistory{hashed: merkle.New(), oldest: merkle.New()} }

func (r *rootHistory) appendLeaf(leaf ledger.Digest) {
	if len(r.leaves) >= retainedRoots && cap(r.leaves) < 2*retainedRoots {
		// A long ledger gets all its room at once, so that a follower's memory stays level.
		r.leaves = append(make([]ledger.Digest, 0, 2*retainedRoots), r.leaves...)
	}
	r.leaves = append(r.leaves, leaf)
	if r.size()%retainedRoots != 0 {
		return
	}
	if r.nextOldest.Size() > r.oldest.Size() {
		r.leaves = slices.Delete(r.leaves, 0, int(r.nextOldest.Size()-r.oldest.Size()))
		r.oldest = r.nextOldest
	}
	r.nextOldest = *r.currentTree()
}

func (r *rootHistory) size() uint64 { return r.oldest.Size() + uint64(len(r.leaves)) }

func (r *rootHistory) unhashedLeaves() []ledger.Digest {
	return r.leaves[r.hashed.Size()-r.oldest.Size():]
}

// currentTree returns the tree over all entries.
func (r *rootHistory) currentTree() *merkle.Frontier {
	for _, leaf := range r.unhashedLeaves() {
		r.hashed.Append(leaf)
	}
	return &r.hashed
}

// adoptTable takes the inner nodes of a table that has just the unhashed leaves.
func (r *rootHistory) adoptTable(t *merkle.Table) {
	if t != nil && t.Extends(&r.hashed, r.unhashedLeaves()) {
		r.hashed = t.Frontier()
	}
}

// trimLeaves drops the leaves that are no longer retained.
func (r *rootHistory) trimLeaves() {
	excess := max(len(r.leaves)-retainedRoots, 0)
	for _, leaf := range r.leaves[:excess] {
		r.oldest.Append(leaf)
	}
	r.leaves = slices.Delete(r.leaves, 0, excess)
}

// containsFunc reports whether f accepts one of the roots. It begins with the newest, which nearly
// always is the right one.
func (r *rootHistory) containsFunc(f func(root ledger.Digest) bool) bool {
	if f(r.currentTree().Root()) {
		return true
	}
	if r.misses >= maxMisses {
		return false
	}
	r.trimLeaves()
	at := r.oldest
	for _, leaf := range r.leaves {
		if f(at.Root()) {
			return true
		}
		at.Append(leaf)
	}
	r.misses++
	return false
}
