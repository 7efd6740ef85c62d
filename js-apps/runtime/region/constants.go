package region

import (
	"reflect"
	"sync"
	"unsafe"
)

// Constants and function pointers are the same in every region. They are made while packages are
// initialised: first by the rewritten engine, then by the host.

// maxConstantBytes bounds the engine's texts and globals, with the host's constants.
const maxConstantBytes = 192 << 10

// constantBytes is the beginning of every region. The plain engine reads it in place, through
// integers. The race detector's check of pointers allows that only in a variable without pointers.
var constantBytes [maxConstantBytes]byte

// constants says what is in constantBytes.
var constants struct {
	used    uintptr
	rare    Span               // of the globals that few calls read
	globals map[uintptr][]byte // the engine's variables, by their offsets
	isFinal bool
}

// Install is called by the rewritten engine. Its texts begin at Guard, and its globals end at end.
// Those from rare on are read by few calls.
func Install(f Form, texts string, rare, end uintptr) {
	constants.rare = Span{rare, int(end - rare)}
	form, handleOffset = f, 0
	copy(constantBytes[Guard:], texts)
	constants.used, constants.globals = end, map[uintptr][]byte{}
}

// PlaceGlobal is called by the rewritten engine for each variable that it has in the region. The
// variable is read when the first region is made, so the host can still change it.
//
//go:noinline
func PlaceGlobal(at uintptr, variable unsafe.Pointer, size uintptr) {
	constants.globals[at] = unsafe.Slice((*byte)(variable), size)
}

// finalConstants returns the pages of a region from the offset Guard on.
var finalConstants = sync.OnceValue(func() []byte {
	constants.isFinal = true
	for at, variable := range constants.globals {
		copy(constantBytes[at:], variable)
	}
	return constantBytes[Guard:roundUp(constants.used, PageSize)]
})

// restoreConstants undoes what a damaged engine may have written to those of a masked region. Half
// of them are Unicode's tables, which wait until a call needs them.
func (r *Region) restoreConstants() {
	r.copyConstants(Guard, constants.rare.At)
	r.copyConstants(constants.rare.End(), constants.used)
	r.RareAreStale = true
}

// RestoreRare restores the rest of the constants.
//
//go:noinline
func (r *Region) RestoreRare() {
	r.copyConstants(constants.rare.At, constants.rare.End())
	r.RareAreStale = false
}

func (r *Region) copyConstants(from, to uintptr) {
	copy(r.mapping[Guard+from:], constantBytes[from:to])
}

func addConstant(content []byte) uintptr {
	if constants.isFinal {
		panic("a constant of the JavaScript engine comes after the first isolate")
	}
	at := roundUp(constants.used, 8)
	constants.used = at + uintptr(len(content))
	copy(constantBytes[at:constants.used], content)
	if form == Plain {
		return uintptr(unsafe.Pointer(&constantBytes[at]))
	}
	return at
}

// Constant returns the engine's pointer to a copy of v, which must have no pointer of Go.
func Constant[T any](v T) uintptr {
	return addConstant(unsafe.Slice((*byte)(unsafe.Pointer(&v)), unsafe.Sizeof(v)))
}

// ConstantText returns the engine's pointer to a text and a NUL.
func ConstantText(text string) uintptr { return addConstant(append([]byte(text), 0)) }

// ReadConstantText returns a text to which one of the engine's globals points.
func ReadConstantText(p uintptr) string {
	r := Region{Mask: ^uintptr(0), space: space{extent: ^uintptr(0)}}
	if form != Plain {
		r.Mem, r.extent = unsafe.Pointer(&constantBytes), maxConstantBytes
	}
	n := 0
	for r.Bytes(p, n+1)[n] != 0 {
		n++
	}
	return string(r.Bytes(p, n))
}

// table has all functions of one signature that the rewritten engine can call through a pointer.
// Such a pointer is first plus an index.
type table struct {
	functions reflect.Value // a slice
	first     uintptr
}

var (
	tables = map[reflect.Type]table{}
	// plainFunctions is for the collector, which cannot see the plain engine's pointers.
	plainFunctions []any
)

// DeclareTable is called by the rewritten engine with the address of each of its tables.
func DeclareTable(functions any, first uintptr) {
	slice := reflect.ValueOf(functions).Elem()
	tables[slice.Type().Elem()] = table{slice, first}
}

// FuncPointer returns the engine's pointer to a function of the host. A damaged engine can call
// that function at any time, with any arguments but the first.
func FuncPointer[F any](f F) uintptr {
	if form == Plain {
		plainFunctions = append(plainFunctions, f)
		return *(*uintptr)(unsafe.Pointer(&f))
	}
	if constants.isFinal {
		panic("a callback of the JavaScript engine comes after the first isolate")
	}
	t := tables[reflect.TypeFor[F]()]
	t.functions.Set(reflect.Append(t.functions, reflect.ValueOf(f)))
	return t.first + uintptr(t.functions.Len()-1)
}

// Func returns the function to which one of the engine's globals points.
func Func[F any](pointer uintptr) F {
	if form == Plain {
		return *(*F)(unsafe.Pointer(&pointer))
	}
	t := tables[reflect.TypeFor[F]()]
	return t.functions.Index(int(pointer - t.first)).Interface().(F)
}
