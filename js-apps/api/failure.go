package api

import (
	"strings"

	"concordat/js-apps/runtime"
	"concordat/ledger/base/escape"
)

// maxConstructorBytes bounds Failure.Constructor.
const maxConstructorBytes = 128

// takeException removes the pending exception. It returns its parts and its constructor's name.
func (it *interpreter) takeException() (d *Details, constructor string) {
	i := it.iso
	e := i.Exception()
	defer i.Free(e)
	d = it.describeException(i.Dup(e))
	if !i.IsError(e) {
		return d, ""
	}
	defer i.DropException() // of a getter
	class := i.GetText(e, "constructor")
	defer i.Free(class)
	if !class.IsObject() {
		return d, ""
	}
	name := i.GetText(class, "name")
	defer i.Free(name)
	if name.IsString() {
		constructor, _ = i.Text(name)
	}
	return d, escape.Prefix(constructor, maxConstructorBytes)
}

// Kind returns one of a few fixed words for the failure. It is "Error" for any thrown Error.
func (f *Failure) Kind() string {
	switch {
	case f.TimedOut:
		return "Timeout"
	case f.Details == nil && strings.HasPrefix(f.HTTPMessage, "Invalid endpoint function return"):
		return "InvalidResponse"
	case f.Details == nil:
		return "CallFailed"
	case f.Details.Trace != nil || f.Constructor != "":
		return "Error"
	case f.Details.Reason == outOfMemory || f.Details.Reason == limitReason(runtime.ErrOutOfStack):
		return "InternalError"
	}
	return "ThrownValue"
}
