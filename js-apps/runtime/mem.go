package runtime

import (
	"reflect"

	lib "modernc.org/libquickjs"

	// Only the rewritten engine calls it, but lists of a program's packages must have it.
	_ "concordat/js-apps/runtime/clib"
	"concordat/js-apps/runtime/region"
)

// A script may have damaged its engine. So all that the host reads in the engine's memory is
// hostile, and so are the arguments of callbacks and the results of the engine's functions.

// The forms of the engine: see region.Form.
const (
	PlainForm  = region.Plain
	MaskedForm = region.Masked
	WideForm   = region.Wide
)

// Form says how the engine of this program is confined. PlainForm is not.
func Form() region.Form { return region.LinkedForm() }

// ptrAt returns the object to which one of the engine's pointers points. The region may move at any
// call of the engine, so the result must be dereferenced on the spot. A lint rule checks that.
func ptrAt[T any](i *Isolate, p uintptr) *T { return region.At[T](i.region, p) }

// sliceAt is ptrAt for n objects.
func sliceAt[T any](i *Isolate, p uintptr, n int) []T { return region.Slice[T](i.region, p, n) }

func sizeOf[T any]() uintptr { return reflect.TypeFor[T]().Size() }

func offsetOf[T any](field string) uintptr {
	f, ok := reflect.TypeFor[T]().FieldByName(field)
	if !ok {
		panic("the JavaScript engine has no field " + field)
	}
	return f.Offset
}

// unionOffset is where an object has what depends on its class.
var unionOffset = offsetOf[lib.TJSObject]("Fu")

// pageSize is the unit of mappings; sizes are rounded up to it.
const pageSize = region.PageSize

func roundUp(n, unit int) int { return (n + unit - 1) / unit * unit }

// resultBytes is room for what a function of the engine returns through pointers.
const resultBytes = 16

// pushResults returns a frame of resultBytes, which popResults frees.
func (i *Isolate) pushResults() uintptr { return i.region.PushFrame(resultBytes).At }

func (i *Isolate) popResults(p uintptr) { i.region.PopFrame(region.Span{At: p, Size: resultBytes}) }

// pushValues returns a frame with the arguments of a call.
func (i *Isolate) pushValues(values []Value) region.Span {
	frame := i.region.PushFrame(valueBytes * max(len(values), 1))
	copy(sliceAt[Value](i, frame.At, len(values)), values)
	return frame
}
