package api

import (
	"errors"

	"concordat/js-apps/erasure"
	"concordat/js-apps/runtime"
	"concordat/ledger/refusal"
)

// ErasureView serves concordat.erasure.
type ErasureView interface {
	// Erasure returns the session of the call, which is on Host.Tx.
	Erasure() *erasure.Session
}

// Names of concordat.erasure, and of the status of an erasure.
var (
	nameErasure      = runtime.NewName("erasure")
	nameErasureState = runtime.NewName("state")
	nameErasureTxID  = runtime.NewName("transactionId")
	nameErasedAt     = runtime.NewName("erasedAt")
	nameCompletedAt  = runtime.NewName("completedAt")
	nameHasKey       = runtime.NewName("hasKey")
)

var erasureFunctions = []hostFunction{
	newHostFunction("seal", 2, requireArgs(2, withSubject(sealForSubject))),
	newHostFunction("open", 1, requireArgs(1, withErasure(openSealed))),
	newHostFunction("erase", 1, requireArgs(1, withSubject(eraseSubject))),
	newHostFunction("status", 1, requireArgs(1, withSubject(erasureStatus))),
	newHostFunction("subjectId", 1, requireArgs(1, withSubject(subjectIDBuffer))),
	newHostFunction("table", 1, requireArgs(1, newErasableTable)),
}

// erasureCall is one call of a function of concordat.erasure. None of them runs a script.
type erasureCall struct {
	it      *interpreter
	session *erasure.Session
	this    runtime.Value
	args    []runtime.Value
	subject erasure.SubjectID // set by withSubject
}

// withErasure admits the handlers of the application that members voted for, and charges what the
// transaction grows by.
func withErasure(f func(erasureCall) runtime.Value) runtime.HostFunc {
	return markImpure(func(i *runtime.Isolate, this runtime.Value,
		args []runtime.Value) runtime.Value {
		it := owningInterpreter(i)
		c := it.call
		if c.host.Erasure == nil {
			return i.Throw(runtime.TypeError, "Only a handler on a node or in a test has erasable data")
		}
		if c.host.Restrict != nil {
			return i.Throw(runtime.TypeError, "A custom endpoint has no erasable data")
		}
		if c.erasure == nil {
			c.erasure = c.host.Erasure.Erasure()
		}
		result := f(erasureCall{it: it, session: c.erasure, this: this, args: args})
		if !result.IsException() && !it.chargeTx() {
			i.Free(result)
			return i.ThrowOutOfMemory()
		}
		return result
	})
}

// withSubject is withErasure for a function whose first argument is the name of a subject. It
// converts nothing: as texts, all objects and all missing fields would be one subject.
func withSubject(f func(erasureCall) runtime.Value) runtime.HostFunc {
	return withErasure(func(c erasureCall) runtime.Value {
		if !c.args[0].IsString() {
			return c.it.iso.Throw(runtime.TypeError, "The subject must be a string")
		}
		name, ok := c.it.iso.Text(c.args[0])
		if !ok {
			return runtime.Exception
		}
		var err error
		if c.subject, err = c.session.SubjectID(name); err != nil {
			return c.throw(err)
		}
		return f(c)
	})
}

// throw reports an error of the session. A script cannot catch the lack of the keyring, which it
// might take for an erasure.
func (c erasureCall) throw(err error) runtime.Value {
	message := "Failed to use erasable data: " + err.Error()
	if errors.Is(err, refusal.ErrNoKeyring) || errors.Is(err, erasure.ErrDisabled) ||
		errors.Is(err, erasure.ErrFull) {
		return c.it.throwHostError(message) // which also shows the caller what members must do
	}
	return c.it.iso.Throw(runtime.TypeError, message)
}

// sealArgument seals the second argument, and passes the result to use.
func (c erasureCall) sealArgument(use func(sealed []byte) runtime.Value) runtime.Value {
	i := c.it.iso
	value, ok := i.Bytes(c.args[1])
	if !ok {
		return i.Throw(runtime.TypeError, "The value must be an ArrayBuffer or a view of one")
	}
	held := int64(len(value) + erasure.Overhead)
	defer c.it.chargeHost(-held)
	if !c.it.chargeHost(held) {
		return i.ThrowOutOfMemory()
	}
	i.PinMemory() // the cipher reads the script's memory
	sealed, err := c.session.Seal(c.subject, value)
	i.UnpinMemory()
	if err != nil {
		return c.throw(err)
	}
	return use(sealed)
}

// open returns a value as an ArrayBuffer, or undefined once its subject is erased.
func (c erasureCall) open(sealed []byte) runtime.Value {
	i, held := c.it.iso, int64(len(sealed))
	defer c.it.chargeHost(-held)
	if !c.it.chargeHost(held) {
		return i.ThrowOutOfMemory()
	}
	i.PinMemory() // the cipher may read the script's memory
	value, ok, err := c.session.Open(sealed)
	i.UnpinMemory()
	switch {
	case err != nil:
		return c.throw(err)
	case !ok:
		return runtime.Undefined
	}
	return i.NewBuffer(value)
}

// sealForSubject implements concordat.erasure.seal(subject, value).
func sealForSubject(c erasureCall) runtime.Value { return c.sealArgument(c.it.iso.NewBuffer) }

// openSealed implements concordat.erasure.open(sealed).
func openSealed(c erasureCall) runtime.Value {
	sealed, ok := c.it.iso.Bytes(c.args[0])
	if !ok {
		return c.it.iso.Throw(runtime.TypeError,
			"The sealed value must be an ArrayBuffer or a view of one")
	}
	return c.open(sealed)
}

// eraseSubject implements concordat.erasure.erase(subject).
func eraseSubject(c erasureCall) runtime.Value {
	hadKey, err := c.session.Erase(c.subject)
	if err != nil {
		return c.throw(err)
	}
	return runtime.Bool(hadKey)
}

// erasureStatus implements concordat.erasure.status(subject).
func erasureStatus(c erasureCall) runtime.Value {
	status, err := c.session.Status(c.subject)
	if err != nil {
		return c.throw(err)
	}
	i := c.it.iso
	b := buildObject(i)
	b.set(nameErasureState, i.String(string(status.State)))
	if !status.Transaction.IsZero() {
		b.set(nameErasureTxID, i.String(status.Transaction.String()))
	}
	if status.State != erasure.None {
		b.set(nameErasedAt, runtime.Int64(status.ErasedAt))
	}
	if status.State == erasure.Complete {
		b.set(nameCompletedAt, runtime.Int64(status.CompletedAt))
	}
	// Code that compares or prints a status sees the same as in 0.5.0, unless that would mislead.
	flags := int32(runtime.Plain)
	if !status.HasKey || status.State == erasure.None {
		flags &^= runtime.Enumerable
	}
	return completeOrFree(i, b.obj, i.Define(b.obj, nameHasKey, runtime.Bool(status.HasKey), flags))
}

// subjectIDBuffer implements concordat.erasure.subjectId(subject).
func subjectIDBuffer(c erasureCall) runtime.Value { return c.it.iso.NewBuffer(c.subject[:]) }

// touchedSubject reports whether the call has sealed, opened or erased anything.
func (c *callState) touchedSubject() bool { return c.erasure != nil && c.erasure.HasTouched() }

// detailsForLog returns the text of an exception, unless that may quote erasable data.
func (c *callState) detailsForLog(d *Details) string {
	if c.touchedSubject() && !c.host.LogsErasable {
		return "the exception is left out, because the call has used erasable data"
	}
	return d.String()
}
