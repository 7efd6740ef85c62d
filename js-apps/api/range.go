package api

import (
	"math"

	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
)

var rangeFunctions = []hostFunction{
	newHostFunction("range", 2, requireArgsBetween(1, 2, kvRange)),
}

// kvRange implements concordat.kv.range(table, options). The result is an array, so it is within
// the script's heap, later writes do not change it, and nothing of the store outlives the call.
func kvRange(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	it := owningInterpreter(i)
	h, ok := it.rangeTable(args[0])
	if !ok {
		return runtime.Exception
	}
	r := kv.Range{Limit: math.MaxInt32}
	// Getters of the options run scripts, so they come before the table is opened.
	if len(args) == 2 && !args[1].IsUndefined() && !parseRangeOptions(i, args[1], &r) {
		return runtime.Exception
	}
	t, ok := it.permittedTable(h, "range", false)
	if !ok || !it.beginAccess(h, t, "range", nil) {
		return runtime.Exception
	}
	if r.Limit == 0 {
		return i.NewArray()
	}
	page := readPage(i, t.m, r)
	if !page.IsException() && !it.chargeTx() {
		i.Free(page)
		return i.ThrowOutOfMemory()
	}
	return page
}

// commonPageEntries is the size of a page up to which the list of its entries does not grow.
const commonPageEntries = 32

// readPage returns the array of a range's entries. The first Exception ends the list, and becomes
// the result.
func readPage(i *runtime.Isolate, m *kv.Map, r kv.Range) runtime.Value {
	entries := make([]runtime.Value, 0, min(r.Limit, commonPageEntries))
	r.Proceed = func() bool {
		ok := i.CheckTime()
		if !ok {
			entries = append(entries, runtime.Exception)
		}
		return ok
	}
	m.Range(r, func(key, value []byte) bool {
		entry := i.NewArrayOf(i.NewBuffer(key), i.NewBuffer(value))
		entries = append(entries, entry)
		return !entry.IsException()
	})
	return i.NewArrayOf(entries...)
}

// rangeTable returns the table for a name or for a KV handle, which may be of a historical state.
func (it *interpreter) rangeTable(v runtime.Value) (*tableHandle, bool) {
	i := it.iso
	slot, _ := i.Slot(v)
	if h, ok := slot.(*tableHandle); ok {
		return h, true
	}
	if !v.IsString() {
		i.Throw(runtime.TypeError, "The table must be a name, or a table of ccf.kv")
		return nil, false
	}
	return it.handleByName(v)
}

const rangeOptionNames = "prefix, after, limit and reverse"

// parseRangeOptions refuses all that it does not know: a misspelt prefix would select the whole
// table. !ok means that an exception is pending.
func parseRangeOptions(i *runtime.Isolate, options runtime.Value, r *kv.Range) (ok bool) {
	if !i.IsPlain(options, i.Retained(objectProtoIndex)) && !i.IsPlain(options, runtime.Null) {
		i.Throw(runtime.TypeError, "The options must be a plain object with "+rangeOptionNames)
		return false
	}
	ok = true
	return i.ForEachProperty(options, func(name string, v runtime.Value) bool {
		defer i.Free(v)
		if v.IsException() {
			ok = false
		} else if problem := setRangeOption(i, r, name, v); problem != "" {
			i.Throw(runtime.TypeError, problem)
			ok = false
		}
		return ok
	}) && ok
}

// setRangeOption returns what is wrong with an option, or "". undefined is the default of each.
func setRangeOption(i *runtime.Isolate, r *kv.Range, name string, v runtime.Value) string {
	var wanted string
	ok := false
	switch name {
	case "prefix":
		r.Prefix, ok = copyBytes(i, v)
		wanted = "an ArrayBuffer or a view of one"
	case "after":
		r.After, ok = copyBytes(i, v)
		wanted = "an ArrayBuffer or a view of one"
	case "limit":
		if i.TypeOf(v) == "number" {
			n, _ := i.ToFloat(v)
			ok = n >= 0 && n <= 1<<53 && n == math.Trunc(n)
			r.Limit = int(min(n, math.MaxInt32)) // more than any heap holds
		}
		wanted = "a whole number, 0 or more"
	case "reverse":
		r.Reverse, ok = v.IsBool() && v.BoolValue(), v.IsBool()
		wanted = "true or false"
	default:
		return "The options are " + rangeOptionNames + ", not " + name
	}
	if ok || v.IsUndefined() {
		return ""
	}
	return "The option " + name + " must be " + wanted
}

// copyBytes copies the content of a buffer or a view, which a later getter could change. The copy
// is nil only for other values.
func copyBytes(i *runtime.Isolate, v runtime.Value) ([]byte, bool) {
	b, ok := i.Bytes(v)
	if !ok {
		return nil, false
	}
	return append([]byte{}, b...), true
}
