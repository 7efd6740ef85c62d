package api

import "concordat/js-apps/runtime"

// objectBuilder makes an object property by property. If the memory ends anywhere, the result is
// that exception, and nothing of the object stays.
type objectBuilder struct {
	i   *runtime.Isolate
	obj runtime.Value // Exception after a failure
}

func buildObject(i *runtime.Isolate) objectBuilder { return objectBuilder{i, i.NewObject()} }

// set adds a property, and takes v over.
func (b *objectBuilder) set(name runtime.Name, v runtime.Value) {
	b.obj = completeOrFree(b.i, b.obj, b.i.Set(b.obj, name, v))
}

// buildArray makes an array of n elements. If the memory ends anywhere, the result is that
// exception, and nothing of the array stays.
func buildArray(i *runtime.Isolate, n int, element func(k int) runtime.Value) runtime.Value {
	array := i.NewArray()
	for k := 0; k < n && !array.IsException(); k++ {
		array = completeOrFree(i, array, i.Append(array, k, element(k)))
	}
	return array
}
