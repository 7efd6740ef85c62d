// Package codecache caches compiled modules by their sources. An application is compiled as a check
// when members vote it in. The interpreters that serve it later use the result.
//
// The engine trusts bytecode, and a source that damages the compiler can choose the code of all
// modules that are compiled with it. So code has an Origin, and serves only applications that have
// every source of it.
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
	key    sourceDigest
	code   []byte
	origin *Origin
}

// Origin identifies the sources that were compiled together.
type Origin struct {
	digests map[string]sourceDigest // by name
}

// NewOrigin returns the origin of code from an isolate that reads only these sources, and runs
// none.
func NewOrigin(sources map[string][]byte) *Origin {
	o := &Origin{digests: make(map[string]sourceDigest, len(sources))}
	for name, source := range sources {
		o.digests[name] = digestSource(name, source)
	}
	return o
}

// Reader finds the code that one application may use. It is not safe for concurrent use.
type Reader struct {
	cache    *Cache
	source   func(name string) ([]byte, bool)
	accepted map[*Origin]bool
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

// NewReader returns the reader of the application that has these sources.
func (c *Cache) NewReader(source func(name string) ([]byte, bool)) *Reader {
	return &Reader{cache: c, source: source, accepted: map[*Origin]bool{}}
}

// Get returns the code of one of the application's modules. It must not be changed.
func (r *Reader) Get(name string) ([]byte, bool) {
	source, ok := r.source(name)
	if !ok {
		return nil, false
	}
	module := r.cache.find(digestSource(name, source))
	if module == nil {
		return nil, false
	}
	if _, known := r.accepted[module.origin]; !known {
		r.accepted[module.origin] = r.hasAllSources(module.origin)
	}
	if !r.accepted[module.origin] {
		return nil, false
	}
	return module.code, true
}

func (r *Reader) hasAllSources(o *Origin) bool {
	for name, digest := range o.digests {
		if source, ok := r.source(name); !ok || digestSource(name, source) != digest {
			return false
		}
	}
	return true
}

func (c *Cache) find(key sourceDigest) *cachedModule {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.mu.entries[key]
	if !ok {
		return nil
	}
	c.mu.recent.MoveToBack(at)
	return at.Value.(*cachedModule)
}

// Put stores the code of a module of an origin, in the place of that of an earlier one. Above the
// limit it evicts the least recently used.
func (c *Cache) Put(o *Origin, name string, code []byte) {
	key, ok := o.digests[name]
	if !ok || len(code) > c.maxBytes {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if earlier, ok := c.mu.entries[key]; ok {
		c.removeLocked(earlier)
	}
	c.mu.entries[key] = c.mu.recent.PushBack(&cachedModule{key, code, o})
	for c.mu.bytes += len(code); c.mu.bytes > c.maxBytes; {
		c.removeLocked(c.mu.recent.Front())
	}
}

func (c *Cache) removeLocked(at *list.Element) {
	module := c.mu.recent.Remove(at).(*cachedModule)
	delete(c.mu.entries, module.key)
	c.mu.bytes -= len(module.code)
}
