package main

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"testing"

	"golang.org/x/arch/x86/x86asm"

	"concordat/tests/fixture"
)

var (
	programFlag = flag.String("program", "", "a program with a confined engine")
	masksFlag   = flag.Int("masks", 300, "how many of its masks to remove, one at a time")
)

// mask is an instruction that makes an offset safe.
type mask struct {
	function *function
	code     listing
	in       *instruction
}

// findMasks goes by the look of the code, and not by the analysis. A mask is an AND of 64 bits, or
// in the wide form any write of 32 bits, whose result is next added to another register for an
// access.
func findMasks(p *program) (masks []mask) {
	for _, f := range p.engine {
		code := p.decode(f)
		var latest [16]*instruction // by register
		for in := code[f.entry]; in != nil; in = code[in.next] {
			for _, index := range addedRegisters(in) {
				if latest[index] != nil {
					masks, latest[index] = append(masks, mask{f, code, latest[index]}), nil
				}
			}
			switch index, size := locate(in.Args[0]); classOf(in.Op) {
			case moves, computes, conditionalMove:
				if size == 4 && p.form == wideForm || in.Op == x86asm.AND && size >= 4 {
					latest[index] = in
				} else if size != 0 {
					latest[index] = nil
				}
			case compares: // it may be the check of an index, which needs no mask
				if size == 8 {
					latest[index] = nil
				}
			case jump, call, functionReturn, implicit:
				clear(latest[:])
			}
		}
	}
	return masks
}

// addedRegisters returns the two registers whose sum an instruction accesses, if there are two.
func addedRegisters(in *instruction) []int {
	for _, operand := range in.Args {
		m, _ := operand.(x86asm.Mem)
		if m.Base != 0 && m.Index != 0 && m.Scale == 1 && in.Op != x86asm.LEA &&
			in.Op != x86asm.NOP {
			base, _ := locate(m.Base)
			index, _ := locate(m.Index)
			return []int{base, index}
		}
	}
	return nil
}

func TestEachRemovedMaskIsRefused(t *testing.T) {
	if *programFlag == "" {
		t.Skip("run by `make engine`")
	}
	file := fixture.File(t, *programFlag)
	p := fixture.Must(parseProgram(file))(t)
	var out bytes.Buffer
	if run([]string{*programFlag}, &out, &out) != 0 {
		t.Fatal(out.String())
	}
	masks := findMasks(p)
	if len(masks) < 5000 {
		t.Fatalf("only %d masks were found", len(masks))
	}
	order := rand.New(rand.NewPCG(1, 1)).Perm(len(masks))[:min(len(masks), *masksFlag)]
	for _, k := range order {
		m, original := masks[k], masks[k].in.Inst
		index, _ := locate(original.Args[0])
		// Without its mask the register has any 64 bits.
		m.in.Op, m.in.Args = x86asm.MOVQ, x86asm.Args{x86asm.RAX + x86asm.Reg(index), x86asm.X0}
		if len(analyze(p, m.function, m.code).findings) == 0 {
			t.Errorf("%s passes without %v at %#x", m.function.name, original, m.in.at)
		}
		m.in.Inst = original
	}
	t.Logf("%s: removed %d of %d masks", p.form, len(order), len(masks))

	// The command refuses a file in which a mask has become a BSWAP of all 64 bits.
	for _, k := range order {
		if in := masks[k].in; in.Len == 3 {
			index, _ := locate(in.Args[0])
			copy(p.read(in.at, 3), []byte{0x48 + byte(index/8), 0x0f, 0xc8 + byte(index%8)})
			break
		}
	}
	fixture.Equal(t, run([]string{fixture.Save(t, "program", file)}, &out, &out), 1)
	fixture.Contains(t, out.String(), "outside the region", "not shown to be confined")
}
