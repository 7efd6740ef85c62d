package runtime

import (
	"math"
	"strings"

	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// Source returns the source of a module by its absolute name ("/dir/file.js").
type Source func(name string) ([]byte, bool)

// Bytecode has the compiled modules of one application, by absolute name, so that further isolates
// need not compile them. Only Load fills and reads it. The engine trusts bytecode, so it must never
// come from elsewhere.
type Bytecode interface {
	Get(name string) ([]byte, bool)
	Put(name string, code []byte)
}

// moduleLoader has the sources and bytecode from which an isolate loads modules.
type moduleLoader struct {
	source Source
	code   Bytecode
}

// SetModules sets the source of imports. code may be nil.
func (i *Isolate) SetModules(source Source, code Bytecode) {
	i.modules = moduleLoader{source: source, code: code}
}

// Normalize resolves a module name, as written in the module base. Only names with a leading dot
// are relative. Only leading "./" and "../" are resolved, and "../" above the root is kept, so that
// no module has the name. This is the engine's own rule, except that "x.js" and "/x.js" have the
// same result.
func Normalize(base, name string) string {
	if !strings.HasPrefix(name, ".") {
		return withLeadingSlash(name)
	}
	dir := base[:max(strings.LastIndexByte(base, '/'), 0)]
	for {
		if rest, ok := strings.CutPrefix(name, "./"); ok {
			name = rest
			continue
		}
		rest, ok := strings.CutPrefix(name, "../")
		if !ok || dir == "" {
			break
		}
		cut := strings.LastIndexByte(dir, '/')
		if last := dir[cut+1:]; last == "." || last == ".." {
			break
		}
		dir, name = dir[:max(cut, 0)], rest
	}
	if dir == "" {
		return withLeadingSlash(name)
	}
	return withLeadingSlash(dir + "/" + name)
}

func withLeadingSlash(name string) string {
	if strings.HasPrefix(name, "/") {
		return name
	}
	return "/" + name
}

var (
	normalizePointer = region.FuncPointer(engineNormalize)
	loadPointer      = region.FuncPointer(engineLoad)
)

func (i *Isolate) goString(p uintptr) string { return string(i.region.Text(p, math.MaxInt)) }

func engineNormalize(tls *libc.TLS, _, base, name, _ uintptr) uintptr {
	i := isolateOf(tls)
	return i.newCString(Normalize(i.goString(base), i.goString(name)))
}

// engineLoad loads an imported module. If it fails it leaves no exception, as CCF's loader does:
// the importing module then "fails to compile" with null.
func engineLoad(tls *libc.TLS, _, name, _ uintptr) uintptr {
	i := isolateOf(tls)
	m, ok := i.LoadModule(i.goString(name))
	if !ok || m.IsException() {
		i.DropException()
		return 0
	}
	defer i.Free(m) // the context's list of modules keeps it
	return m.ptr()
}

// LoadModule compiles a module and everything it imports; !ok means that there is no such module.
// It runs no code of them.
func (i *Isolate) LoadModule(name string) (m Value, ok bool) {
	defer i.release(i.hold(len(name)))
	i.watchdog.loading.Add(1)
	defer i.watchdog.loading.Add(-1)
	if i.modules.code != nil {
		if code, ok := i.modules.code.Get(name); ok {
			return i.ReadModule(code), true
		}
	}
	if i.modules.source == nil {
		return Undefined, false
	}
	source, ok := i.modules.source(name)
	if !ok {
		return Undefined, false
	}
	m = i.CompileModule(name, source)
	if !m.IsException() && i.modules.code != nil {
		if code, ok := i.WriteModule(m); ok {
			i.modules.code.Put(name, code)
		}
	}
	return m, true
}

// CompileModule compiles source and loads its imports.
func (i *Isolate) CompileModule(name string, source []byte) Value {
	return i.evalSource(name, source, lib.MJS_EVAL_TYPE_MODULE|lib.MJS_EVAL_FLAG_COMPILE_ONLY)
}

// Eval runs a script in the global scope.
func (i *Isolate) Eval(name, source string) Value {
	return i.evalSource(name, []byte(source), lib.MJS_EVAL_TYPE_GLOBAL)
}

func (i *Isolate) evalSource(name string, source []byte, flags int32) Value {
	if Refuses(source) {
		i.end(ErrForeign)
	}
	cname := i.newCString(name)
	if cname == 0 {
		return Exception
	}
	defer i.freeBlock(cname)
	// withCString cannot be used: compiling loads other modules, which would overwrite the text.
	text, ok := i.mapText(source)
	if !ok {
		return i.ThrowOutOfMemory()
	}
	defer i.unmapText(text)
	return Value(lib.XJS_Eval(i.tls, i.ctx, text.At, lib.Tsize_t(len(source)), cname, flags))
}

// WriteModule returns the bytecode of a compiled module.
func (i *Isolate) WriteModule(m Value) ([]byte, bool) {
	size := i.pushResults()
	defer i.popResults(size)
	p := lib.XJS_WriteObject(i.tls, i.ctx, size, lib.TJSValue(m), lib.MJS_WRITE_OBJ_BYTECODE)
	if p == 0 {
		i.DropException()
		return nil, false
	}
	defer i.freeBlock(p)
	return append([]byte(nil), i.region.Bytes(p, int(*ptrAt[lib.Tsize_t](i, size)))...), true
}

// ReadModule loads bytecode from WriteModule in this process.
func (i *Isolate) ReadModule(code []byte) Value {
	p := lib.Xjs_malloc(i.tls, i.ctx, lib.Tsize_t(len(code)))
	if p == 0 {
		return Exception
	}
	defer i.freeBlock(p)
	copy(i.region.Bytes(p, len(code)), code)
	m := Value(lib.XJS_ReadObject(i.tls, i.ctx, p, lib.Tsize_t(len(code)),
		lib.MJS_READ_OBJ_BYTECODE))
	if m.IsException() {
		return m
	}
	i.noteFrames(m)
	if lib.XJS_ResolveModule(i.tls, i.ctx, lib.TJSValue(m)) < 0 {
		i.Free(m)
		return Exception
	}
	return m
}

// Evaluate links a module and runs its top level. The result is a promise, which is rejected if the
// top level threw, or Exception if linking failed.
func (i *Isolate) Evaluate(m Value) Value {
	return Value(lib.XJS_EvalFunction(i.tls, i.ctx, lib.TJSValue(i.Dup(m))))
}

// Namespace returns the object with a module's exports.
func (i *Isolate) Namespace(m Value) Value {
	return Value(lib.XJS_GetModuleNamespace(i.tls, i.ctx, m.ptr()))
}
