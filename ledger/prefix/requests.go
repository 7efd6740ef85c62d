package prefix

import "concordat/ledger"

// The tables in which a transaction asks for a snapshot, or for the end of a chunk, at the next
// signature transaction.
const (
	snapshotRequestTable = "public:ccf.internal.snapshot_request"
	chunkRequestTable    = "public:ccf.internal.concordat.chunk_request"
)

// requests says what was asked for since the last signature transaction.
type requests struct{ snapshot, chunk bool }

func (r *requests) observe(public ledger.WriteSet) {
	for i := range public {
		switch public[i].Name {
		case snapshotRequestTable:
			r.snapshot = true
		case chunkRequestTable:
			r.chunk = true
		}
	}
}

// suggestSnapshot reports whether the primary probably makes a snapshot at a signature transaction.
// Each snapshot ends a chunk. A vote for one leaves no request in the ledger, and neither does the
// primary's own count. So the end of a chunk that has no other reason counts too.
func (r requests) suggestSnapshot(flags ledger.Flags, chunkIsFull bool) bool {
	return flags&ledger.FlagChunkAfter != 0 && (r.snapshot || !chunkIsFull && !r.chunk)
}
