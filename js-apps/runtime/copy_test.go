package runtime

import (
	"context"
	"testing"

	lib "modernc.org/libquickjs"

	"concordat/tests/fixture"
)

var (
	nameForm   = NewName("form")
	nameCopy   = NewName("copy")
	nameOther  = NewName("other")
	nameGetter = NewName("getter")
	formNames  = []Name{NewName("a"), NewName("b"), NewName("c"), NewName("d"), NewName("e")}
	fiveFunc   = Register(func(*Isolate, Value, []Value) Value { return Int(5) })
)

// withLimitedIsolate runs f in a new isolate, under limits.
func withLimitedIsolate(t testing.TB, l Limits, f func(i *Isolate)) {
	t.Helper()
	i := newTestIsolate(t)
	fixture.Check(t, i.Run(context.Background(), l, func() error { f(i); return nil }))
}

// newTemplate returns an object with texts and an accessor.
func newTemplate(i *Isolate) Value {
	form := i.NewObject()
	for _, n := range formNames {
		i.Set(form, n, i.String("form's "+n.String()))
	}
	i.DefineGetter(form, nameGetter, i.NewFunction(fiveFunc, nameGetter, 0), 0)
	return form
}

// A script cannot tell a copy from an object whose properties were added one by one, and what it
// does to a copy changes neither the template nor another copy.
func TestCopy(t *testing.T) {
	const all = `const seen = (o) => JSON.stringify(Object.entries(Object.getOwnPropertyDescriptors(o))) + o.getter + Object.isExtensible(o);
const before = seen(form);
const same = seen(copy).replaceAll("mine", "form's") === before;
`
	for change, want := range map[string]string{
		"":                                   "true a,b,c,d,e,getter",
		"copy.f = 1; copy.g = 1; copy.h = 1": "true a,b,c,d,e,getter,f,g,h",
		"delete copy.b; copy.b = 1":          "true a,c,d,e,getter,b",
		"copy.a = { copy }":                  "true a,b,c,d,e,getter",
		"Object.freeze(copy)":                "true a,b,c,d,e,getter",
		"Object.setPrototypeOf(copy, null)":  "true a,b,c,d,e,getter",
		"Object.defineProperty(copy, 'a', {enumerable: false})": "true a,b,c,d,e,getter",
	} {
		withIsolate(t, func(i *Isolate) {
			global, form := i.Global(), newTemplate(i)
			defer i.Free(global)
			i.Set(global, nameForm, form)
			i.Set(global, nameCopy, i.Copy(form, i.String("mine a"), i.String("mine b")))
			i.Set(global, nameOther, i.Copy(form))
			lib.XJS_RunGC(i.tls, i.rt) // it counts the references again
			v := i.Eval("<test>", all+change+`;
(same && seen(form) === before && seen(other) === before) + " " + Object.getOwnPropertyNames(copy)`)
			defer i.Free(v)
			if got, _ := i.Text(v); got != want {
				t.Errorf("after %q: %s, want %s", change, got, want)
			}
		})
	}
}

func TestCopySlot(t *testing.T) {
	withIsolate(t, func(i *Isolate) {
		form := i.NewSlot("form")
		i.Set(form, formNames[0], Int(1))
		one, other := i.CopySlot(form, "one"), i.CopySlot(form, "other", Int(2))
		for v, want := range map[Value]string{form: "form", one: "one", other: "other"} {
			if got, ok := i.Slot(v); !ok || got != want {
				t.Errorf("the slot has %v, want %s", got, want)
			}
		}
		fixture.Equal(t, i.Get(other, formNames[0]), Int(2),
			"the copy does not have the value it was given")
	})
}

// TestCopiesAreFreed: copies and the values they were given leave no memory behind, also when one
// could not be made.
func TestCopiesAreFreed(t *testing.T) {
	withIsolate(t, func(i *Isolate) {
		form := newTemplate(i)
		lost := func() {
			i.Free(i.Copy(form, i.String("a text"), i.NewObject()))
			i.Free(i.CopySlot(form, 1, i.NewArray()))
			failed := i.Copy(form, i.String("a text"),
				i.Throw(TypeError, "no value"), i.NewObject())
			if !failed.IsException() {
				t.Fatal("a copy was made without all its values")
			}
			i.DropException()
		}
		lost()
		before := i.HeapBytes()
		for range 1000 {
			lost()
		}
		fixture.Equal(t, i.HeapBytes(), before, "the size of the heap")
		i.Free(form)
	})
}

// When the heap is full, there is an exception and no half-made object.
func TestCopyWithoutMemory(t *testing.T) {
	withLimitedIsolate(t, Limits{HeapBytes: 1 << 20, StackBytes: 1 << 20, Time: generous.Time},
		func(i *Isolate) {
			form, list := newTemplate(i), i.NewArray()
			for n := 0; ; n++ {
				v := i.Copy(form, Int(int32(n)))
				if v.IsException() || !i.Append(list, n, v) {
					break
				}
			}
			e := i.Exception()
			i.ExtendLimits(generous.Time)
			if text, _ := i.Text(e); text != "InternalError: out of memory" {
				t.Errorf("the exception is %q", text)
			}
			i.Free(e)
			i.Free(list)
		})
}
