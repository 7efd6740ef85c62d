// Package codecache caches compiled modules by their sources. An application is compiled as a check
// when members vote it in. The interpreters that serve it later use the result, and so does its
// next version for modules that did not change.
//
// All code in it was compiled in this process, since the engine trusts bytecode.
package codecache

import (
	"container/list"
	"crypto/sha256"
	"sync"
)

// Cache is safe for concurrent use.
type Cache struct {
	maxBytes int
	mu       struct {
		sync.Mutex
		entries map[sourceDigest]*list.Element
		recent  *list.List // of *entry, least recently used first
		bytes   int
	}
}

// sourceDigest is a digest of a module's name, which stack traces show, and its source.
type sourceDigest [sha256.Size]byte

type cachedModule struct {
	key  sourceDigest
	code []byte
}

// New makes a cache for at most this many bytes of code.
func New(maxBytes int) *Cache {
	c := &Cache{maxBytes: maxBytes}
	c.mu.entries, c.mu.recent = map[sourceDigest]*list.Element{}, list.New()
	return c
}

func digestSource(name string, source []byte) (k sourceDigest) {
	h := sha256.New()
	h.Write([]byte(name))
	h.Write([]byte{0}) // no name has a zero byte
	h.Write(source)
	h.Sum(k[:0])
	return k
}

// Get returns the code compiled from a source with this name. It must not be changed.
func (c *Cache) Get(name string, source []byte) ([]byte, bool) {
	k := digestSource(name, source)
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.mu.entries[k]
	if !ok {
		return nil, false
	}
	c.mu.recent.MoveToBack(at)
	return at.Value.(*cachedModule).code, true
}

// Put stores code. Above the limit it evicts the least recently used.
func (c *Cache) Put(name string, source, code []byte) {
	k := digestSource(name, source)
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.mu.entries[k]; ok || len(code) > c.maxBytes {
		return
	}
	c.mu.entries[k] = c.mu.recent.PushBack(&cachedModule{k, code})
	for c.mu.bytes += len(code); c.mu.bytes > c.maxBytes; {
		e := c.mu.recent.Remove(c.mu.recent.Front()).(*cachedModule)
		delete(c.mu.entries, e.key)
		c.mu.bytes -= len(e.code)
	}
}
