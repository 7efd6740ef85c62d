// Package private does private recovery: once a node has the old ledger secrets, it reads the
// private part of the ledger. Meanwhile the new service already adds entries after it.
//
// The ledger is read again from its start, or from a snapshot, up to a committed transaction T. The
// files are not trusted: each entry must have the right seqno and a tag that only holders of the
// ledger secret can make, each signed root must be the one computed here, and the last root the one
// that the node knows. The changes to private maps go to a shadow, which is a separate store. Only
// after all checks is the shadow put below the newer changes in the live state (kv.Store.Graft). A
// failure before that leaves the live state as it was.
//
// Goroutines, all ended when Run returns: those of package reader, and one that writes the shadow.
//
// Memory: a few blocks of the ledger and two buffers, for a ledger and a snapshot of any size.
package private

// Limits, in bytes unless said otherwise.
const (
	// blockBytes is how much of the ledger is read at once.
	blockBytes = 1 << 20
	// maxBufferBytes is how much private data is collected in memory before it is written.
	maxBufferBytes = 32 << 20
	// shadowCacheBytes and shadowMemTableBytes size the shadow's store, which has up to four
	// memtables. It is seldom read before its end.
	shadowCacheBytes    = 4 << 20
	shadowMemTableBytes = 4 << 20
	// rowOverhead is an estimate of the memory that a row needs besides its bytes.
	rowOverhead = 160
	// partRows and partBytes limit the pieces in which the live state gets the shadow.
	partRows  = 16384
	partBytes = 1 << 20
)
