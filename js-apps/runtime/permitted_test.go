package runtime

import (
	"errors"
	"testing"

	lib "modernc.org/libquickjs"

	"concordat/tests/fixture"
)

var (
	countCallName = NewName("countCall")
	countCall     = Register(func(i *Isolate, _ Value, _ []Value) Value {
		*i.State.(*int)++
		return Undefined
	})
)

// The engine names a function as a damaged script would. What one isolate was given, the next
// lacks.
func TestEngineCallsOnlyFunctionsThatItWasGiven(t *testing.T) {
	for _, c := range []struct {
		given  bool
		number int32
		calls  int
	}{
		{true, int32(countCall), 1}, {false, int32(countCall), 0},
		{true, -1, 0}, {true, int32(len(funcs)), 0}, {true, 1<<16 + int32(countCall), 0},
	} {
		i, calls := fixture.Must(New())(t), 0
		defer i.Close()
		i.State = &calls
		err := i.Run(t.Context(), generous, func() error {
			if c.given {
				i.NewFunction(countCall, countCallName, 0)
			}
			engineCall(i.tls, i.ctx, lib.TJSValue(Undefined), 0, 0, c.number)
			return nil
		})
		if refused := errors.Is(err, errNotPermitted) && i.IsDead(); calls != c.calls ||
			refused != (c.calls == 0) {
			t.Errorf("%+v: %d calls, %v", c, calls, err)
		}
	}
}
