package api

import (
	"bytes"
	"context"
	"sync"

	"concordat/js-apps/api/internal/codecache"
	"concordat/js-apps/runtime"
)

// compiledBytes bounds the cached compiled modules of all applications.
const compiledBytes = 64 << 20

// compiledModules has the modules that this process compiled, by their content. So modules that
// governance compiled as a check, and those unchanged in a new version, are not compiled again.
var compiledModules = codecache.New(compiledBytes)

// loading has the code of a generation, and the sources while one call loads modules. Each source
// is read once, since every read of a table has a cost.
type loading struct {
	*codeCache
	modules runtime.Source
	read    map[string][]byte // made at the first read: few calls load anything
}

// setModules sets the source of a call's modules.
func (it *interp) setModules(m ModuleSource) {
	it.loading = loading{codeCache: it.code, modules: m.Module}
	it.iso.SetModules(it.loading.source, &it.loading)
}

// dropModules removes it.
func (it *interp) dropModules() {
	it.loading = loading{}
	it.iso.SetModules(nil, nil)
}

func (l *loading) source(name string) ([]byte, bool) {
	if source, ok := l.read[name]; ok {
		return source, true
	}
	source, ok := l.modules(name)
	if ok {
		if l.read == nil {
			l.read = map[string][]byte{}
		}
		l.read[name] = source
	}
	return source, ok
}

// Get returns the bytecode of a module, perhaps compiled for another application.
func (l *loading) Get(name string) ([]byte, bool) {
	if code, ok := l.codeCache.Get(name); ok {
		return code, true
	}
	source, ok := l.source(name)
	if !ok {
		return nil, false
	}
	code, ok := compiledModules.Get(name, source)
	if ok {
		l.codeCache.Put(name, code)
	}
	return code, ok
}

// Put keeps the bytecode of a module, for other applications too.
func (l *loading) Put(name string, code []byte) {
	l.codeCache.Put(name, code)
	if source, ok := l.source(name); ok {
		compiledModules.Put(name, source, code)
	}
}

// codeCache has compiled modules. This process compiled all of them.
type codeCache struct {
	mu struct {
		sync.Mutex
		code map[string][]byte
	}
}

func newCodeCache() *codeCache {
	c := &codeCache{}
	c.mu.code = map[string][]byte{}
	return c
}

// Get returns the bytecode of a module.
func (c *codeCache) Get(name string) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	code, ok := c.mu.code[name]
	return code, ok
}

// Put keeps the bytecode of a module.
func (c *codeCache) Put(name string, code []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.code[name] = code
}

// len returns the number of modules.
func (c *codeCache) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.code)
}

// staged is a sealed interpreter of an application that members have just voted in, loaded before
// the vote is sequenced. The application has no version yet, so it is identified by the sources
// that were loaded.
type staged struct {
	it      *interp
	sources map[string][]byte
}

// recording records the sources that a load reads.
type recording struct {
	ModuleSource
	read map[string][]byte
}

// Module implements ModuleSource.
func (r recording) Module(name string) ([]byte, bool) {
	source, ok := r.ModuleSource.Module(name)
	if ok {
		r.read[name] = source
	}
	return source, ok
}

// Stage loads a module of an application that is about to be deployed, so that its first request
// finds it loaded. The first call of Prepare or a request takes it, if the sources are the same.
// Unstage removes the rest.
func (a *Apps) Stage(ctx context.Context, module string, m ModuleSource, o Options, h *Host) error {
	key := imageOf(module, h)
	it, err := newInterp(false, key.extras, a.Own)
	if err != nil {
		return err
	}
	s := &staged{it, map[string][]byte{}}
	it.code, it.call = newCodeCache(), &call{ctx: ctx, host: h}
	err = it.load(it.call, Endpoint{Module: module}, recording{m, s.sources}, o, &Response{})
	it.call = nil
	if err != nil || !it.sealed || it.iso.Dead() {
		it.close()
		return err
	}
	it.reset()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.closed {
		it.close()
		return nil
	}
	if old := a.mu.staged[key]; old != nil {
		old.it.close()
	}
	a.mu.staged[key] = s
	return nil
}

// adopt adds a staged interpreter to a generation with the same sources.
func (a *Apps) adopt(g *generation, key imageKey, m ModuleSource) *interp {
	a.mu.Lock()
	s := a.mu.staged[key]
	delete(a.mu.staged, key)
	a.mu.Unlock()
	if s == nil {
		return nil
	}
	for name, source := range s.sources {
		if now, ok := m.Module(name); !ok || !bytes.Equal(now, source) {
			s.it.close()
			return nil
		}
	}
	for name, code := range s.it.code.mu.code { // no other interpreter has it
		g.code.Put(name, code)
	}
	s.it.code = g.code
	return s.it
}

// Unstage removes staged interpreters that were not taken.
func (a *Apps) Unstage() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, s := range a.mu.staged {
		s.it.close()
		delete(a.mu.staged, key)
	}
}

// Export is the kind of a module's export.
type Export uint8

// The kinds, for use by an endpoint.
const (
	NoFunction    Export = iota
	Function             // may also return a promise
	AsyncFunction        // returns a promise
)

// Exports loads a module like the first request of an endpoint, on empty tables, and lists its
// exports. ok is false when the result may differ on a node, since the module needs more to load.
func Exports(ctx context.Context, module string, m ModuleSource,
	h *Host) (exports map[string]Export, ok bool, err error) {
	it, err := newInterp(false, h.extras(), nil)
	if err != nil {
		return nil, false, err
	}
	defer it.close()
	it.code, it.call = newCodeCache(), &call{ctx: ctx, host: h}
	out, o := &Response{}, DefaultOptions()
	o.LogDetails = true
	if err := it.load(it.call, Endpoint{Module: module}, m, o, out); err != nil ||
		out.Error != nil {
		return nil, false, ctx.Err()
	}
	exports = map[string]Export{}
	err = it.iso.Run(ctx, DefaultLimits.engine(), func() error {
		ns := it.iso.Namespace(it.modules[module])
		defer it.iso.Free(ns)
		ok = it.iso.Each(ns, func(name string, v runtime.Value) bool {
			defer it.iso.Free(v)
			exports[name] = it.exportOf(v)
			return true
		})
		return nil
	})
	return exports, ok && err == nil, ctx.Err()
}

// exportOf recognises an async function by its class, which scripts do not change by accident.
func (it *interp) exportOf(v runtime.Value) Export {
	switch {
	case v.IsUndefined(): // the module threw before it was set, which may not happen on a node
		return Function
	case !it.iso.IsFunction(v):
		return NoFunction
	}
	class := it.iso.GetText(v, "constructor")
	defer it.iso.Free(class)
	name := it.iso.GetText(class, "name")
	defer it.iso.Free(name)
	if text, ok := it.iso.Text(name); ok && text == "AsyncFunction" {
		return AsyncFunction
	}
	return Function
}
