package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"concordat/js-apps/api/internal/codecache"
	"concordat/js-apps/runtime"
)

// maxCompiledBytes bounds the cached compiled modules of all applications.
const maxCompiledBytes = 64 << 20

// compiledModules has the modules that this process compiled as a check, so that interpreters need
// not compile them again. Only compileModules adds to it.
var compiledModules = codecache.New(maxCompiledBytes)

// moduleLoader has the code of a generation, and the sources while one call loads modules. Each
// source is read once, since every read of a table has a cost.
type moduleLoader struct {
	*codeCache
	modules runtime.Source
	loaded  []string          // the names of the modules that this call has loaded
	sources map[string][]byte // made at the first read: few calls load anything
	shared  *codecache.Reader // of compiledModules, made at the first use
}

// setModules sets the source of a call's modules.
func (it *interpreter) setModules(m ModuleSource) {
	it.loader = moduleLoader{codeCache: it.code, modules: m.Module}
	it.iso.SetModules(it.loader.readSource, yieldingLoader{it})
}

// dropModules undoes setModules.
func (it *interpreter) dropModules() {
	it.loader = moduleLoader{}
	it.iso.SetModules(nil, nil)
}

func (l *moduleLoader) readSource(name string) ([]byte, bool) {
	if source, ok := l.sources[name]; ok {
		return source, true
	}
	source, ok := l.modules(name)
	if ok {
		if l.sources == nil {
			l.sources = map[string][]byte{}
		}
		l.sources[name] = source
	}
	return source, ok
}

// Get returns the bytecode of a module, perhaps from the check of the application.
func (l *moduleLoader) Get(name string) ([]byte, bool) {
	if code, ok := l.codeCache.Get(name); ok {
		return code, true
	}
	if l.shared == nil {
		l.shared = compiledModules.NewReader(l.readSource)
	}
	code, ok := l.shared.Get(name)
	if ok {
		l.codeCache.Put(name, code)
	}
	return code, ok
}

// findCode returns the bytecode of a module. Without it the interpreter compiles the module itself.
func (it *interpreter) findCode(name string) ([]byte, bool) {
	if code, ok := it.loader.Get(name); ok || !it.ranScript {
		return code, ok
	}
	if _, ok := it.loader.readSource(name); ok {
		it.compileInNewIsolate(name)
	}
	return it.code.Get(name)
}

// shareCode gives the other interpreters of the application what this one has compiled, unless a
// script could have damaged it.
func (it *interpreter) shareCode(name string, code []byte) {
	if !it.ranScript {
		it.code.Put(name, code)
	}
}

// compileInNewIsolate adds a module and its imports to the application's code, within the time and
// the memory budget of the call. If that fails, the interpreter's own attempt reports why.
func (it *interpreter) compileInNewIsolate(name string) {
	i, err := runtime.New()
	if err != nil {
		return
	}
	defer i.Close()
	meter := nestedMeter{caller: it.iso}
	defer meter.charge(0)
	if !i.SetMeter(meter.charge) {
		return
	}
	limits := DefaultLimits.toRuntime()
	limits.Time = it.iso.TimeLeft()
	i.SetModules(it.loader.readSource, &it.loader)
	_ = i.Run(it.call.ctx, limits, func() error {
		i.LoadModule(name)
		return nil
	})
}

// codeCache has the modules of one application, compiled by isolates that had run no script.
type codeCache struct {
	mu struct {
		sync.Mutex
		code map[string][]byte
	}
	// faults has, by entry module, why its last load failed. A text may have private data.
	faults sync.Map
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

// Put caches the bytecode of a module.
func (c *codeCache) Put(name string, code []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.code[name] = code
}

// moduleCount returns the number of modules.
func (c *codeCache) moduleCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.code)
}

// stagedInterpreter is a resettable interpreter of an application that members have just voted in,
// loaded before the vote is sequenced. The application has no version yet, so it is identified by
// the sources that were loaded.
type stagedInterpreter struct {
	it      *interpreter
	sources map[string][]byte
}

// recordingSource records the sources that a load reads.
type recordingSource struct {
	ModuleSource
	sources map[string][]byte
}

// Module implements ModuleSource.
func (r recordingSource) Module(name string) ([]byte, bool) {
	source, ok := r.ModuleSource.Module(name)
	if ok {
		r.sources[name] = source
	}
	return source, ok
}

// Stage loads a module of an application that is about to be deployed, so that its first request
// finds it loaded. The first call of Prepare or a request takes it, if the sources are the same.
// Unstage removes the rest.
func (a *Apps) Stage(ctx context.Context, module string, m ModuleSource, o Options, h *Host) error {
	key := newImageKey(module, h)
	it, err := newInterpreter(false, key.features, a.Globals)
	if err != nil {
		return err
	}
	s := &stagedInterpreter{it, map[string][]byte{}}
	it.code, it.call = newCodeCache(), &callState{ctx: ctx, host: h}
	err = it.loadEndpoint(it.call, Endpoint{Module: module}, recordingSource{m, s.sources}, o,
		&Response{})
	it.call = nil
	if err != nil || !it.hasBaseline || it.iso.IsDead() {
		it.close()
		return err
	}
	it.reset()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.closed || runtime.AreScarce() {
		it.close()
		return nil
	}
	if old := a.mu.staged[key]; old != nil {
		old.it.close()
	}
	a.mu.staged[key] = s
	return nil
}

// adoptStaged adds a staged interpreter to a generation with the same sources.
func (a *Apps) adoptStaged(g *generation, key imageKey, m ModuleSource) *interpreter {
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
	for name, fault := range s.it.code.faults.Range {
		g.code.faults.Store(name, fault)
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

// FailedToLoad reports whether the last load of an application's entry module has failed.
func (a *Apps) FailedToLoad(module string, m ModuleSource, o Options) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, failed := a.ensureGeneration(m.Version(), o.Limits).code.faults.Load(module)
	return failed
}

// ErrNotLoaded means that a module fails to load, whatever the tables have.
var ErrNotLoaded = errors.New("the module cannot load")

// slowLoadFactor is how much longer than by default a check lets a module load, since members may
// have raised the limit.
const slowLoadFactor = 10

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
// With ErrNotLoaded there may be exports too.
func Exports(ctx context.Context, module string, m ModuleSource,
	h *Host) (exports map[string]Export, ok bool, err error) {
	it, err := newInterpreter(false, h.concordatFeatures(), nil)
	if err != nil {
		return nil, false, err
	}
	defer it.close()
	it.code, it.call = newCodeCache(), &callState{ctx: ctx, host: h}
	out, o := &Response{}, DefaultOptions()
	o.LogDetails = true
	o.Limits.Time *= slowLoadFactor
	err = it.loadEndpoint(it.call, Endpoint{Module: module}, m, o, out)
	var loadErr error
	if fault, failed := it.code.faults.Load(module); failed {
		loadErr = fmt.Errorf("%w: %s", ErrNotLoaded, fault)
	}
	if err != nil || out.Error != nil {
		return nil, false, cmp.Or(ctx.Err(), loadErr)
	}
	exports = map[string]Export{}
	err = it.iso.Run(ctx, DefaultLimits.toRuntime(), func() error {
		ns := it.iso.Namespace(it.modules[module])
		defer it.iso.Free(ns)
		ok = it.iso.ForEachProperty(ns, func(name string, v runtime.Value) bool {
			defer it.iso.Free(v)
			exports[name] = it.classifyExport(v)
			return true
		})
		return nil
	})
	return exports, ok && err == nil, cmp.Or(ctx.Err(), loadErr)
}

// classifyExport recognises an async function by its class, which scripts do not change by
// accident.
func (it *interpreter) classifyExport(v runtime.Value) Export {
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
