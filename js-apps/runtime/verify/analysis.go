package main

import (
	"slices"

	"golang.org/x/arch/x86/x86asm"
)

// maxVisits bounds how often the analysis applies each instruction of a function, on average.
const maxVisits = 2000

// analysis is an abstract interpretation of one function. It assumes that the function gets the
// trusted state as its first argument, and demands that of each call in turn.
type analysis struct {
	program  *program
	function *function
	code     listing
	before   map[int64]*state // where paths meet
	pending  []int64          // those that have changed, in ascending order
	budget   int              // of instructions

	accesses map[int64]bool   // the instructions that access memory
	findings map[int64]string // the instructions that are not explained
}

func analyze(p *program, f *function, code listing) *analysis {
	entry := &state{}
	entry.registers[ax].kind = trustedState
	entry.registers[sp].kind = stackAddress
	entry.registers[r14].kind = goroutine
	a := &analysis{
		program: p, function: f, code: code, budget: maxVisits * len(code),
		before: map[int64]*state{f.entry: entry}, pending: []int64{f.entry},
		accesses: map[int64]bool{}, findings: map[int64]string{},
	}
	for len(a.pending) > 0 && len(a.findings) == 0 {
		at := a.pending[0]
		a.pending = a.pending[1:]
		a.follow(at, a.before[at].clone())
	}
	return a
}

func (a *analysis) refuse(in *instruction, reason string) {
	a.findings[in.at] = x86asm.GoSyntax(in.Inst, uint64(in.at), nil) + ": " + reason
}

// follow applies instructions until the path ends or meets another.
func (a *analysis) follow(at int64, s *state) {
	for {
		in := a.code[at]
		if in == nil {
			a.findings[at] = "a path leads here, to no instruction of the function"
			return
		}
		if a.budget--; a.budget < 0 {
			a.refuse(in, "the analysis does not end")
			return
		}
		next, continues := a.step(s, in)
		if !s.registers[sp].isExact(stackAddress) || s.registers[sp].low > 0 {
			a.refuse(in, "the stack pointer leaves the frame")
			return
		}
		if !continues {
			return
		}
		if at = next; a.code[at] != nil && a.code[at].isTarget {
			a.flow(s, in, at)
			return
		}
	}
}

// flow adds a path to those that lead to an address.
func (a *analysis) flow(s *state, from *instruction, to int64) {
	if known := a.before[to]; known == nil {
		a.before[to] = s.clone()
	} else if !known.merge(s, to <= from.at) {
		return
	}
	if k, found := slices.BinarySearch(a.pending, to); !found {
		a.pending = slices.Insert(a.pending, k, to)
	}
}

// step applies one instruction, and returns the next one of this path.
func (a *analysis) step(s *state, in *instruction) (next int64, continues bool) {
	switch classOf(in.Op) {
	case conditionalJump:
		return a.branch(s, in), true
	case jump:
		a.jump(s, in)
	case call:
		return in.next, a.call(s, in)
	case functionReturn:
		if !s.registers[sp].is(stackAddress, 0) || !s.registers[r14].is(goroutine, 0) ||
			in.Args[0] != nil {
			a.refuse(in, "it returns with another stack or goroutine")
		}
	default:
		a.execute(s, in)
		return in.next, true
	}
	return 0, false
}

// branch applies a conditional jump.
func (a *analysis) branch(s *state, in *instruction) (next int64) {
	to, _ := in.target()
	if counter := s.flags.left; in.Op == x86asm.JNE && s.flags.onlyEquality &&
		counter.isExact(number) {
		if counter.low == 0 {
			return in.next
		}
		return to
	}
	taken := s
	if c, ok := orderedJumps[in.Op]; ok {
		taken = s.clone()
		taken.assume(c)
		s.assume(c.negated())
	}
	a.flow(taken, in, to)
	return in.next
}

// jump applies a direct jump, or that of a switch statement.
func (a *analysis) jump(s *state, in *instruction) {
	if to, ok := in.target(); ok {
		a.flow(s, in, to)
		return
	}
	m, _ := in.Args[0].(x86asm.Mem)
	cases := s.address(in, m)
	if m.Scale != 8 || !s.register(m.Base).isExact(globalAddress) || !a.mayRead(s, cases, 8) {
		a.refuse(in, "it jumps to an unknown address")
		return
	}
	a.accesses[in.at] = true
	for at := cases.low; at <= cases.high; at += 8 {
		a.flow(s, in, a.program.word(at))
	}
}
