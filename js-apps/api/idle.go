package api

// This file bounds the memory of interpreters between calls.

// accountIdle counts the memory of an interpreter that no call uses, and closes older ones while
// all take more than Apps.MaxIdleBytes. It stays itself even if it is larger, or each call would
// load the application again. The caller holds Apps.mu.
func (a *Apps) accountIdle(it *interpreter) {
	it.idleBytes, it.poolIdleBytes = it.iso.Footprint(), &a.idleBytes
	a.idleBytes.Add(it.idleBytes)
	for a.MaxIdleBytes > 0 && a.idleBytes.Load() > a.MaxIdleBytes && a.closeIdle(it) {
	}
}

// unaccountIdle ends the count, when a call takes the interpreter or it is closed.
func (it *interpreter) unaccountIdle() {
	if it.idleBytes > 0 {
		it.poolIdleBytes.Add(-it.idleBytes)
		it.idleBytes = 0
	}
}

// closeIdle closes an idle interpreter other than except, one of an older application if there is
// any. It returns false if there is none.
func (a *Apps) closeIdle(except *interpreter) bool {
	for n := len(a.mu.generations) - 1; n >= 0; n-- {
		if g := a.mu.generations[n]; g.closeOldestIdle(except) || g.evictOldestReused(except) {
			return true
		}
	}
	return false
}

// evictOldestReused closes the least recently used of the reused interpreters that are idle.
func (g *generation) evictOldestReused(except *interpreter) bool {
	for at := g.lru.Front(); at != nil; at = at.Next() {
		if e := at.Value.(*reusedEntry); e.users == 0 && e.it != except {
			g.evictReused(e)
			return true
		}
	}
	return false
}
