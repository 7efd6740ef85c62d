package api

import (
	"bytes"
	"crypto/rand"
	"errors"
	"slices"

	"concordat/js-apps/api/internal/whatwg"
	"concordat/js-apps/runtime"
)

// webFunctions serve the modules of package web, whose install.js has their types. Applications
// cannot reach them.
var webFunctions = []hostFunction{
	newHostFunction("load", 1, loadWebModule),
	newHostFunction("isNamed", 1, isNamed),
	newHostFunction("encodeUTF8", 1, strToBuf),
	newHostFunction("decodeUTF8", 2, decodeUTF8),
	newHostFunction("parseURL", 3, parseURL),
	newHostFunction("fillRandom", 1, markUncacheable(fillRandom)),
	newHostFunction("className", 1, className),
	newHostFunction("tracksLength", 1, tracksLength),
	newHostFunction("lookUpZone", 2, lookUpZone),
	newHostFunction("ignore", 1, warnOfIgnored),
}

// installWebGlobals adds a getter for each web global, which loads its code at the first use.
func (it *interpreter) installWebGlobals() bool {
	i := it.iso
	if whatwg.Compile() != nil {
		return false
	}
	exports, natives := whatwg.Load(i, "install"), newFunctionObject(i, webFunctions)
	defer i.Free(exports)
	defer i.Free(natives)
	if exports.IsException() || natives.IsException() {
		return false
	}
	install := i.GetText(exports, "install")
	defer i.Free(install)
	it.preloadWeb = new(i.GetText(exports, "preload"))
	return !i.Call(install, runtime.Undefined, natives).IsException()
}

// preloadWebGlobals loads the globals that the modules of this call name, so that the baseline has
// them. To load URL takes longer than most handlers run. If the app has broken what a global needs,
// its first use fails as well, so the exception is dropped here.
func (it *interpreter) preloadWebGlobals() {
	if it.preloadWeb != nil && it.iso.Call(*it.preloadWeb, runtime.Undefined).IsException() {
		it.iso.DropException()
	}
}

func isNamed(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	text, ok := i.Text(args[0])
	if !ok {
		return runtime.Exception
	}
	loader := &owningInterpreter(i).loader
	return runtime.Bool(slices.ContainsFunc(loader.loaded, func(module string) bool {
		source, _ := loader.readSource(module)
		return bytes.Contains(source, []byte(text))
	}))
}

func loadWebModule(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	name, ok := i.Text(args[0])
	if !ok {
		return runtime.Exception
	}
	return whatwg.Load(i, name)
}

// maxWebChunkBytes bounds what one call decodes or fills, and so its time and host memory.
const maxWebChunkBytes = 64 << 10

func decodeUTF8(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	data, _ := i.Bytes(args[0])
	flush := i.ToBool(args[1]) && len(data) <= maxWebChunkBytes
	text, read, valid := whatwg.DecodeUTF8(data[:min(len(data), maxWebChunkBytes)], flush)
	return arrayArgument(i, []any{string(text), read, valid})
}

func fillRandom(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	data, _ := i.Bytes(args[0])
	if len(data) > maxWebChunkBytes {
		return runtime.Bool(false)
	}
	_, _ = rand.Read(data) // it never fails
	return runtime.Bool(true)
}

// urlWorkFactor estimates the bytes that the parser holds for each byte of its input.
const urlWorkFactor = 32

// parseURL gets a URL, then "base" or the name of an attribute to set, then its value.
func parseURL(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	var texts [3]string
	for k := range texts {
		text, ok := i.Text(args[k])
		if !ok {
			return runtime.Exception
		}
		texts[k] = text
	}
	input, part, value := texts[0], texts[1], texts[2]
	work := int64(min(len(input)+len(value), 2*whatwg.MaxURLBytes)) * urlWorkFactor
	granted := i.ChargeHost(work)
	defer i.ChargeHost(-work)
	if !granted {
		return i.ThrowOutOfMemory()
	}
	var u whatwg.URL
	var err error
	if part == "base" {
		u, err = whatwg.ParseURL(input, value)
	} else {
		u, err = whatwg.SetURLPart(input, part, value)
	}
	switch {
	case !i.CheckTime():
		return runtime.Exception
	case errors.Is(err, whatwg.ErrLongURL):
		return i.Throw(runtime.RangeError, err.Error())
	case err != nil:
		return runtime.Null
	}
	return buildArray(i, len(u), func(k int) runtime.Value { return i.String(u[k]) })
}

func className(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	return i.ClassName(args[0])
}

func tracksLength(i *runtime.Isolate, _ runtime.Value, args []runtime.Value) runtime.Value {
	return runtime.Bool(i.TracksLength(args[0]))
}
