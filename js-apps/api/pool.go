package api

import (
	"container/list"
	"context"
	"errors"
	"math"
	goruntime "runtime"
	"slices"
	"sync"
	"sync/atomic"

	"concordat/js-apps/runtime"
)

// Bounds on idle interpreters.
const (
	// maxIdle bounds the sealed interpreters of all endpoints together.
	maxIdle = 64
	// maxGenerations keeps the interpreters of the present application and of the one before, which
	// requests on older snapshots may still use.
	maxGenerations = 2
	// reuseHeadroom is the part of the heap limit above which a reused interpreter is dropped,
	// since its leaks would only grow.
	reuseHeadroom = 4
	// copiesPerCore is above one because a busy machine interrupts requests, and others run
	// meanwhile. To reset a pristine interpreter costs as much as a short handler.
	copiesPerCore = 2
)

// Apps runs application endpoints. It is safe for concurrent use.
type Apps struct {
	// Own must be set before the first call, and not changed afterwards.
	Own Globals
	// IdleBytes bounds the memory of interpreters between calls; 0 for none. It is set like Own.
	IdleBytes int64

	idleBytes atomic.Int64

	copies int // of an interpreter that is kept for a key

	mu struct {
		sync.Mutex
		generations []*generation // newest first
		clock       uint64        // counts the interpreters that were returned to the pool
		staged      map[imageKey]*staged
		closed      bool
	}
}

// NewApps returns an empty set of interpreters.
func NewApps() *Apps {
	a := &Apps{copies: copiesPerCore * goruntime.GOMAXPROCS(0)}
	a.mu.staged = map[imageKey]*staged{}
	return a
}

// generation belongs to one version of the application. Apps.mu guards its fields. But code has a
// lock of its own, and a reused interpreter is guarded by its entry's lock.
type generation struct {
	version edition
	code    *codeCache
	idle    map[imageKey][]idleInterp // sealed and reset, newest last
	idles   int
	// unsealable has the images whose modules each request loads itself.
	unsealable map[imageKey]bool
	// building has the images that Prepare is loading; closed when it is done.
	building map[imageKey]chan struct{}
	reused   map[string]*reusedEntry
	copies   int        // how many interpreters one key may have
	recent   *list.List // of *reusedEntry, least recently used first
	retired  bool
}

// edition is a version of an application and the memory that it had when it was loaded. If that was
// too little for its top level, the application is loaded again once the service allows more.
type edition struct {
	version string
	room    room
}

// room is the memory that a script may use.
type room struct{ heap, stack uint64 }

func (l Limits) room() room { return room{l.HeapBytes, l.StackBytes} }

// imageKey names interpreters that are interchangeable. Without a module they are
// bare: sealed before any module is loaded.
type imageKey struct {
	module string
	access Access
	extras extras
}

// idleInterp is an idle interpreter, with the time of its return.
type idleInterp struct {
	it    *interp
	since uint64
}

// reusedEntry is an interpreter kept for a key. One request at a time uses it.
type reusedEntry struct {
	key string
	at  *list.Element
	mu  sync.Mutex
	it  *interp // made by the first holder of mu
	// gone means that the entry is no longer in the cache; its last user closes it.
	gone  bool
	users int
}

// lease is an interpreter that is used by one call.
type lease struct {
	it    *interp
	gen   *generation
	key   imageKey
	entry *reusedEntry
}

func newGeneration(version edition) *generation {
	g := &generation{
		version: version, code: newCodeCache(),
		idle: map[imageKey][]idleInterp{}, unsealable: map[imageKey]bool{},
		building: map[imageKey]chan struct{}{},
		reused:   map[string]*reusedEntry{}, recent: list.New(),
	}
	return g
}

// generation finds or starts the generation of a version. mu is held.
func (a *Apps) generation(of string, l Limits) *generation {
	version := edition{of, l.atLeast(DefaultLimits).room()}
	for _, g := range a.mu.generations {
		if g.version == version {
			return g
		}
	}
	g := newGeneration(version)
	g.copies = a.copies
	a.mu.generations = append([]*generation{g}, a.mu.generations...)
	if n := len(a.mu.generations); n > maxGenerations {
		a.mu.generations[n-1].retire()
		a.mu.generations = a.mu.generations[:n-1]
	}
	return a.mu.generations[0]
}

// acquire returns an interpreter for a call: a reused one, a sealed one, or a new one.
func (a *Apps) acquire(e Endpoint, m ModuleSource, o Options, c *call) (*lease, *Failure, error) {
	a.mu.Lock()
	g := a.generation(m.Version(), o.Limits)
	if e.ReuseKey != nil {
		switch entry, failure := g.claim(*e.ReuseKey, o, c.host); {
		case failure != nil:
			a.mu.Unlock()
			return nil, failure, nil
		case entry != nil:
			a.mu.Unlock()
			return a.acquireReused(g, entry, e, m, c)
		}
	}
	l := &lease{gen: g, key: imageOf(e.Module, c.host)}
	// Modules can see a historical state while they load.
	if c.host.HistoricalState != nil || g.unsealable[l.key] {
		l.key.module = ""
	}
	a.mu.Unlock()
	if l.it = a.ready(c.ctx, g, l.key, m); l.it != nil {
		return l, nil, nil
	}
	it, err := newInterp(false, l.key.extras, a.Own)
	if err != nil {
		return nil, nil, err
	}
	it.code, it.bare = g.code, l.key.module == ""
	l.it = it
	return l, nil, nil
}

// imageOf returns the key of the image that serves a module's functions.
func imageOf(module string, h *Host) imageKey { return imageKey{module, h.Access, h.extras()} }

// atRest takes a sealed interpreter, or returns nil when there is none. If one is being prepared it
// waits, since loading it here as well would take longer.
func (a *Apps) atRest(ctx context.Context, g *generation, key imageKey) *interp {
	a.mu.Lock()
	defer a.mu.Unlock()
	for {
		if q := g.idle[key]; len(q) > 0 {
			g.idle[key] = q[:len(q)-1]
			g.idles--
			q[len(q)-1].it.unpark()
			return q[len(q)-1].it
		}
		done := g.building[key]
		if done == nil {
			return nil
		}
		a.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done(): // the caller notices it
			done = nil
		}
		a.mu.Lock()
		if done == nil {
			return nil
		}
	}
}

// ready takes a sealed interpreter, or one that was staged.
func (a *Apps) ready(ctx context.Context, g *generation, key imageKey, m ModuleSource) *interp {
	it := a.atRest(ctx, g, key)
	if it == nil && key.module != "" {
		it = a.adopt(g, key, m)
	}
	return it
}

// Prepare loads a module before its first request, and adds the sealed interpreter to the pool. The
// top level runs with the given host. The result is only kept if it would be the same for any
// request. If a module cannot be loaded, requests try again and report why.
func (a *Apps) Prepare(ctx context.Context, module string, m ModuleSource,
	o Options, h *Host) error {
	key := imageOf(module, h)
	a.mu.Lock()
	g := a.generation(m.Version(), o.Limits)
	if a.mu.closed || len(g.idle[key]) > 0 || g.unsealable[key] || g.building[key] != nil {
		a.mu.Unlock()
		return nil
	}
	done := make(chan struct{})
	g.building[key] = done
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(g.building, key)
		close(done)
	}()
	if it := a.adopt(g, key, m); it != nil {
		a.release(&lease{it: it, gen: g, key: key}, o)
		return nil
	}
	it, err := a.loaded(ctx, g, key, m, o, h)
	if it != nil {
		a.release(&lease{it: it, gen: g, key: key}, o)
	}
	return err
}

// loaded returns a new interpreter with a module loaded, if that is possible. Compiling a large
// application may take longer than loading may. The compiled modules are kept, so it tries again as
// long as there is progress.
func (a *Apps) loaded(ctx context.Context, g *generation, key imageKey, m ModuleSource, o Options,
	h *Host) (*interp, error) {
	for compiled := 0; ; {
		it, err := newInterp(false, key.extras, a.Own)
		if err != nil {
			return nil, err
		}
		out := &Response{}
		it.code, it.call = g.code, &call{ctx: ctx, host: h}
		err = it.load(it.call, Endpoint{Module: key.module}, m, o, out)
		it.call = nil
		late := errors.Is(err, runtime.ErrOverdue) || out.Error != nil && out.Error.TimedOut
		before := compiled
		if compiled = g.code.len(); !late || compiled == before || ctx.Err() != nil {
			return it, err
		}
		it.close()
	}
}

// claim takes an interpreter kept for a key. A key has several, since requests with one key run at
// the same time. It returns nil when other requests use all of them: the caller then
// gets a pristine one and need not wait. Applications see no difference, since an interpreter may
// be dropped at any time. In CCF requests with one key take turns, on one core. The caller holds
// Apps.mu.
func (g *generation) claim(key string, o Options, h *Host) (*reusedEntry, *Failure) {
	g.trim(o.CachedInterpreters) // the limit may have been lowered
	if o.CachedInterpreters <= 0 {
		return nil, &Failure{HTTPMessage: messageNoReuse}
	}
	if h.Access == AppRW {
		key += " (rw)"
	} else {
		key += " (ro)"
	}
	if h.Index != nil {
		key += " (index)" // with a global that the others do not have
	}
	if h.Models != nil {
		key += " (models)"
	}
	e := g.free(key, o.CachedInterpreters)
	if e == nil {
		return nil, nil
	}
	g.recent.MoveToBack(e.at)
	if e.users++; e.it != nil {
		e.it.unpark()
	}
	g.trim(o.CachedInterpreters)
	return e, nil
}

// free returns the first interpreter of a key that no request uses, new if there may be one more.
// Only the first one of a key takes the place of others.
func (g *generation) free(key string, limit int) *reusedEntry {
	for n := range g.copies {
		name := key
		if n > 0 {
			name += " " + itoa(n+1)
		}
		e := g.reused[name]
		switch {
		case e != nil && e.users > 0:
			continue
		case e == nil && n > 0 && g.recent.Len() >= limit:
			return nil
		case e == nil:
			e = &reusedEntry{key: name}
			e.at = g.recent.PushBack(e)
			g.reused[name] = e
		}
		return e
	}
	return nil
}

// acquireReused locks a claimed interpreter, and makes it if necessary. Jobs that an earlier
// request left must not run in this one, on its tables. So a call that runs jobs gets a new
// interpreter if such jobs are left.
func (a *Apps) acquireReused(g *generation, entry *reusedEntry, e Endpoint, m ModuleSource,
	c *call) (*lease, *Failure, error) {
	entry.mu.Lock() // released by release
	if entry.it != nil && e.Await && entry.it.iso.JobPending() {
		entry.it.close()
		entry.it = nil
	}
	if entry.it == nil {
		it, err := a.newReused(g, e, m, c)
		if err != nil {
			a.leaveEntry(g, entry, true)
			return nil, nil, err
		}
		entry.it = it
	}
	return &lease{it: entry.it, gen: g, entry: entry}, nil, nil
}

// newReused makes an interpreter that will be kept. If there is a sealed one with the module
// loaded, it uses that.
func (a *Apps) newReused(g *generation, e Endpoint, m ModuleSource,
	c *call) (it *interp, err error) {
	if c.host.HistoricalState == nil {
		it = a.ready(c.ctx, g, imageOf(e.Module, c.host), m)
	}
	if it != nil {
		it.iso.Unseal()
		it.sealed = false
	} else if it, err = newInterp(false, c.host.extras(), a.Own); err != nil {
		return nil, err
	}
	it.code, it.reused = g.code, true
	return it, nil
}

// trim removes the least recently used entries. The caller holds Apps.mu.
func (g *generation) trim(most int) {
	for g.recent.Len() > max(most, 0) {
		g.evict(g.recent.Front().Value.(*reusedEntry))
	}
}

// evict removes an entry from the cache. The caller holds Apps.mu.
func (g *generation) evict(e *reusedEntry) {
	if e.gone {
		return
	}
	e.gone = true
	delete(g.reused, e.key)
	g.recent.Remove(e.at)
	if e.users == 0 && e.it != nil {
		e.it.close()
	}
}

// release takes an interpreter back.
func (a *Apps) release(l *lease, o Options) {
	it := l.it
	if l.entry != nil {
		heavy := !it.iso.Dead() && it.iso.HeapBytes() > o.HeapBytes-o.HeapBytes/reuseHeadroom
		a.leaveEntry(l.gen, l.entry, it.iso.Dead() || it.halted || heavy)
		return
	}
	if !a.keep(l) {
		it.close()
	}
}

// leaveEntry ends the use of a reused interpreter. The caller holds e.mu.
func (a *Apps) leaveEntry(g *generation, e *reusedEntry, drop bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if drop {
		g.evict(e)
	}
	e.users--
	if e.gone && e.users == 0 && e.it != nil {
		e.it.close()
	} else if e.users == 0 && e.it != nil {
		a.park(e.it)
	}
	e.mu.Unlock()
}

// keep resets a sealed interpreter and returns it to the pool.
func (a *Apps) keep(l *lease) bool {
	if !l.it.sealed || l.it.iso.Dead() {
		if l.it.impure && !l.it.iso.Dead() {
			a.mu.Lock()
			l.gen.unsealable[l.key] = true
			a.mu.Unlock()
		}
		return false
	}
	l.it.reset()
	a.mu.Lock()
	defer a.mu.Unlock()
	g := l.gen
	if g.retired || a.mu.closed {
		return false
	}
	a.mu.clock++
	g.idle[l.key] = append(g.idle[l.key], idleInterp{l.it, a.mu.clock})
	if g.idles++; g.idles > maxIdle {
		g.closeOldest(l.it)
	}
	a.park(l.it)
	return true
}

// closeOldest closes the interpreter that has been idle longest, and returns false if there is none
// but spared. The caller holds Apps.mu.
func (g *generation) closeOldest(spared *interp) bool {
	var key imageKey
	oldest := uint64(math.MaxUint64)
	for k, q := range g.idle {
		if len(q) > 0 && q[0].since < oldest {
			key, oldest = k, q[0].since
		}
	}
	q := g.idle[key]
	if len(q) == 0 || q[0].it == spared {
		return false
	}
	q[0].it.close()
	g.idle[key] = slices.Delete(q, 0, 1)
	g.idles--
	return true
}

// retire closes the idle interpreters. Those in use are closed when released.
func (g *generation) retire() {
	g.retired = true
	for _, q := range g.idle {
		for _, r := range q {
			r.it.close()
		}
	}
	clear(g.idle)
	g.idles = 0
	for _, e := range g.reused {
		g.evict(e)
	}
}

// Flush drops every interpreter.
func (a *Apps) Flush() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, g := range a.mu.generations {
		g.retire()
	}
	a.mu.generations = nil
}

// Close closes every interpreter that is not in use. No interpreter is kept after that.
func (a *Apps) Close() {
	a.Flush()
	a.mu.Lock()
	a.mu.closed = true
	a.mu.Unlock()
	a.Unstage()
}
