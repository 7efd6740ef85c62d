package api

import "concordat/js-apps/runtime"

// An erasable table is an ordinary one whose keys are the ids of subjects, and whose values are
// sealed for them.

var erasableTableMethods = []hostFunction{
	erasableTableMethod("has", 1, false, erasableHas),
	erasableTableMethod("get", 1, false, erasableGet),
	erasableTableMethod("set", 2, true, erasableSet),
	erasableTableMethod("delete", 1, true, erasableDelete),
}

// newErasableTable implements concordat.erasure.table(table). Like a KV handle, the result is only
// a name, so a module may take it while it loads.
func newErasableTable(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	h, ok := owningInterpreter(i).rangeTable(args[0])
	if !ok {
		return runtime.Exception
	}
	table := i.NewSlot(h)
	if table.IsException() {
		return table
	}
	return completeOrFree(i, table, installFunctions(i, table, erasableTableMethods))
}

// erasableTableMethod checks the right to the table of this, as the method of a KV handle does.
func erasableTableMethod(name string, args int, writes bool,
	f func(erasureCall, *openTable) runtime.Value) hostFunction {
	method := func(c erasureCall) runtime.Value {
		slot, _ := c.it.iso.Slot(c.this)
		h, ok := slot.(*tableHandle)
		if !ok {
			return c.it.iso.Throw(runtime.TypeError, "Call "+name+" on a table of concordat.erasure")
		}
		t, ok := c.it.permittedTable(h, name, writes)
		if !ok || !c.it.beginAccess(h, t, name, nil) {
			return runtime.Exception
		}
		return f(c, t)
	}
	return newHostFunction(name, args, requireArgs(args, withSubject(method)))
}

func erasableGet(c erasureCall, t *openTable) runtime.Value {
	sealed, ok := t.m.GetInto(c.it.buf[:], c.subject[:])
	if !ok {
		return runtime.Undefined
	}
	return c.open(sealed)
}

func erasableHas(c erasureCall, t *openTable) runtime.Value {
	value := erasableGet(c, t)
	if value.IsException() {
		return value
	}
	defer c.it.iso.Free(value)
	return runtime.Bool(!value.IsUndefined())
}

func erasableSet(c erasureCall, t *openTable) runtime.Value {
	return c.sealArgument(func(sealed []byte) runtime.Value {
		return putRow(c.it.iso, c.it.call, c.this, t, c.subject[:], sealed)
	})
}

func erasableDelete(c erasureCall, t *openTable) runtime.Value {
	return kvDelete(c.it.iso, c.it.call, t, c.subject[:])
}
