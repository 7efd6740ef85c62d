package history

import (
	"slices"

	"concordat/ledger"
	"concordat/ledger/merkle"
)

// rememberedRoots is how many entries may be between the state on which a proposal was made and the
// entry with the proposal. Other transactions go on while its scripts run.
const rememberedRoots = 1 << 16

// roots knows the Merkle root after each of the last entries. It keeps only their leaves, because
// each proposal needs a root, but each entry brings a leaf.
type roots struct {
	oldest merkle.Frontier // before leaves[0]
	leaves []ledger.Digest // may be up to twice as many as are remembered: see trim
	hashed merkle.Frontier // over all but the leaves that wait
	mark   merkle.Frontier // an earlier tree, which becomes oldest without any hashing
	misses int
}

// maxMisses bounds how often all roots are tried without success. Without a bound a ledger full of
// made-up proposals would take for ever.
const maxMisses = 100

func newRoots() roots { return roots{hashed: merkle.New(), oldest: merkle.New()} }

func (r *roots) append(leaf ledger.Digest) {
	r.leaves = append(r.leaves, leaf)
	if r.size()%rememberedRoots != 0 {
		return
	}
	if r.mark.Size() > r.oldest.Size() {
		r.leaves = slices.Delete(r.leaves, 0, int(r.mark.Size()-r.oldest.Size()))
		r.oldest = r.mark
	}
	r.mark = *r.now()
}

func (r *roots) size() uint64 { return r.oldest.Size() + uint64(len(r.leaves)) }

func (r *roots) waiting() []ledger.Digest { return r.leaves[r.hashed.Size()-r.oldest.Size():] }

// now returns the tree over all entries.
func (r *roots) now() *merkle.Frontier {
	for _, leaf := range r.waiting() {
		r.hashed.Append(leaf)
	}
	return &r.hashed
}

// adopt takes the inner nodes of a table that has just the leaves that wait.
func (r *roots) adopt(t *merkle.Table) {
	if t != nil && t.Extends(&r.hashed, r.waiting()) {
		r.hashed = t.Frontier()
	}
}

// trim drops the leaves that are no longer remembered.
func (r *roots) trim() {
	for ; len(r.leaves) > rememberedRoots; r.leaves = r.leaves[1:] {
		r.oldest.Append(r.leaves[0])
	}
}

// any reports whether f accepts one of the roots. It begins with the newest, which nearly always is
// the right one.
func (r *roots) any(f func(root ledger.Digest) bool) bool {
	if f(r.now().Root()) {
		return true
	}
	if r.misses >= maxMisses {
		return false
	}
	r.trim()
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
