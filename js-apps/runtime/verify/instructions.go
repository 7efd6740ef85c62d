package main

import (
	"slices"
	"strings"

	"golang.org/x/arch/x86/x86asm"
)

// class groups instructions by what they change.
type class uint8

const (
	unlisted class = iota // refused
	conditionalJump
	jump
	call
	functionReturn
	noOperation
	compares        // changes the flags
	moves           // changes its first operand
	conditionalMove // may change its first operand
	computes        // changes its first operand and the flags
	implicit        // changes more than that
)

// instructionNames lists what Go's compiler makes of the engine.
var instructionNames = map[class]string{
	conditionalJump: "JA JAE JB JBE JE JG JGE JL JLE JNE JNO JNP JNS JO JP JS",
	jump:            "JMP",
	call:            "CALL",
	functionReturn:  "RET",
	noOperation:     "NOP",
	compares:        "BT CMP TEST UCOMISD UCOMISS",
	moves: `LEA MOV MOVD MOVQ MOVSD_XMM MOVSS MOVSX MOVSXD MOVUPS MOVZX
		SETA SETAE SETB SETBE SETE SETG SETGE SETL SETLE SETNE SETNP SETO SETP`,
	conditionalMove: `CMOVA CMOVAE CMOVB CMOVBE CMOVE CMOVG CMOVGE CMOVL CMOVLE CMOVNE CMOVNP CMOVP
		CMOVS CMOVNS`,
	computes: `ADC ADD AND BSWAP BTC BTR BTS DEC INC NEG NOT OR RCR ROL ROR SAR SBB SHL SHR SUB XOR
		ADDSD ADDSS CVTSD2SS CVTSI2SD CVTSI2SS CVTSS2SD CVTTSD2SI CVTTSS2SI DIVSD DIVSS MULSD MULSS
		PXOR ROUNDSD SQRTSD SUBSD SUBSS XORPS`,
	implicit: "BSF BSR CDQ CQO CWD DIV IDIV IMUL LEAVE MOVSQ MUL POP PUSH STOSQ XCHG",
}

var classes = func() map[string]class {
	all := map[string]class{}
	for c, names := range instructionNames {
		for name := range strings.FieldsSeq(names) {
			all[name] = c
		}
	}
	return all
}()

func classOf(op x86asm.Op) class { return classes[op.String()] }

// operandBytes returns the size of a general register or a memory operand, and 8 for others.
func (in *instruction) operandBytes(k int) int {
	if _, bytes := locate(in.Args[k]); bytes != 0 {
		return bytes
	}
	if _, ok := in.Args[k].(x86asm.Mem); ok {
		return in.MemBytes
	}
	return 8
}

// indexesBits reports whether an instruction reaches beyond its memory operand, by a bit's number.
func (in *instruction) indexesBits() bool {
	_, inMemory := in.Args[0].(x86asm.Mem)
	_, variable := in.Args[1].(x86asm.Reg)
	return inMemory && variable && strings.HasPrefix(in.Op.String(), "BT")
}

// execute applies an instruction that is followed by the next one.
func (a *analysis) execute(s *state, in *instruction) {
	switch c := classOf(in.Op); {
	case c == unlisted || in.indexesBits():
		a.refuse(in, "the verifier does not know this instruction")
	case c == compares:
		a.compare(s, in)
	case c == moves:
		a.write(s, in, 0, a.moved(s, in))
	case c == conditionalMove:
		a.write(s, in, 0, join(a.read(s, in, 0), a.read(s, in, 1), false))
	case c == computes:
		result := compute(in, a.read(s, in, 0), a.read(s, in, 1))
		a.write(s, in, 0, result)
		s.flags = comparison{}
		if bytes := in.operandBytes(0); in.Op == x86asm.DEC {
			s.flags = comparison{left: zeroExtend(result, bytes), bytes: bytes, onlyEquality: true}
		}
	case c == implicit:
		a.executeImplicit(s, in)
		s.flags = comparison{}
	}
}

func (a *analysis) compare(s *state, in *instruction) {
	if in.Op == x86asm.CMP {
		s.markOrigin(in.Args[0], in.at)
		s.markOrigin(in.Args[1], in.at+1)
	}
	s.flags = comparison{left: a.read(s, in, 0), right: a.read(s, in, 1), bytes: in.operandBytes(0)}
	if in.Op != x86asm.CMP {
		s.flags = comparison{}
	}
}

// moved returns the value that an instruction of the class moves writes.
func (a *analysis) moved(s *state, in *instruction) value {
	switch in.Op {
	case x86asm.LEA:
		m, _ := in.Args[1].(x86asm.Mem)
		if m.Index == 0 && m.Base != x86asm.RSP {
			s.markOrigin(m.Base, in.at)
		}
		return s.address(in, m)
	case x86asm.MOV:
		s.markOrigin(in.Args[1], in.at)
		return a.read(s, in, 1)
	case x86asm.MOVZX:
		return zeroExtend(a.read(s, in, 1), in.operandBytes(1))
	case x86asm.MOVSX, x86asm.MOVSXD:
		return signExtend(a.read(s, in, 1), in.operandBytes(1))
	}
	a.read(s, in, 1)
	return value{}
}

// compute returns the result of arithmetic. Only as many of its bytes count as the operands have.
func compute(in *instruction, x, y value) value {
	bytes := in.operandBytes(0)
	isShortShift := y.isExact(number) && y.isWithin(number, 1, int64(8*bytes-1))
	switch op := in.Op; {
	case op == x86asm.ADD && y.isExact(number):
		return addConstant(x, y.low)
	case op == x86asm.ADD:
		return add(x, y)
	case op == x86asm.SUB:
		return add(x, multiply(y, -1))
	case op == x86asm.INC:
		return add(x, exactly(number, 1))
	case op == x86asm.DEC:
		return add(x, exactly(number, -1))
	case op == x86asm.AND:
		return and(x, y)
	case op == x86asm.XOR && in.Args[0] == in.Args[1]:
		return exactly(number, 0)
	case op == x86asm.SHL && isShortShift:
		return multiply(x, 1<<y.low)
	case op == x86asm.SHR && isShortShift:
		return shiftRight(zeroExtend(x, bytes), y.low)
	case op == x86asm.SAR && isShortShift && signExtend(x, bytes).isNatural():
		return shiftRight(x, y.low)
	}
	return value{}
}

func (a *analysis) executeImplicit(s *state, in *instruction) {
	switch op := in.Op; {
	case op == x86asm.PUSH || op == x86asm.POP || op == x86asm.LEAVE:
		a.moveFramePointer(s, in)
	case op == x86asm.MOVSQ || op == x86asm.STOSQ:
		a.executeRepeated(s, in)
	case op == x86asm.XCHG: // a memory operand is the first, so its address has not changed yet
		x, y := a.read(s, in, 0), a.read(s, in, 1)
		a.write(s, in, 0, y)
		a.write(s, in, 1, x)
	case op == x86asm.BSF || op == x86asm.BSR: // without a set bit, all of the register stays
		a.read(s, in, 1)
		index, _ := locate(in.Args[0])
		s.registers[index] = join(s.registers[index], ranged(number, 0, 63), false)
	case op == x86asm.IMUL && in.Args[1] != nil:
		x, product := a.read(s, in, 1), value{}
		if factor, ok := in.Args[2].(x86asm.Imm); ok {
			product = multiply(x, int64(factor))
		}
		a.write(s, in, 0, product)
	case in.Args[0] == nil: // the sign of AX
		s.registers[dx] = value{}
	default: // multiplication and division
		a.read(s, in, 0)
		s.registers[ax], s.registers[dx] = value{}, value{}
		if in.operandBytes(0) == 4 {
			s.setRegister(x86asm.EAX, value{})
			s.setRegister(x86asm.EDX, value{})
		}
	}
}

// moveFramePointer applies the instructions that save and restore BP.
func (a *analysis) moveFramePointer(s *state, in *instruction) {
	switch {
	case in.Op == x86asm.PUSH && in.Args[0] == x86asm.RBP && s.registers[sp].low == 0:
		s.registers[sp] = exactly(stackAddress, -8)
	case in.Op == x86asm.POP && in.Args[0] == x86asm.RBP && s.registers[sp].low == -8,
		in.Op == x86asm.LEAVE && in.Len == 1 && s.registers[bp].is(stackAddress, -8):
		s.registers[sp], s.registers[bp] = exactly(stackAddress, 0), value{}
	default:
		a.refuse(in, "it neither saves nor restores the frame pointer")
	}
}

// executeRepeated applies REP MOVSQ and REP STOSQ, which copy or fill CX words.
func (a *analysis) executeRepeated(s *state, in *instruction) {
	bytes := multiply(s.registers[cx], 8)
	repeats := slices.ContainsFunc(in.Prefix[:], func(p x86asm.Prefix) bool {
		return p&0xff == x86asm.PrefixREP
	})
	if !repeats || in.Len != 3 || !bytes.isNatural() {
		a.refuse(in, "its length is not known")
		return
	}
	if in.Op == x86asm.MOVSQ {
		a.load(s, in, s.registers[si], bytes.high)
		s.registers[si] = add(s.registers[si], bytes)
	}
	a.store(s, in, s.registers[di], bytes.high, value{})
	s.registers[di], s.registers[cx] = add(s.registers[di], bytes), value{}
}
