package api

import (
	"math"

	"concordat/js-apps/runtime"
	"concordat/ledger/padding"
)

var paddingFunctions = []hostFunction{newHostFunction("paddedJson", 2, requireArgs(2, paddedJSON))}

// paddedJSON takes a value that is longer than its block too: an exception would drop the writes
// of the request, depending on that value.
func paddedJSON(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	block, ok := i.ToFloat(args[1])
	if !ok {
		return runtime.Exception
	}
	if block != math.Trunc(block) || block < 1 || block > padding.MaxRowBlock {
		return i.Throw(runtime.RangeError,
			"bytes must be a whole number from 1 to "+itoa(padding.MaxRowBlock))
	}
	s := stringifyJSON(i, args[0])
	defer i.Free(s)
	switch {
	case s.IsException():
		return s
	case !s.IsString():
		return i.Throw(runtime.TypeError, "the value has no form in JSON")
	}
	var small [512]byte
	text, ok := i.AppendText(small[:0], s)
	if !ok {
		return runtime.Exception
	}
	return i.NewBuffer(padding.JSON(text, int(block)))
}
