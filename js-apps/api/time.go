package api

import (
	"math"
	"time"

	"concordat/js-apps/runtime"
)

// TimeView serves concordat.now and concordat.schedule. The script sees the text of an error.
type TimeView interface {
	// Now returns the time of the transaction, the same at each call.
	Now() (time.Time, error)
	// Schedule adds a job to the transaction. The body is JSON, or empty.
	Schedule(at time.Time, path string, body []byte) error
}

var timeFunctions = []hostFunction{
	newHostFunction("now", 0, requireNoArgs(markImpure(transactionTime))),
	newHostFunction("schedule", 2, requireArgsBetween(2, 3, markImpure(scheduleJob))),
}

func transactionTime(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	view := owningInterpreter(i).call.host.Time
	if view == nil {
		return i.Throw(runtime.InternalError, "Only a request has a time: ask for it in a handler")
	}
	now, err := view.Now()
	if err != nil {
		return i.Throw(runtime.InternalError, "Failed to get the time: "+err.Error())
	}
	return runtime.Int64(now.UnixMilli())
}

// scheduleJob implements concordat.schedule(time, path, body).
func scheduleJob(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	it := owningInterpreter(i)
	host := it.call.host
	if host.Time == nil || host.Access != AppRW {
		return i.Throw(runtime.TypeError, "Only the handler of a readwrite endpoint can schedule")
	}
	if host.Restrict != nil {
		return i.Throw(runtime.TypeError, "A custom endpoint cannot schedule")
	}
	if i.TypeOf(args[0]) != "number" && !i.IsDate(args[0]) || !args[1].IsString() {
		return i.Throw(runtime.TypeError,
			"The time must be a Date or milliseconds since 1970, and the path a string")
	}
	at, ok := jobTime(i, args[0])
	if !ok {
		return runtime.Exception
	}
	path, ok := i.Text(args[1])
	if !ok {
		return runtime.Exception
	}
	body, ok := jobBody(i, firstArgument(args[2:]))
	if !ok {
		return runtime.Exception
	}
	id, err := addJob(host.Time, at, path, []byte(body))
	if err != nil {
		return i.Throw(runtime.TypeError, "Failed to schedule: "+err.Error())
	}
	if !it.chargeTx() {
		return i.ThrowOutOfMemory()
	}
	return toScriptValue(i, id)
}

// addJob returns the job's id, or Undefined if the view knows none.
func addJob(view TimeView, at time.Time, path string, body []byte) (any, error) {
	if withIDs, ok := view.(JobsView); ok {
		id, err := withIDs.AddJob(at, path, body)
		return id.String(), err
	}
	return Undefined{}, view.Schedule(at, path, body)
}

// jobTime rounds up. What is no time becomes the zero time, which Schedule refuses. !ok means that
// an exception is pending.
func jobTime(i *runtime.Isolate, v runtime.Value) (at time.Time, ok bool) {
	millis, ok := i.ToFloat(v)
	if millis >= 0 && millis <= 1<<53 {
		at = time.UnixMilli(int64(math.Ceil(millis)))
	}
	return at, ok
}

// jobBody returns a value as JSON, and "" for undefined. !ok means that an exception is pending.
func jobBody(i *runtime.Isolate, v runtime.Value) (text string, ok bool) {
	if v.IsUndefined() {
		return "", true
	}
	return requireJSON(i, v, "The body")
}
