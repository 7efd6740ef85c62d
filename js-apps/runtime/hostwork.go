package runtime

import lib "modernc.org/libquickjs"

// CheckTime is for a host function that works long without running the script. After false the
// time or the context has ended, and the function must return Exception: the script cannot catch
// it.
func (i *Isolate) CheckTime() bool {
	i.run.polls = pollsPerClockRead
	if !i.mustStop() {
		return true
	}
	ptrAt[lib.TJSContext](i, i.ctx).Finterrupt_counter = 0
	i.ThrowUncatchable(interruptedMessage)
	return false
}

// Delete removes a property, if it can be removed.
func (i *Isolate) Delete(obj Value, name Name) {
	if lib.XJS_DeleteProperty(i.tls, i.ctx, lib.TJSValue(obj), i.atoms[name], 0) < 0 {
		i.DropException()
	}
}
