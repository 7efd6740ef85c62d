package api

import (
	"time"

	"concordat/js-apps/events"
	"concordat/js-apps/runtime"
)

var (
	nameEvents     = runtime.NewName("events")
	eventFunctions = []hostFunction{
		newHostFunction("emit", 2, requireArgsBetween(2, 3, markImpure(emitEvent))),
	}
)

// EventObserver lets the node add to an event in its transaction.
type EventObserver interface {
	// NoteEmitted is called after each event to an account.
	NoteEmitted(account string) error
}

// emitEvent implements concordat.events.emit(account, value, options).
func emitEvent(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	it := owningInterpreter(i)
	host := it.call.host
	if host.Time == nil || host.Access != AppRW {
		return i.Throw(runtime.TypeError, "Only the handler of a readwrite endpoint can emit")
	}
	if host.Restrict != nil {
		return i.Throw(runtime.TypeError, "A custom endpoint cannot emit")
	}
	if !args[0].IsString() {
		return i.Throw(runtime.TypeError, "Failed to emit: "+events.ErrAccount.Error())
	}
	in := argReader{i: i, values: args}
	account, value := readArg(&in, 0, toText), readArg(&in, 1, eventValue)
	keep := events.DefaultKeep
	if in.failed || len(args) == 3 && !args[2].IsUndefined() && !parseKeep(i, args[2], &keep) {
		return runtime.Exception
	}
	now, err := host.Time.Now()
	if err != nil {
		return i.Throw(runtime.InternalError, "Failed to get the time: "+err.Error())
	}
	err = events.Emit(host.Tx, account, []byte(value), now, keep)
	if err == nil && host.Events != nil {
		err = host.Events.NoteEmitted(account)
	}
	if err != nil {
		return i.Throw(runtime.TypeError, "Failed to emit: "+err.Error())
	}
	if !it.chargeTx() {
		return i.ThrowOutOfMemory()
	}
	return runtime.Undefined
}

func eventValue(i *runtime.Isolate, v runtime.Value) (text string, ok bool) {
	return requireJSON(i, v, "An event")
}

// requireJSON returns a value as JSON, or throws an error that begins with what. !ok means that an
// exception is pending.
func requireJSON(i *runtime.Isolate, v runtime.Value, what string) (text string, ok bool) {
	_, isBinary := i.Bytes(v)
	encoded := i.Stringify(v)
	defer i.Free(encoded)
	if encoded.IsException() {
		return "", false
	}
	if isBinary || !encoded.IsString() {
		i.Throw(runtime.TypeError, what+" must be a value that JSON can hold")
		return "", false
	}
	return i.Text(encoded)
}

// parseKeep refuses other options: a misspelt one would let events expire early. !ok means that an
// exception is pending.
func parseKeep(i *runtime.Isolate, options runtime.Value, keep *time.Duration) (ok bool) {
	const wanted = "The options must be a plain object with the number keepSeconds"
	if !i.IsPlain(options, i.Retained(objectProtoIndex)) && !i.IsPlain(options, runtime.Null) {
		i.Throw(runtime.TypeError, wanted)
		return false
	}
	ok = true
	return i.ForEachProperty(options, func(name string, v runtime.Value) bool {
		defer i.Free(v)
		switch {
		case v.IsException():
			ok = false
		case name == "keepSeconds" && v.IsUndefined():
		case name == "keepSeconds" && i.TypeOf(v) == "number":
			seconds, _ := i.ToFloat(v)
			*keep = 0 // which Emit refuses
			if seconds > 0 && seconds <= events.MaxKeep.Seconds() {
				*keep = time.Duration(seconds * float64(time.Second))
			}
		default:
			i.Throw(runtime.TypeError, wanted)
			ok = false
		}
		return ok
	}) && ok
}
