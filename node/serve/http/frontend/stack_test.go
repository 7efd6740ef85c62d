package frontend

import (
	"runtime/debug"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

//go:noinline
func panicWith(private *[2]uint64, word uint64) {
	private[0] = word
	panic("defect")
}

func TestAStackShowsNoArguments(t *testing.T) {
	defer func() {
		_ = recover()
		fixture.Contains(t, debug.Stack(), "panicWith(0x")
		stack := Stack()
		fixture.Contains(t, stack, "frontend.panicWith\n", "stack_test.go:")
		if strings.Contains(stack, "0x") {
			t.Errorf("the stack has values:\n%s", stack)
		}
	}()
	panicWith(new([2]uint64), 42)
}
