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
	// maxIdle bounds the resettable interpreters of all endpoints together.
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
	// Globals must be set before the first call, and not changed afterwards.
	Globals Globals
	// MaxIdleBytes bounds the memory of interpreters between calls; 0 for none. It is set like
	// Globals.
	MaxIdleBytes int64

	idleBytes atomic.Int64

	maxPerReuseKey int // interpreters

	mu struct {
		sync.Mutex
		generations []*generation // newest first
		returnCount uint64        // counts the interpreters that were returned to the pool
		staged      map[imageKey]*stagedInterpreter
		closed      bool
	}
}

// NewApps returns an empty set of interpreters.
func NewApps() *Apps {
	a := &Apps{maxPerReuseKey: copiesPerCore * goruntime.GOMAXPROCS(0)}
	a.mu.staged = map[imageKey]*stagedInterpreter{}
	return a
}

// generation belongs to one version of the application. Apps.mu guards its fields. But code has a
// lock of its own, and a reused interpreter is guarded by its entry's lock.
type generation struct {
	key       generationKey
	code      *codeCache
	idle      map[imageKey][]idleInterpreter // reset to their baseline, newest last
	idleCount int
	// impureImages has the images whose modules each request loads itself.
	impureImages map[imageKey]bool
	// erasableHandlers have touched a subject, and get no reused interpreter any more.
	erasableHandlers map[handlerKey]bool
	// preparing has the images that Prepare is loading; closed when it is done.
	preparing      map[imageKey]chan struct{}
	reused         map[string]*reusedEntry
	maxPerReuseKey int        // how many interpreters one key may have
	lru            *list.List // of *reusedEntry, least recently used first
	retired        bool
}

// handlerKey names the handler of an endpoint.
type handlerKey struct{ module, function string }

// generationKey is a version of an application and the memory that it had when it was loaded. If
// that was too little for its top level, the application is loaded again once the service allows
// more.
type generationKey struct {
	version string
	memory  memoryLimits
}

// memoryLimits is the memory that a script may use.
type memoryLimits struct{ heap, stack uint64 }

func (l Limits) memoryLimits() memoryLimits { return memoryLimits{l.HeapBytes, l.StackBytes} }

// imageKey names interpreters that are interchangeable. Without a module they are globalsOnly:
// their baseline was saved before any module was loaded.
type imageKey struct {
	module   string
	access   Access
	features concordatFeatures
}

// idleInterpreter is an idle interpreter, with Apps.mu.returnCount at its return.
type idleInterpreter struct {
	it         *interpreter
	returnedAt uint64
}

// reusedEntry is an interpreter cached for a reuse key. One request at a time uses it, and holds
// mu. Apps.mu guards users and evicted.
//
//	idle   -> in use   claimReused
//	in use -> idle     releaseReused
//	idle   -> closed   evictReused
//	in use -> evicted  evictReused; releaseReused then closes it
//
// Invariant: eviction never closes an interpreter that has a user.
type reusedEntry struct {
	key        string
	lruElement *list.Element
	mu         sync.Mutex
	it         *interpreter // made by the first holder of mu
	// evicted means that the entry is no longer in the cache; its last user closes it.
	evicted bool
	users   int
}

// interpreterLease is an interpreter that is used by one call.
type interpreterLease struct {
	it    *interpreter
	gen   *generation
	key   imageKey
	entry *reusedEntry
}

func newGeneration(key generationKey) *generation {
	g := &generation{
		key: key, code: newCodeCache(),
		idle: map[imageKey][]idleInterpreter{}, impureImages: map[imageKey]bool{},
		preparing: map[imageKey]chan struct{}{}, erasableHandlers: map[handlerKey]bool{},
		reused: map[string]*reusedEntry{}, lru: list.New(),
	}
	return g
}

// ensureGeneration finds or starts the generation of a version. mu is held.
func (a *Apps) ensureGeneration(version string, l Limits) *generation {
	key := generationKey{version, l.atLeast(DefaultLimits).memoryLimits()}
	for _, g := range a.mu.generations {
		if g.key == key {
			return g
		}
	}
	g := newGeneration(key)
	g.maxPerReuseKey = a.maxPerReuseKey
	a.mu.generations = append([]*generation{g}, a.mu.generations...)
	if n := len(a.mu.generations); n > maxGenerations {
		a.mu.generations[n-1].retire()
		a.mu.generations = a.mu.generations[:n-1]
	}
	return a.mu.generations[0]
}

// acquire returns an interpreter for a call: a reused one, a resettable one, or a new one.
func (a *Apps) acquire(e Endpoint, m ModuleSource, o Options,
	c *callState) (*interpreterLease, *Failure, error) {
	a.mu.Lock()
	g := a.ensureGeneration(m.Version(), o.Limits)
	if e.ReuseKey != nil && !g.erasableHandlers[handlerKey{e.Module, e.Function}] {
		switch entry, failure := g.claimReused(*e.ReuseKey, o, c.host); {
		case failure != nil:
			a.mu.Unlock()
			return nil, failure, nil
		case entry != nil:
			a.mu.Unlock()
			return a.acquireReused(g, entry, e, m, c)
		}
	}
	l := &interpreterLease{gen: g, key: newImageKey(e.Module, c.host)}
	// Modules can see a historical state while they load.
	if c.host.HistoricalState != nil || g.impureImages[l.key] {
		l.key.module = ""
	}
	a.mu.Unlock()
	if l.it = a.takeIdleOrStaged(c.ctx, g, l.key, m); l.it != nil {
		return l, nil, nil
	}
	it, err := newInterpreter(false, l.key.features, a.Globals)
	if err != nil {
		return nil, nil, err
	}
	it.code, it.globalsOnly = g.code, l.key.module == ""
	l.it = it
	return l, nil, nil
}

// newImageKey returns the key of the image that serves a module's functions.
func newImageKey(module string, h *Host) imageKey {
	return imageKey{module, h.Access, h.concordatFeatures()}
}

// takeIdle takes a resettable interpreter, or returns nil when there is none. If one is being
// prepared it waits, since loading it here as well would take longer.
func (a *Apps) takeIdle(ctx context.Context, g *generation, key imageKey) *interpreter {
	a.mu.Lock()
	defer a.mu.Unlock()
	for {
		if q := g.idle[key]; len(q) > 0 {
			g.idle[key] = q[:len(q)-1]
			g.idleCount--
			q[len(q)-1].it.unaccountIdle()
			return q[len(q)-1].it
		}
		done := g.preparing[key]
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

// takeIdleOrStaged takes a resettable interpreter, or one that was staged.
func (a *Apps) takeIdleOrStaged(ctx context.Context, g *generation, key imageKey,
	m ModuleSource) *interpreter {
	it := a.takeIdle(ctx, g, key)
	if it == nil && key.module != "" {
		it = a.adoptStaged(g, key, m)
	}
	return it
}

// Prepare loads a module before its first request, and adds the resettable interpreter to the pool.
// The top level runs with the given host. The result is only kept if it would be the same for any
// request. If a module cannot be loaded, requests try again and report why.
func (a *Apps) Prepare(ctx context.Context, module string, m ModuleSource,
	o Options, h *Host) error {
	key := newImageKey(module, h)
	a.mu.Lock()
	g := a.ensureGeneration(m.Version(), o.Limits)
	if a.mu.closed || len(g.idle[key]) > 0 || g.impureImages[key] || g.preparing[key] != nil {
		a.mu.Unlock()
		return nil
	}
	done := make(chan struct{})
	g.preparing[key] = done
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(g.preparing, key)
		close(done)
	}()
	if it := a.adoptStaged(g, key, m); it != nil {
		a.release(&interpreterLease{it: it, gen: g, key: key}, o)
		return nil
	}
	it, err := a.loadWithRetry(ctx, g, key, m, o, h)
	if it != nil {
		a.release(&interpreterLease{it: it, gen: g, key: key}, o)
	}
	return err
}

// loadWithRetry returns a new interpreter with a module loaded, if that is possible. Compiling a
// large application may take longer than loading may. The compiled modules are kept, so it tries
// again as long as there is progress.
func (a *Apps) loadWithRetry(ctx context.Context, g *generation, key imageKey, m ModuleSource,
	o Options, h *Host) (*interpreter, error) {
	for compiled := 0; ; {
		it, err := newInterpreter(false, key.features, a.Globals)
		if err != nil {
			return nil, err
		}
		out := &Response{}
		it.code, it.call = g.code, &callState{ctx: ctx, host: h}
		err = it.loadEndpoint(it.call, Endpoint{Module: key.module}, m, o, out)
		it.call = nil
		timedOut := errors.Is(err, runtime.ErrOverdue) || out.Error != nil && out.Error.TimedOut
		before := compiled
		if compiled = g.code.moduleCount(); !timedOut || compiled == before || ctx.Err() != nil {
			return it, err
		}
		it.close()
	}
}

// claimReused takes an interpreter cached for a reuse key. A key has several, since requests with
// one key run at the same time. It returns nil when other requests use all of them: the caller then
// gets a pristine one and need not wait. Applications see no difference, since an interpreter may
// be dropped at any time. In CCF requests with one key run one after the other, on one core. The
// caller holds Apps.mu.
func (g *generation) claimReused(key string, o Options, h *Host) (*reusedEntry, *Failure) {
	g.trimReused(o.CachedInterpreters) // the limit may have been lowered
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
	if h.WebGlobals {
		key += " (web)"
	}
	e := g.findUnusedEntry(key, o.CachedInterpreters)
	if e == nil {
		return nil, nil
	}
	g.lru.MoveToBack(e.lruElement)
	if e.users++; e.it != nil {
		e.it.unaccountIdle()
	}
	g.trimReused(o.CachedInterpreters)
	return e, nil
}

// findUnusedEntry returns the first interpreter of a key that no request uses, new if there may be
// one more. Only the first one of a key may evict others.
func (g *generation) findUnusedEntry(key string, limit int) *reusedEntry {
	for n := range g.maxPerReuseKey {
		name := key
		if n > 0 {
			name += " " + itoa(n+1)
		}
		e := g.reused[name]
		switch {
		case e != nil && e.users > 0:
			continue
		case e == nil && n > 0 && g.lru.Len() >= limit:
			return nil
		case e == nil:
			e = &reusedEntry{key: name}
			e.lruElement = g.lru.PushBack(e)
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
	c *callState) (*interpreterLease, *Failure, error) {
	entry.mu.Lock() // unlocked by releaseReused
	if entry.it != nil && e.Await && entry.it.iso.JobPending() {
		entry.it.close()
		entry.it = nil
	}
	if entry.it == nil {
		it, err := a.newReused(g, e, m, c)
		if err != nil {
			a.releaseReused(g, entry, true)
			return nil, nil, err
		}
		entry.it = it
	}
	return &interpreterLease{it: entry.it, gen: g, entry: entry}, nil, nil
}

// newReused makes an interpreter for a reuse key. If there is a resettable one with the module
// loaded, it uses that.
func (a *Apps) newReused(g *generation, e Endpoint, m ModuleSource,
	c *callState) (it *interpreter, err error) {
	if c.host.HistoricalState == nil {
		it = a.takeIdleOrStaged(c.ctx, g, newImageKey(e.Module, c.host), m)
	}
	if it != nil {
		it.iso.DropBaseline()
		it.hasBaseline = false
	} else if it, err = newInterpreter(false, c.host.concordatFeatures(), a.Globals); err != nil {
		return nil, err
	}
	it.code, it.reused = g.code, true
	return it, nil
}

// trimReused removes the least recently used entries. The caller holds Apps.mu.
func (g *generation) trimReused(limit int) {
	for g.lru.Len() > max(limit, 0) {
		g.evictReused(g.lru.Front().Value.(*reusedEntry))
	}
}

// evictReused removes an entry from the cache. The caller holds Apps.mu.
func (g *generation) evictReused(e *reusedEntry) {
	if e.evicted {
		return
	}
	e.evicted = true
	delete(g.reused, e.key)
	g.lru.Remove(e.lruElement)
	if e.users == 0 && e.it != nil {
		e.it.close()
	}
}

// endReuse drops a reused interpreter whose variables may hold erasable data. To wait for the
// erasure would not do: a later call could answer from them, and its response would be stored
// unsealed. The handler gets resettable interpreters from now on, which cost less than new ones.
func (a *Apps) endReuse(l *interpreterLease, e Endpoint) {
	a.mu.Lock()
	defer a.mu.Unlock()
	l.gen.erasableHandlers[handlerKey{e.Module, e.Function}] = true
	l.gen.evictReused(l.entry)
}

// release ends a lease: the interpreter returns to the pool, or is closed.
func (a *Apps) release(l *interpreterLease, o Options) {
	it := l.it
	if l.entry != nil {
		nearHeapLimit := !it.iso.IsDead() &&
			it.iso.HeapBytes() > o.HeapBytes-o.HeapBytes/reuseHeadroom
		a.releaseReused(l.gen, l.entry, it.iso.IsDead() || it.loadInterrupted || nearHeapLimit)
		return
	}
	if !a.returnToPool(l) {
		it.close()
	}
}

// releaseReused ends the use of a reused interpreter. The caller holds e.mu.
func (a *Apps) releaseReused(g *generation, e *reusedEntry, drop bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if drop || runtime.AreScarce() {
		g.evictReused(e)
	}
	e.users--
	if e.evicted && e.users == 0 && e.it != nil {
		e.it.close()
	} else if e.users == 0 && e.it != nil {
		a.accountIdle(e.it)
	}
	e.mu.Unlock()
}

// returnToPool resets a resettable interpreter and returns it to the pool.
func (a *Apps) returnToPool(l *interpreterLease) bool {
	if !l.it.hasBaseline || l.it.iso.IsDead() {
		if l.it.impure && !l.it.iso.IsDead() {
			a.mu.Lock()
			l.gen.impureImages[l.key] = true
			a.mu.Unlock()
		}
		return false
	}
	l.it.reset()
	a.mu.Lock()
	defer a.mu.Unlock()
	g := l.gen
	if g.retired || a.mu.closed || runtime.AreScarce() {
		return false
	}
	a.mu.returnCount++
	g.idle[l.key] = append(g.idle[l.key], idleInterpreter{l.it, a.mu.returnCount})
	if g.idleCount++; g.idleCount > maxIdle {
		g.closeOldestIdle(l.it)
	}
	a.accountIdle(l.it)
	return true
}

// closeOldestIdle closes the interpreter that has been idle longest, and returns false if there is
// none but except. The caller holds Apps.mu.
func (g *generation) closeOldestIdle(except *interpreter) bool {
	var key imageKey
	oldest := uint64(math.MaxUint64)
	for k, q := range g.idle {
		if len(q) > 0 && q[0].returnedAt < oldest {
			key, oldest = k, q[0].returnedAt
		}
	}
	q := g.idle[key]
	if len(q) == 0 || q[0].it == except {
		return false
	}
	q[0].it.close()
	g.idle[key] = slices.Delete(q, 0, 1)
	g.idleCount--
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
	g.idleCount = 0
	for _, e := range g.reused {
		g.evictReused(e)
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
