package api

import (
	"crypto/rand"
	"encoding/binary"
	"log/slog"
	"strings"

	"concordat/js-apps/runtime"
)

// Names of the globals.
var (
	nameCCF     = runtime.NewName("ccf")
	nameConsole = runtime.NewName("console")
	nameSNP     = runtime.NewName("snp_attestation")
	nameMath    = runtime.NewName("Math")
	nameRandom  = runtime.NewName("random")
	nameDate    = runtime.NewName("Date")
	nameNow     = runtime.NewName("now")
	nameUTC     = runtime.NewName("UTC")
	nameParse   = runtime.NewName("parse")
	nameProto   = runtime.NewName("prototype")
	nameCtor    = runtime.NewName("constructor")

	nameObject     = runtime.NewName("Object")
	nameArray      = runtime.NewName("Array")
	nameUnderProto = runtime.NewName("__proto__")
)

// function is one host function as it is installed.
type function struct {
	name runtime.Name
	id   runtime.FuncID
	args int // Function.length
}

func fn(name string, args int, f runtime.HostFunc) function {
	return function{runtime.NewName(name), runtime.Register(f), args}
}

// exactly refuses any other number of arguments, with CCF's text.
func exactly(n int, f runtime.HostFunc) runtime.HostFunc {
	return between(n, n, f)
}

// between refuses fewer or more arguments, with CCF's text.
func between(least, most int, f runtime.HostFunc) runtime.HostFunc {
	return func(i *runtime.Isolate, this runtime.Value, args []runtime.Value) runtime.Value {
		if n := len(args); n < least || n > most {
			return i.Throw(runtime.TypeError, countError(n, least, most))
		}
		return f(i, this, args)
	}
}

func countError(n, least, most int) string {
	text := "Passed " + itoa(n) + " arguments, but expected "
	if least == most {
		return text + itoa(least)
	}
	return text + "between " + itoa(least) + " and " + itoa(most)
}

// impurely marks a function whose result depends on the request. A module that calls it while
// loading is loaded again for each request.
func impurely(f runtime.HostFunc) runtime.HostFunc {
	return func(i *runtime.Isolate, this runtime.Value, args []runtime.Value) runtime.Value {
		of(i).impure = true
		return f(i, this, args)
	}
}

// install defines functions as properties of an object, as an assignment would.
func install(i *runtime.Isolate, obj runtime.Value, functions []function) bool {
	for _, f := range functions {
		if !i.Set(obj, f.name, i.NewFunction(f.id, f.name, f.args)) {
			return false
		}
	}
	return true
}

// group makes an object of functions.
func group(i *runtime.Isolate, functions []function) runtime.Value {
	obj := i.NewObject()
	if obj.IsException() || !install(i, obj, functions) {
		i.Free(obj)
		return runtime.Exception
	}
	return obj
}

// installGlobals adds the globals of this kind of script.
func (it *interp) installGlobals(gov bool) bool {
	i := it.iso
	global := i.Global()
	defer i.Free(global)
	it.ccf = i.NewObject()
	if it.ccf.IsException() || !it.installCCF(gov) {
		return false
	}
	return i.Set(global, nameConsole, group(i, consoleFunctions)) &&
		i.Set(global, nameCCF, runtime.Dup(it.ccf)) &&
		i.Set(global, nameSNP, group(i, snpFunctions)) &&
		installEntropy(i, global) &&
		(gov && installGovDate(i, global) || !gov && installClock(i, global)) &&
		keepFunctions(i, gov)
}

// keepFunctions makes the functions that requests and KV handles share.
func keepFunctions(i *runtime.Isolate, gov bool) bool {
	ok := i.Keep(keptSize, i.NewFunction(sizeGetter, nameSize, 0))
	for k, m := range methods {
		ok = ok && i.Keep(keptMethods+k, i.NewFunction(m.id, m.name, m.args))
	}
	list := i.NewArray()
	for k := range methods {
		ok = ok && i.Append(list, k,
			deniedFunction(i, &methods[k], whyReadOnly, runtime.Enumerable))
	}
	return ok && i.Keep(keptDenied, list) && keepPrototypes(i) && (gov || keepForms(i))
}

// keepPrototypes keeps those that identify a plain object and a list.
func keepPrototypes(i *runtime.Isolate) bool {
	global := i.Global()
	defer i.Free(global)
	object, array := i.Get(global, nameObject), i.Get(global, nameArray)
	defer i.Free(object)
	defer i.Free(array)
	return i.Keep(keptObjectProto, i.Get(object, nameProto)) &&
		i.Keep(keptArrayProto, i.Get(array, nameProto))
}

// installCCF adds the members of ccf that do not depend on the request, in CCF's order.
func (it *interp) installCCF(gov bool) bool {
	i := it.iso
	ok := install(i, it.ccf, convertFunctions) &&
		i.Set(it.ccf, nameCrypto, group(i, cryptoFunctions)) &&
		i.Set(it.ccf, nameGov, group(i, govFunctions))
	if !gov {
		ok = ok && i.Set(it.ccf, nameConsensus, group(i, consensusFunctions)) &&
			i.Set(it.ccf, nameHistorical, group(i, historicalFunctions))
	}
	return ok
}

// installRequestGlobals adds the members of ccf that are new for every request. A reused
// interpreter still has the objects of earlier requests; they act on the present one.
func (it *interp) installRequestGlobals(c *call) bool {
	i := it.iso
	ok := i.Set(it.ccf, nameKV, it.tables())
	if c.gov {
		if c.host.Access == GovRW {
			ok = ok && install(i, it.ccf, applyFunctions) &&
				i.Set(it.ccf, nameNode, group(i, nodeFunctions)) &&
				i.Set(it.ccf, nameNetwork, group(i, networkFunctions))
		}
		return ok
	}
	if i.Kept(keptHandle) == (runtime.Value{}) {
		ok = ok && it.keepHandle()
	}
	return ok && i.Set(it.ccf, nameRPC, i.Copy(i.Kept(keptRPC)))
}

var randomFunction = runtime.Register(impurely(mathRandom))

// installEntropy replaces Math.random.
func installEntropy(i *runtime.Isolate, global runtime.Value) bool {
	math := i.Get(global, nameMath)
	defer i.Free(math)
	const flags = runtime.Writable | runtime.Configurable
	return i.Define(math, nameRandom, i.NewFunction(randomFunction, nameRandom, 0), flags)
}

// mathRandom returns a number with 52 bits of the system's entropy, or from a recorded seed.
func mathRandom(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	if c := of(i).call; c.host.Record != nil {
		return runtime.Float(float64(c.seeded()>>12) / (1 << 52))
	}
	var b [8]byte
	// crypto/rand.Read never fails: it ends the process instead.
	_, _ = rand.Read(b[:])
	return runtime.Float(float64(binary.LittleEndian.Uint64(b[:])>>12) / (1 << 52))
}

var (
	dateFunction = runtime.Register(newDate)
	nowFunction  = runtime.Register(impurely(dateNow))
)

// Values that an interpreter keeps for the host.
const (
	keptDate          = iota // the engine's own Date
	keptNow                  // and Date.now
	keptDateFunctions        // of the engine's own Date, for governance scripts
	keptSize                 // the getter of KV handles
	keptDenied               // replacements for the methods of KV handles of read-only tables
	keptObjectProto          // Object.prototype
	keptArrayProto           // Array.prototype

	// Forms, from which objects are copied.
	keptRequest
	keptCaller
	keptBody
	keptRPC
	keptHandle

	keptMethods // of KV handles, where they are allowed: the last ones
)

// installClock replaces Date by a constructor that records when a module reads the time while it
// loads. Scripts see no difference.
func installClock(i *runtime.Isolate, global runtime.Value) bool {
	const hidden = runtime.Writable | runtime.Configurable
	original := i.Get(global, nameDate)
	defer i.Free(original)
	wrapped := i.NewConstructor(dateFunction, nameDate, 7)
	proto := i.Get(original, nameProto)
	ok := i.Define(wrapped, nameProto, runtime.Dup(proto), 0) &&
		i.Define(wrapped, nameNow, i.NewFunction(nowFunction, nameNow, 0), hidden) &&
		i.Define(wrapped, nameParse, i.Get(original, nameParse), hidden) &&
		i.Define(wrapped, nameUTC, i.Get(original, nameUTC), hidden) &&
		i.Define(proto, nameCtor, runtime.Dup(wrapped), hidden) &&
		i.Define(global, nameDate, wrapped, hidden)
	i.Free(proto)
	return ok && i.Keep(keptDate, runtime.Dup(original)) &&
		i.Keep(keptNow, i.Get(original, nameNow))
}

// newDate implements Date(…) and new Date(…).
func newDate(i *runtime.Isolate, target runtime.Value, args []runtime.Value) runtime.Value {
	if len(args) == 0 || target.IsUndefined() {
		of(i).impure = true
	}
	original := i.Kept(keptDate)
	if target.IsUndefined() {
		return i.Call(original, runtime.Undefined, args...)
	}
	return i.Construct(original, target, args)
}

func dateNow(i *runtime.Isolate, this runtime.Value, _ []runtime.Value) runtime.Value {
	return i.Call(i.Kept(keptNow), this)
}

var consoleFunctions = []function{
	fn("log", 1, console(slog.LevelInfo)),
	fn("info", 1, console(slog.LevelInfo)),
	fn("warn", 1, console(slog.LevelError)),
	fn("error", 1, console(LevelFatal)),
}

// maxLogged bounds the output of one call. The output is outside the script's heap and ends on the
// disk, and even a member's ballot can print.
const maxLogged = 1 << 20

// console joins its arguments by one blank. Objects except errors appear as JSON, all other values
// as ToString makes them. The first line above the limit is replaced by one that says so, and no
// further line is printed.
func console(level slog.Level) runtime.HostFunc {
	return impurely(func(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
		c := of(i).call
		if c.logged > maxLogged {
			return runtime.Undefined
		}
		var line strings.Builder
		for k, a := range args {
			if k > 0 {
				line.WriteByte(' ')
			}
			text, ok := consoleText(i, a)
			if !ok {
				i.DropException()
				return i.Throw(runtime.TypeError, "value is not a string")
			}
			if c.logged += len(text) + 1; c.logged > maxLogged {
				line.Reset()
				line.WriteString("the rest of what this call prints is left out: it is over the limit of " + itoa(maxLogged) + " bytes")
				break
			}
			line.WriteString(text)
		}
		tag := "app"
		if c.gov {
			tag = "gov"
		}
		c.log(level, tag, line.String())
		return runtime.Undefined
	})
}

func consoleText(i *runtime.Isolate, v runtime.Value) (string, bool) {
	if !v.IsObject() || i.IsError(v) {
		return textOf(i, v)
	}
	s := i.Stringify(v)
	defer i.Free(s)
	if s.IsException() {
		return "", false
	}
	return textOf(i, s)
}

func (c *call) log(level slog.Level, tag, msg string) {
	if c.host.Log != nil {
		c.host.Log(level, tag, msg)
	}
}
