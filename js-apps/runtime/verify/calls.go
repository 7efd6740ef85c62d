package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

const (
	engineModule   = "modernc.org/libquickjs"
	runtimePackage = "concordat/js-apps/runtime"
)

// contract is what a function demands of its caller, and what it may do.
type contract uint8

const (
	forbidden    contract = iota
	takesState            // its first argument is the trusted state; it may move the region
	takesLibc             // its first argument is libc's state, and the others are numbers
	takesNumbers          // none of its arguments is an address
	copiesMemory          // its arguments are a destination, a source and a length
	neverReturns
)

// outsideFunctions is all that the engine may call directly, beside itself. These functions are
// trusted: read one before you add it.
var outsideFunctions = []struct {
	contract      contract
	prefix, names string
}{
	{takesState, runtimePackage + "/region.",
		"(*Region).Alloca (*Region).CheckDepth (*Region).RestoreRare (*Region).Seek MustOwn"},
	{takesState, runtimePackage + "/clib.", `Gettimeofday Localtime Memchr Memcmp Memmove Memset Modf
		Snprintf Strchr Strcmp Strlen Strrchr`},
	{takesLibc, "modernc.org/libc.", `Xacos Xacosh Xasin Xasinh Xatan Xatan2 Xatanh Xcbrt Xceil Xcos
		Xcosh Xexp Xexpm1 Xfabs Xfloor Xfmax Xfmin Xfmod Xhypot Xlog Xlog10 Xlog1p Xlog2 Xlrint Xpow
		Xrint Xround Xsin Xsinh Xsqrt Xtan Xtanh Xtrunc`},
	{takesNumbers, "math.", "Trunc"},
	{takesNumbers, "runtime.", "goschedguarded morestack_noctxt"},
	{copiesMemory, "runtime.", "memmove"},
	{neverReturns, "runtime.", "gopanic panicBounds panicdivide panicshift"},
}

var outsideContracts = func() map[string]contract {
	all := map[string]contract{}
	for _, group := range outsideFunctions {
		for name := range strings.FieldsSeq(group.names) {
			all[group.prefix+name] = group.contract
		}
	}
	return all
}()

// initializer matches the functions that Go runs before any script. No other code can name them.
var initializer = regexp.MustCompile(`^init(\.\d+)?$`)

func isEngineFunction(name string) bool {
	name, ok := strings.CutPrefix(name, engineModule+".")
	return ok && !initializer.MatchString(name)
}

var (
	errNoEngine = errors.New("it has no JavaScript engine")
	// unwanted matches QuickJS's modules std and os, and the faults that tests plant.
	unwanted = regexp.MustCompile(`\.[_X](js_std_|js_os_|Planted)`)
)

// checkFunctionNames refuses an engine without its interpreter, or with what no release may have.
func checkFunctionNames(engine []*function) error {
	err := errNoEngine
	for _, f := range engine {
		if unwanted.MatchString(f.name) {
			return fmt.Errorf("its engine has the function %q: build it with `make build`", f.name)
		}
		if f.name == engineModule+"._JS_CallInternal" {
			err = nil
		}
	}
	return err
}

// findCallee returns the function that an instruction calls.
func (a *analysis) findCallee(s *state, in *instruction) (*function, contract) {
	to, direct := in.target()
	f := a.program.functions[to]
	switch {
	case !direct && a.read(s, in, 0).kind == entryCode && s.registers[dx].kind == tableEntry:
		return &function{name: "a function of a table"}, takesState
	case !direct || f == nil:
		return &function{name: "an unknown address"}, forbidden
	case isEngineFunction(f.name):
		return f, takesState
	}
	return f, outsideContracts[f.name]
}

// call applies a call, and reports whether it returns.
func (a *analysis) call(s *state, in *instruction) (returns bool) {
	callee, c := a.findCallee(s, in)
	switch first, length := s.registers[ax], s.registers[cx]; {
	case c == forbidden:
		a.refuse(in, fmt.Sprintf("the engine may not call %q", callee.name))
	case !s.registers[r14].is(goroutine, 0):
		a.refuse(in, "it passes another goroutine")
	case c == neverReturns:
		return false
	case c == takesState && !first.is(trustedState, 0), c == takesLibc && first.kind != libcState:
		a.refuse(in, fmt.Sprintf("it passes another state to %q", callee.name))
	case c == copiesMemory && !length.isNatural():
		a.refuse(in, "its length is not known")
	case c == copiesMemory:
		a.load(s, in, s.registers[bx], length.high)
		a.store(s, in, first, length.high, value{})
	}
	if callee.argBytes > 0 && !a.isInFrame(s, s.registers[sp], callee.argBytes) {
		a.refuse(in, "the frame has no room for the arguments")
	}
	// The callee may change its arguments, and all of the stack below them.
	below := ranged(stackAddress, -maxMagnitude, s.registers[sp].low)
	s.storeSlot(below, max(callee.argBytes, 0), value{})
	s.registers = [16]value{sp: s.registers[sp], bp: s.registers[bp], r14: s.registers[r14]}
	s.flags = comparison{}
	if c == takesState && a.program.form == maskedForm {
		// A masked offset stays good, because a region only grows while the engine runs.
		s.update(func(v *value) {
			if v.kind == regionBase || v.kind == regionPointer {
				*v = value{}
			}
		})
	}
	return true
}
