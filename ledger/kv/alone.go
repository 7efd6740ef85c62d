package kv

import "concordat/ledger"

// The base and the cache of all stores of BeginAlone. They stay empty.
var (
	emptyBase  MemBase
	emptyCache [cacheShards]cacheShard
)

// BeginAlone returns a transaction that sees the writes of one transaction and nothing else. It is
// for reading only, and needs no Release. Its store has only what reading needs, because a script
// may open 100,000 of them.
func BeginAlone(id ledger.TxID, ws ledger.WriteSet) *Tx {
	s := &Store{base: &emptyBase, cache: rowCache{&emptyCache}}
	s.filter.init()
	s.table.buckets.Store(new(make([]hashBucket, 1)))
	s.registry.maps = map[string]*mapState{}
	s.head.Store(&headState{id: ledger.TxID{View: id.View, Seqno: id.Seqno - 1}, epoch: 1})
	s.Apply(id, ws)
	return s.BeginAt(id) // Begin would use a sync.Pool, which keeps s alive for two collections
}
