package kv_test

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

// mutations are bugs that TestSerial must find, each within eight runs: how its workers meet
// depends on the processors.
var mutations = []mutant.Bug{
	{"the base passes what a transaction from before an election sees", "ledger/kv/flush.go", "|| r.head.epoch > epoch ||", "||"},
	{"the base passes a running transaction", "ledger/kv/flush.go", "return min(committed, limit), min(epoch, now)", "return committed, min(epoch, now)"},
	{"sequence what an election took back", "ledger/kv/store.go", "if s.rollbackEpoch.Load() <= c.epoch {", "if s != nil {"},
	{"forget what an election took back while it is seen", "ledger/kv/flush.go", "s.mu.rollbacks[0].epoch <= epoch {", "s.mu.rollbacks[0].epoch <= epoch+1 {"},
	{"fill in a signature under running transactions", "ledger/kv/store.go", "r := newRecord(headState{id: id, epoch: epoch}, ws)", "r := newRecord(empty.head, ws)"},
	{"sequence what has read the signature before", "ledger/kv/overlay.go", "return v.seqno > snapshot || v.epoch > epoch", "return v.seqno > snapshot"},
	{"sequence what has not read a signature before it", "ledger/kv/store.go", "|| c.awaitsFill()", ""},
	{"leave the old value in the cache", "ledger/kv/flush.go", "s.cache.writeThrough(e.cell.hash, e.m.name, e.key, e.flush.final)\n", "\n"},
	{"sequence a range with a phantom", "ledger/kv/store.go", "|| len(m.spans) > 0 && s.spansChanged(m, c)", ""},
	{"sequence a range that an election took back", "ledger/kv/span.go", "if c.seesRolledBack() { return true }", "if c.seesRolledBack() { return false }"},
	{"a full page does not depend on its last key", "ledger/kv/range.go", "w.read, _ = w.read.split(key, w.Reverse)", "_, w.read = w.read.split(key, !w.Reverse)"},
	{"a range misses keys that are flushed under it", "ledger/kv/range.go", "w.c.s.flushed.Load() != w.flushed;", "false;"},
}

// Proves that TestSerial finds such bugs.
func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.run", "^TestSerial$", "-test.count", "8", "-test.failfast")
}
