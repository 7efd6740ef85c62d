// Package whatwg implements the globals of the web's standards: URL, TextEncoder and the others.
// The classes are JavaScript, so the engine's limits and its reset cover them. Go has what would be
// slow or long there.
package whatwg

import (
	"context"
	_ "embed"
	"sync/atomic"
	"time"

	"concordat/js-apps/runtime"
)

var (
	//go:embed js/install.js
	installSource string
	//go:embed js/base64.js
	base64Source string
	//go:embed js/clone.js
	cloneSource string
	//go:embed js/console.js
	consoleSource string
	//go:embed js/crypto.js
	cryptoSource string
	//go:embed js/encoding.js
	encodingSource string
	//go:embed js/exception.js
	exceptionSource string
	//go:embed js/intl.js
	intlSource string
	//go:embed js/params.js
	paramsSource string
	//go:embed js/url.js
	urlSource string
)

var sources = map[string]string{
	"install": installSource, "base64": base64Source, "clone": cloneSource,
	"console": consoleSource, "crypto": cryptoSource, "encoding": encodingSource,
	"exception": exceptionSource, "intl": intlSource, "params": paramsSource, "url": urlSource,
}

// modulePrefix has no slash in front, so no application can import a module or take its name.
const modulePrefix = "concordat:"

// compiled holds a map from the names of sources to their bytecode, once Compile has succeeded.
var compiled atomic.Value

var compileLimits = runtime.Limits{HeapBytes: 16 << 20, StackBytes: 1 << 20, Time: time.Minute}

// Compile prepares the modules for Load, unless that is done. It has an isolate of its own, so
// that the first request of a process needs no more heap than later ones.
func Compile() error {
	if compiled.Load() != nil {
		return nil
	}
	i, err := runtime.New()
	if err != nil {
		return err
	}
	defer i.Close()
	return i.Run(context.Background(), compileLimits, func() error {
		modules := map[string][]byte{}
		for name, source := range sources {
			code, ok := i.WriteModule(i.CompileModule(modulePrefix+name, []byte(source)))
			if !ok {
				return runtime.ErrNoMemory
			}
			modules[name] = code
		}
		compiled.Store(modules)
		return nil
	})
}

// Load runs a module of the folder js, and returns its exports. Compile must have succeeded.
func Load(i *runtime.Isolate, name string) runtime.Value {
	module := i.ReadModule(compiled.Load().(map[string][]byte)[name])
	if module.IsException() {
		return module
	}
	defer i.Free(module)
	result := i.Evaluate(module)
	if result.IsException() {
		return result
	}
	defer i.Free(result)
	switch {
	case !i.CheckTime(): // the promise has made a time-out into an ordinary exception
		return runtime.Exception
	case i.PromiseState(result) == runtime.Rejected:
		return i.ThrowValue(i.PromiseResult(result))
	case i.PromiseState(result) != runtime.Fulfilled: // the engine could not even reject it
		return i.Throw(runtime.InternalError, runtime.ErrOutOfStack.Error())
	}
	return i.Namespace(module)
}
