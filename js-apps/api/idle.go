package api

// This file bounds the memory of interpreters between calls.

// park counts an interpreter that no call uses, and closes older ones while all take more than
// Apps.IdleBytes. It stays itself even if it is larger, or each call would load the application
// again. The caller holds Apps.mu.
func (a *Apps) park(it *interp) {
	it.parked, it.parkedIn = it.iso.Footprint(), &a.idleBytes
	a.idleBytes.Add(it.parked)
	for a.IdleBytes > 0 && a.idleBytes.Load() > a.IdleBytes && a.closeIdle(it) {
	}
}

// unpark ends the count, when a call takes the interpreter or it is closed.
func (it *interp) unpark() {
	if it.parked > 0 {
		it.parkedIn.Add(-it.parked)
		it.parked = 0
	}
}

// closeIdle closes an idle interpreter other than spared, one of an older application if there is
// any. It returns false if there is none.
func (a *Apps) closeIdle(spared *interp) bool {
	for n := len(a.mu.generations) - 1; n >= 0; n-- {
		if g := a.mu.generations[n]; g.closeOldest(spared) || g.evictOldest(spared) {
			return true
		}
	}
	return false
}

// evictOldest closes the least recently used of the reused interpreters that are idle.
func (g *generation) evictOldest(spared *interp) bool {
	for at := g.recent.Front(); at != nil; at = at.Next() {
		if e := at.Value.(*reusedEntry); e.users == 0 && e.it != spared {
			g.evict(e)
			return true
		}
	}
	return false
}
