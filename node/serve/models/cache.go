// cache.go has the models that are in memory.

package models

import (
	"sync"

	"concordat/js-apps/onnx"
)

// modelCache has the loaded models by digest and executor, and those that this node refused to
// load.
type modelCache struct {
	// loading is held by the one load that runs, so that it may use all memory that is free.
	loading chan struct{}

	mu      sync.Mutex
	entries map[modelID]*cacheEntry
	clock   uint64 // counts uses
}

// modelID names a loaded model. Loading computes constants, so it depends on the executor.
type modelID struct{ digest, executor string }

func (v *Version) cacheKey() modelID { return modelID{v.Digest, v.Executor} }

// cacheEntry is one model. It is loading until done is closed; model and err are set before that.
// Then it is loaded, or refused (a final error, which stays cached), or removed from the cache (any
// other error). No entry is evicted while it has users.
type cacheEntry struct {
	id    modelID
	done  chan struct{}
	model *onnx.Model
	err   error

	// Guarded by the cache's lock.
	users    int    // while there are any, the model stays in memory
	lastUsed uint64 // the clock at the last use
	memory   int64
	refusal  error // err, if another attempt would end the same
}

func (c *modelCache) init() {
	c.loading, c.entries = make(chan struct{}, 1), map[modelID]*cacheEntry{}
}

// pinEntry returns the entry of a model, for one more user. If it is new, the caller must call
// finishLoad.
func (c *modelCache) pinEntry(id modelID) (e *cacheEntry, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e = c.entries[id]; e == nil {
		e, isNew = &cacheEntry{id: id, done: make(chan struct{})}, true
		c.entries[id] = e
	}
	c.clock++
	e.users, e.lastUsed = e.users+1, c.clock
	return e, isNew
}

func (c *modelCache) unpinEntry(e *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.users--
}

// finishLoad ends a load. An error is kept only if it is final.
func (c *modelCache) finishLoad(e *cacheEntry, m *onnx.Model, err error, final bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch e.model, e.err = m, err; {
	case err == nil:
		e.memory = max(m.Memory(), 1)
	case final:
		e.refusal = err
	case c.entries[e.id] == e:
		delete(c.entries, e.id)
	}
	close(e.done)
}

// peekModel returns a model if it is in memory, and why this node refused it if it did. The caller
// must not run or keep the model.
func (c *modelCache) peekModel(id modelID) (loaded *onnx.Model, refusal error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[id]; e != nil {
		return e.model, e.refusal
	}
	return nil, nil
}

// evictDownTo drops unused models, the oldest first, until the rest takes at most maxBytes. It
// returns what the rest takes.
func (c *modelCache) evictDownTo(maxBytes int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		var taken int64
		var oldest *cacheEntry
		for _, e := range c.entries {
			taken += e.memory
			if e.users == 0 && e.memory > 0 && (oldest == nil || e.lastUsed < oldest.lastUsed) {
				oldest = e
			}
		}
		if taken <= maxBytes || oldest == nil {
			return taken
		}
		delete(c.entries, oldest.id)
	}
}

// evictDigests drops the unused models whose digest matches.
func (c *modelCache) evictDigests(gone func(digest string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, e := range c.entries {
		if e.users == 0 && gone(id.digest) {
			delete(c.entries, id)
		}
	}
}
