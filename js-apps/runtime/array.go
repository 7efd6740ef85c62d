package runtime

import (
	"slices"
	"unsafe"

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
	copy(unsafe.Slice(ptrAt[Value](elements), len(values)), values)
	obj := ptrAt[lib.TJSObject](array.ptr())
	list := &unsafe.Slice(unsafe.SliceData(obj.Fu.Farray[:]), 1)[0] // a member of a C union
	list.Fu.Fvalues, list.Fu1.Fsize, list.Fcount = elements, uint32(len(values)),
		uint32(len(values))
	*ptrAt[Value](obj.Fprop) = Int(int32(len(values))) // the first property is length
	return array
}

const valueBytes = lib.Tsize_t(unsafe.Sizeof(Value{}))
