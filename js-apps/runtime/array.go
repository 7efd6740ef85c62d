package runtime

import (
	"slices"

	lib "modernc.org/libquickjs"
)

// NewArrayOf makes an array of values, and takes them over. The engine has no such function, and
// adds each element as it would any property, at several times the cost.
func (i *Isolate) NewArrayOf(values ...Value) Value {
	array, elements := Exception, uintptr(0)
	if !slices.ContainsFunc(values, Value.IsException) {
		if array = i.NewArray(); len(values) == 0 {
			return array
		}
	}
	if !array.IsException() {
		elements = lib.Xjs_malloc(i.tls, i.ctx, lib.Tsize_t(len(values))*valueBytes)
	}
	if elements == 0 {
		for _, v := range values {
			i.Free(v)
		}
		i.Free(array)
		return Exception
	}
	copy(sliceAt[Value](i, elements, len(values)), values)
	n := uint32(len(values))
	*ptrAt[arrayFields](i, array.ptr()+unionOffset) =
		arrayFields{size: n, values: elements, count: n}
	// The first property is length.
	*ptrAt[Value](i, ptrAt[lib.TJSObject](i, array.ptr()).Fprop) = Int(int32(n))
	return array
}

// arrayFields is what an array has in the union of its object.
type arrayFields struct {
	size   uint32
	values uintptr
	count  uint32
}

// valueBytes is the size of a Value.
const valueBytes = 16
