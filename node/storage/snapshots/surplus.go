package snapshots

import (
	"slices"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// surplusChunks returns the oldest ledger files beyond the number to keep that end before a
// snapshot.
func (p *Pruner) surplusChunks(before ledger.Seqno) []chunk.Name {
	if p.MaxChunks == nil {
		return nil
	}
	all := p.committedChunks()
	all = all[:uint64(len(all))-min(uint64(len(all)), *p.MaxChunks)]
	return slices.DeleteFunc(all, func(n chunk.Name) bool { return n.Last >= before })
}
