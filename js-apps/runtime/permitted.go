package runtime

import "fmt"

// permittedFuncs says, by FuncID, for which functions the host has made an object in one isolate.
// The engine keeps the numbers in its own memory, where a damaged script can change them.
type permittedFuncs []bool

// errNotPermitted ends an isolate whose engine names any other function.
var errNotPermitted = fmt.Errorf("%w: it called a host function that it was not given", ErrCrashed)

// permitFunc lets the engine call a function for as long as the isolate lives.
func (i *Isolate) permitFunc(id FuncID) {
	if missing := len(funcs) - len(i.permitted); missing > 0 {
		i.permitted = append(i.permitted, make(permittedFuncs, missing)...)
	}
	i.permitted[id] = true
}

// permittedFunc returns the function with a number that comes from the engine, or ends the isolate.
func (i *Isolate) permittedFunc(number int32) HostFunc {
	if number < 0 || int(number) >= len(i.permitted) || !i.permitted[number] {
		i.end(errNotPermitted)
	}
	return funcs[number]
}
