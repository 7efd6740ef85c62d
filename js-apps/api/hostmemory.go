package api

import "concordat/js-apps/runtime"

// A script makes the host hold memory outside its heap: what its transaction grows by, the lists
// of its visits, and the names of its tables. The Meter counts that. A script that one member can
// run, such as a ballot, may also hold no more than as much again as its heap.

// hostMemory is what the host holds for one call.
type hostMemory struct {
	bytes   int64
	limit   int64 // 0 for none
	txBytes int64 // of the transaction, as far as they were charged
	// longNames has one copy of each long name of a table, however many handles have it.
	longNames map[string]string
}

// newScriptMemory returns the count for a governance script. One that may write carries out what
// members have decided, and has only the limit of writes.
func newScriptMemory(h *Host, l Limits) hostMemory {
	if h.Access != GovRO || h.Tx == nil {
		return hostMemory{}
	}
	return hostMemory{limit: int64(min(l.HeapBytes, 1<<62)), txBytes: h.Tx.Bytes()}
}

// chargeHost counts more bytes, or fewer. After false the function must throw.
func (it *interpreter) chargeHost(bytes int64) bool {
	m := &it.call.memory
	m.bytes += bytes
	if m.limit != 0 && m.bytes > m.limit {
		it.iso.AddUsage(runtime.Usage{OutOfHeap: true})
		return false
	}
	return it.iso.ChargeHost(bytes)
}

// chargeTx counts what the transaction has grown by.
func (it *interpreter) chargeTx() bool {
	c := it.call
	if c.host.Tx == nil || c.host.Meter == nil && c.memory.limit == 0 {
		return true
	}
	return it.chargeWrite(c.host.Tx.Bytes() - c.memory.txBytes)
}

// chargeWrite counts bytes before the transaction takes them.
func (it *interpreter) chargeWrite(bytes int64) bool {
	it.call.memory.txBytes += bytes
	return it.chargeHost(bytes)
}

// nestedMeter charges a call for a second isolate that works for it.
type nestedMeter struct {
	caller  *runtime.Isolate
	charged int64
}

// charge is the runtime.Meter of that isolate. With 0 it gives all back.
func (m *nestedMeter) charge(bytes int64) bool {
	more := bytes - m.charged
	m.charged = bytes
	return m.caller.ChargeHost(more)
}

// maxUnchargedName is about what a handle takes of the heap, which so bounds all shorter names.
const maxUnchargedName = 128

// retainName returns the name of a table for a handle, which outlives the script's own copy. After
// false the function must throw.
func (it *interpreter) retainName(name string) (string, bool) {
	m := &it.call.memory
	if len(name) <= maxUnchargedName {
		return name, true
	}
	if known, ok := m.longNames[name]; ok {
		return known, true
	}
	if !it.chargeHost(int64(len(name))) {
		return "", false
	}
	if m.longNames == nil {
		m.longNames = map[string]string{}
	}
	m.longNames[name] = name
	return name, true
}
