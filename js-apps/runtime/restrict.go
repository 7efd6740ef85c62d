package runtime

import (
	"errors"
	"sync/atomic"
)

// ErrForeign ends an isolate that was given a source which Restrict does not permit.
var ErrForeign = errors.New("this program runs no code that others wrote, because its JavaScript engine is not confined")

// restriction has the function of Restrict, or nil.
var restriction atomic.Pointer[func(source string) bool]

// Restrict lets the isolates of this process compile only the sources that permits accepts, or all
// sources for nil. The result restores the rule from before. Every source passes this check before
// the engine sees it, since even compiling may reach a defect of the engine.
func Restrict(permits func(source string) bool) (restore func()) {
	next := &permits
	if permits == nil {
		next = nil
	}
	before := restriction.Swap(next)
	return func() { restriction.Store(before) }
}

// Refuses reports whether compiling a source would end an isolate with ErrForeign.
func Refuses[T string | []byte](source T) bool {
	permits := restriction.Load()
	return permits != nil && !(*permits)(string(source))
}
