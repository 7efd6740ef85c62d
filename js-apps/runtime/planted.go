//go:build planted

package runtime

import (
	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// With the build tag planted, which needs a confined engine, each isolate has a global object of
// that name. Its functions give a script what the worst defect of the engine would. Their
// arguments are numbers or big integers.

// plantedFault gets its first argument as it is, and the first three as numbers.
type plantedFault func(i *Isolate, v Value, n [3]uintptr) Value

var plantedFaults = []struct {
	name string
	call plantedFault
}{
	{"read", func(i *Isolate, _ Value, n [3]uintptr) Value {
		return Value(lib.XJS_NewBigUint64(i.tls, i.ctx, lib.XPlantedRead(i.tls, n[0])))
	}},
	{"write", func(i *Isolate, _ Value, n [3]uintptr) Value {
		lib.XPlantedWrite(i.tls, n[0], uint64(n[1]))
		return Undefined
	}},
	{"copy", func(i *Isolate, _ Value, n [3]uintptr) Value {
		lib.XPlantedCopy(i.tls, n[0], n[1], uint64(n[2]))
		return Undefined
	}},
	{"call", func(i *Isolate, _ Value, n [3]uintptr) Value {
		lib.XPlantedCall(i.tls, n[0], i.ctx, n[1])
		return Undefined
	}},
	{"recurse", func(i *Isolate, _ Value, _ [3]uintptr) Value {
		return Int64(int64(lib.XPlantedRecursion(i.tls, 0)))
	}},
	{"addressOf", func(_ *Isolate, v Value, _ [3]uintptr) Value { return Int64(int64(v.ptr())) }},
	{"heapStart", func(i *Isolate, _ Value, _ [3]uintptr) Value {
		return Int64(int64(i.arena.chunks[0].At))
	}},
	{"heapEnd", func(i *Isolate, _ Value, _ [3]uintptr) Value { return Int64(int64(i.arena.cur)) }},
	{"host", func(i *Isolate, _ Value, n [3]uintptr) Value { // forges a host function's number
		return i.newPlantedFunction(callPointer, int(n[0]))
	}},
	{"move", func(i *Isolate, _ Value, _ [3]uintptr) Value {
		i.region.Move()
		return Undefined
	}},
	{"moveAlways", func(i *Isolate, _ Value, _ [3]uintptr) Value {
		i.planted.movesAlways = true
		return Undefined
	}},
}

type plantedState struct{ movesAlways bool }

// beforeAllocation moves a masked region wherever it could grow, so that a stale pointer faults.
func (s plantedState) beforeAllocation(i *Isolate) {
	if s.movesAlways {
		i.region.Move()
	}
}

var plantedPointer = region.FuncPointer(engineCallPlanted)

func engineCallPlanted(tls *libc.TLS, _ uintptr, _ lib.TJSValue, _ int32, argv uintptr,
	magic int32) lib.TJSValue {
	i := isolateOf(tls)
	args, result := *ptrAt[[3]Value](i, argv), i.pushResults() // the engine pads the arguments
	defer i.popResults(result)
	var numbers [3]uintptr
	for k, v := range args {
		if kind := i.TypeOf(v); kind == "number" || kind == "bigint" {
			lib.XJS_ToInt64Ext(i.tls, i.ctx, result, lib.TJSValue(v))
			numbers[k] = *ptrAt[uintptr](i, result)
		}
	}
	return lib.TJSValue(plantedFaults[magic].call(i, args[0], numbers))
}

func (i *Isolate) newPlantedFunction(pointer uintptr, magic int) Value {
	return Value(lib.XJS_NewCFunction2(i.tls, i.ctx, pointer, toScratch(i, "planted"), 3,
		lib.EJS_CFUNC_generic_magic, int32(magic)))
}

var namePlanted = NewName("planted")

func (i *Isolate) plantFaults() {
	global, planted := i.Global(), i.NewObject()
	defer i.Free(global)
	for k, fault := range plantedFaults {
		i.SetText(planted, fault.name, i.newPlantedFunction(plantedPointer, k))
	}
	i.Define(global, namePlanted, planted, Configurable)
}
