package api

import (
	"strings"

	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
)

// rights are the rights of a script to a table.
type rights struct {
	read, write bool
	// why is the end of the message for a refused call.
	why string
}

// Prefixes that decide the class of a table (docs/spec/javascript.md, ccf.kv).
const (
	prefixPublic   = "public:"
	prefixReserved = "ccf."
	prefixInternal = "ccf.internal."
	prefixGov      = "ccf.gov."
)

const restrictionsPage = "https://microsoft.github.io/CCF/main/audit/read_write_restrictions.html"

// contextNames has the name of each Access in messages.
var contextNames = [...]string{
	AppRW: "application", AppRO: "read-only application",
	GovRO: "read-only governance", GovRW: "read-write governance",
}

// reserved reports whether the name may not be used at all, with CCF's text for that.
func reserved(name string) (string, bool) {
	bare := strings.TrimPrefix(name, prefixPublic)
	if !strings.HasPrefix(bare, prefixReserved) || strings.HasPrefix(bare, prefixInternal) ||
		strings.HasPrefix(bare, prefixGov) {
		return "", false
	}
	return "Map name '" + bare + "' includes disallowed reserved prefix 'ccf.'", true
}

// matrix returns the rights in the access matrix of CCF's documentation.
func matrix(a Access, name string) rights {
	bare, public := strings.CutPrefix(name, prefixPublic)
	switch {
	case strings.HasPrefix(bare, prefixInternal):
		return rights{read: public}
	case strings.HasPrefix(bare, prefixGov):
		return rights{read: public, write: public && a == GovRW}
	case a == AppRW:
		return rights{read: true, write: true}
	case a == AppRO:
		return rights{read: true}
	case a == GovRW: // governance keeps data about an application in public tables
		return rights{write: public}
	}
	return rights{}
}

// rightsOf returns the rights of the matrix, limited by the host.
func (h *Host) rightsOf(name string) rights {
	r := matrix(h.Access, name)
	r.why = explain(h.Access, r)
	if h.Restrict == nil {
		return r
	}
	if x := h.Restrict(name); x.NoRead && r.read || x.NoWrite && r.write {
		r.read, r.write, r.why = r.read && !x.NoRead, r.write && !x.NoWrite, x.Explanation
	}
	return r
}

func explain(a Access, r rights) string {
	word := "inaccessible"
	switch {
	case r.read && r.write:
		return ""
	case r.read && a == AppRO: // the most frequent case: the tables of a read-only endpoint
		return whyReadOnly
	case r.read:
		word = "read-only"
	case r.write:
		word = "write-only"
	}
	return explanation(a, word)
}

var whyReadOnly = explanation(AppRO, "read-only")

func explanation(a Access, word string) string {
	return "This table is " + word + " in current (" + contextNames[a] +
		") execution context. See " +
		restrictionsPage + " for more detail."
}

// historicalWhy is the explanation for every table of a historical state.
const historicalWhy = "All tables are read-only during historical transaction."

// historicalRights returns those to a table of a historical state: the public ones and the
// application's private ones can be read.
func (h *Host) historicalRights(name string) rights {
	r := matrix(AppRO, name)
	if !r.read {
		r.why = explain(h.Access, r)
		return r
	}
	r.write, r.why = false, historicalWhy
	if h.Restrict != nil {
		if x := h.Restrict(name); x.NoRead {
			r.read, r.why = false, x.Explanation
		}
	}
	return r
}

// handle is the table of a KV handle, which scripts cannot change. Rights are checked at each call,
// so that a handle from an earlier request has the rights of the present one.
type handle struct {
	name string
	// state is set for the tables of a historical state, with its call.
	state *State
	call  *call
}

// open returns the table of a handle in the present call.
func (c *call) open(h *handle) (*table, error) {
	if h.state != nil {
		tx, err := c.past(h.state)
		if err != nil {
			return nil, err
		}
		return &table{name: h.name, m: tx.Map(h.name), rights: c.host.historicalRights(h.name)}, nil
	}
	for k := range c.tables {
		if c.tables[k].name == h.name {
			return &c.tables[k], nil
		}
	}
	c.tables = append(c.tables, table{name: h.name, rights: c.host.rightsOf(h.name)})
	return &c.tables[len(c.tables)-1], nil
}

// past returns the transaction for a historical state. The previous one is left to the garbage
// collector, not released: the script may still iterate over it.
func (c *call) past(s *State) (*kv.Tx, error) {
	if s.Tx != nil {
		return s.Tx, nil
	}
	if c.opened.state != s {
		tx, err := s.Begin()
		if err != nil {
			return nil, err
		}
		c.opened.state, c.opened.tx = s, tx
	}
	return c.opened.tx, nil
}

var (
	nameKV           = runtime.NewName("kv")
	nameMapName      = runtime.NewName("_map_name")
	nameSize         = runtime.NewName("size")
	nameErrorMessage = runtime.NewName("_error_msg")
)

// method is one method of a KV handle, in the order of the properties.
type method struct {
	name   runtime.Name
	args   int
	writes bool
	id     runtime.FuncID // the method
	denied runtime.FuncID // its replacement where it is not allowed
}

type kvFunc func(i *runtime.Isolate, c *call, this runtime.Value, t *table,
	args []runtime.Value) runtime.Value

var methods = []method{
	kvMethod("has", 1, false, keyed(kvHas)),
	kvMethod("get", 1, false, keyed(kvGet)),
	kvMethod("forEach", 1, false, kvForEach),
	kvMethod("getVersionOfPreviousWrite", 1, false, keyed(kvVersion)),
	kvMethod("set", 2, true, kvSet),
	kvMethod("delete", 1, true, keyed(kvDelete)),
	kvMethod("clear", 0, true, kvClear),
}

var sizeGetter = runtime.Register(guarded("size", 0, false, kvSize))

func kvMethod(name string, args int, writes bool, f kvFunc) method {
	m := method{name: runtime.NewName(name), args: args, writes: writes}
	m.id = runtime.Register(guarded(name, args, writes, f))
	m.denied = runtime.Register(denied(m.name, name))
	return m
}

// guarded finds the table of this and checks the right to it, whatever handle the function was
// taken from.
func guarded(name string, args int, writes bool, f kvFunc) runtime.HostFunc {
	return func(i *runtime.Isolate, this runtime.Value, argv []runtime.Value) runtime.Value {
		it := of(i)
		h, ok := it.handleOf(this)
		if !ok {
			return runtime.Exception
		}
		if h.state != nil && h.call != it.call {
			return i.Throw(runtime.TypeError,
				"Historical state of an earlier request is no longer available")
		}
		t, err := it.call.open(h)
		if err != nil {
			return it.fatal("Failed to open a historical state: " + err.Error())
		}
		if writes && !t.rights.write || !writes && !t.rights.read {
			why := t.rights.why
			if name == "size" {
				why = "" // CCF has no explanation for this accessor
			}
			return i.Throw(runtime.TypeError, refusal(name, t.name, why))
		}
		if len(argv) != args {
			return i.Throw(runtime.TypeError, countError(len(argv), args, args))
		}
		it.impure = true
		if t.m == nil { // only now: an unused handle has no effect on the transaction
			t.m = it.call.host.Tx.Map(t.name)
		}
		if touch := it.call.host.Touch; touch != nil && h.state == nil {
			touch(name, t.name, touched(i, argv))
		}
		if !it.chargeTx() { // the overhead of the operation before
			return i.ThrowOutOfMemory()
		}
		return f(i, it.call, this, t, argv)
	}
}

// chargeTx counts what the transaction has grown by, which is outside the script's heap.
func (it *interp) chargeTx() bool {
	c := it.call
	if c.host.Meter == nil || c.host.Tx == nil {
		return true
	}
	return it.chargeWrite(c.host.Tx.Bytes() - c.txBytes)
}

// chargeWrite counts bytes before the transaction takes them.
func (it *interp) chargeWrite(bytes int64) bool {
	it.call.txBytes += bytes
	return it.iso.ChargeHost(bytes)
}

// touched returns the first argument, if it is a buffer.
func touched(i *runtime.Isolate, args []runtime.Value) []byte {
	if len(args) == 0 {
		return nil
	}
	key, _ := i.Buffer(args[0])
	return key
}

func refusal(method, table, why string) string {
	return `Cannot call "` + method + `" on table named ` + table + ". " + why
}

// handleOf returns the handle of an object. A plain object with a _map_name also stands for that
// table, as in CCF. It gives no right that ccf.kv does not.
func (it *interp) handleOf(this runtime.Value) (*handle, bool) {
	i := it.iso
	if v, ok := i.Slot(this); ok {
		return v.(*handle), true
	}
	if !this.IsObject() {
		i.Throw(runtime.InternalError, "Internal: Unable to access MapHandle")
		return nil, false
	}
	v := i.Get(this, nameMapName)
	defer i.Free(v)
	if v.IsException() {
		return nil, false
	}
	name, ok := textOf(i, v)
	if !ok {
		return nil, false
	}
	if text, bad := reserved(name); bad {
		it.fatal(text)
		return nil, false
	}
	return &handle{name: name}, true
}

// denied throws the handle's explanation for the method.
func denied(prop runtime.Name, name string) runtime.HostFunc {
	return func(i *runtime.Isolate, this runtime.Value, _ []runtime.Value) runtime.Value {
		h, ok := of(i).handleOf(this)
		if !ok {
			return runtime.Exception
		}
		return i.Throw(runtime.TypeError, refusal(name, h.name, deniedReason(i, this, prop)))
	}
}

func deniedReason(i *runtime.Isolate, this runtime.Value, prop runtime.Name) string {
	f := i.Get(this, prop)
	defer i.Free(f)
	if !f.IsObject() {
		return ""
	}
	why := i.Get(f, nameErrorMessage)
	defer i.Free(why)
	if !why.IsString() {
		return ""
	}
	text, _ := textOf(i, why)
	return text
}

// tables returns the object ccf.kv.
func (it *interp) tables() runtime.Value {
	return it.iso.NewExotic(func(name string) runtime.Value {
		return it.tableNamed(name, func(name string) (*handle, rights) {
			return &handle{name: name}, it.call.host.rightsOf(name)
		})
	})
}

// tableNamed returns the handle for a name. A reserved name ends the call.
func (it *interp) tableNamed(name string, open func(name string) (*handle, rights)) runtime.Value {
	name = crossing(it.iso, name)
	if text, bad := reserved(name); bad {
		return it.fatal(text)
	}
	return it.newHandle(open(name))
}

// usualRights returns those to a table of the application itself.
func usualRights(a Access) rights {
	r := matrix(a, "")
	r.why = explain(a, r)
	return r
}

// keepHandle makes the form of handles with the usual rights.
func (it *interp) keepHandle() bool {
	return it.iso.Keep(keptHandle, it.slowHandle(&handle{}, usualRights(it.call.host.Access)))
}

// newHandle makes the object for a table. The script can change its properties, but their effect
// depends only on the slot.
func (it *interp) newHandle(h *handle, r rights) runtime.Value {
	if i := it.iso; !it.call.gov && h.state == nil && r == usualRights(it.call.host.Access) {
		return i.CopySlot(i.Kept(keptHandle), h, i.String(h.name))
	}
	return it.slowHandle(h, r)
}

// slowHandle adds the properties one by one.
func (it *interp) slowHandle(h *handle, r rights) runtime.Value {
	i := it.iso
	obj := i.NewSlot(h)
	if obj.IsException() {
		return obj
	}
	ok := i.Set(obj, nameMapName, i.String(h.name))
	for k := range methods {
		m := &methods[k]
		allowed := r.read && !m.writes || r.write && m.writes
		ok = ok && i.Set(obj, m.name, it.methodFunction(k, allowed, r.why))
	}
	ok = ok && i.DefineGetter(obj, nameSize, runtime.Dup(i.Kept(keptSize)), 0)
	if !ok {
		i.Free(obj)
		return runtime.Exception
	}
	return obj
}

func (it *interp) methodFunction(k int, allowed bool, why string) runtime.Value {
	i, m := it.iso, &methods[k]
	if allowed {
		return runtime.Dup(i.Kept(keptMethods + k))
	}
	if why == whyReadOnly {
		return i.Index(i.Kept(keptDenied), k)
	}
	return deniedFunction(i, m, why, runtime.Plain)
}

// deniedFunction replaces a method. Where handles share it, no script can change its message for
// others.
func deniedFunction(i *runtime.Isolate, m *method, why string, flags int32) runtime.Value {
	f := i.NewFunction(m.denied, m.name, m.args)
	if !f.IsException() {
		i.Define(f, nameErrorMessage, i.String(why), flags)
	}
	return f
}

// keyed serves the methods with a key as their only argument.
func keyed(f func(i *runtime.Isolate, c *call, t *table, key []byte) runtime.Value) kvFunc {
	return func(i *runtime.Isolate, c *call, _ runtime.Value, t *table,
		args []runtime.Value) runtime.Value {
		key, ok := i.Buffer(args[0])
		if !ok {
			return i.Throw(runtime.TypeError, wantBuffer)
		}
		i.Hold() // the store reads the key under its locks
		defer i.Release()
		return f(i, c, t, key)
	}
}

func kvHas(_ *runtime.Isolate, _ *call, t *table, key []byte) runtime.Value {
	return runtime.Bool(t.m.Has(key))
}

func kvGet(i *runtime.Isolate, _ *call, t *table, key []byte) runtime.Value {
	value, ok := t.m.GetInto(of(i).buf[:], key)
	if !ok {
		return runtime.Undefined
	}
	return i.NewBuffer(value)
}

func kvVersion(_ *runtime.Isolate, _ *call, t *table, key []byte) runtime.Value {
	seqno, ok := t.m.Version(key)
	if !ok {
		return runtime.Undefined
	}
	return runtime.Int64(int64(seqno))
}

// maxWritten bounds the writes of a call, which are outside the script's heap. A larger transaction
// would not be sequenced.
const maxWritten = 256 << 20

func kvSet(i *runtime.Isolate, c *call, this runtime.Value, t *table,
	args []runtime.Value) runtime.Value {
	key, ok1 := i.Buffer(args[0])
	value, ok2 := i.Buffer(args[1])
	if !ok1 || !ok2 {
		return i.Throw(runtime.TypeError, wantBuffers)
	}
	if c.written += len(key) + len(value); c.written > maxWritten {
		return i.Throw(runtime.RangeError, "A request can write at most "+itoa(maxWritten)+" bytes")
	}
	if !of(i).chargeWrite(int64(len(key) + len(value))) {
		return i.ThrowOutOfMemory()
	}
	t.m.Put(key, value)
	return runtime.Dup(this)
}

func kvDelete(i *runtime.Isolate, _ *call, t *table, key []byte) runtime.Value {
	if !of(i).chargeWrite(int64(len(key))) {
		return i.ThrowOutOfMemory()
	}
	t.m.Delete(key)
	return runtime.Undefined
}

func kvClear(i *runtime.Isolate, _ *call, _ runtime.Value, t *table,
	_ []runtime.Value) runtime.Value {
	i.Hold() // a refusal writes to the engine's memory, under the store's locks
	cleared := t.m.ClearWithin(of(i).chargeWrite)
	i.Release()
	if !cleared {
		return i.ThrowOutOfMemory()
	}
	return runtime.Undefined
}

func kvSize(_ *runtime.Isolate, _ *call, _ runtime.Value, t *table,
	_ []runtime.Value) runtime.Value {
	return runtime.Int64(int64(t.m.Size()))
}

// kvForEach visits the entries at the time of the call. Changes by the callback are not seen.
func kvForEach(i *runtime.Isolate, _ *call, this runtime.Value, t *table,
	args []runtime.Value) runtime.Value {
	if !i.IsFunction(args[0]) {
		return i.Throw(runtime.TypeError, "Argument must be a function")
	}
	callback, m := args[0], t.m // args and t may be invalid after the first callback
	result := runtime.Undefined
	m.ForEach(func(key, value []byte) bool {
		k, v := i.NewBuffer(key), i.NewBuffer(value)
		defer i.Free(k)
		defer i.Free(v)
		if k.IsException() || v.IsException() {
			result = runtime.Exception
			return false
		}
		r := i.Call(callback, runtime.Undefined, v, k, this)
		if r.IsException() {
			result = r
			return false
		}
		i.Free(r)
		return true
	})
	return result
}
