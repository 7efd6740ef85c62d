package main

import (
	"bytes"
	"debug/buildinfo"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/arch/x86/x86asm"
)

// maxProgramBytes bounds the file.
const maxProgramBytes = 1 << 30

// program is what the analysis needs of an executable file.
type program struct {
	form      form
	segments  []segment
	relocated map[int64]int64     // the words that the loader fills in, by address
	functions map[int64]*function // all, by entry
	engine    []*function         // those to verify
}

// segment is a part of the program in memory. Zeros follow data, up to size.
type segment struct {
	address, size int64
	data          []byte
}

type function struct {
	name       string
	entry, end int64
	// argBytes is the room for its arguments and results in the caller's frame. It is negative
	// for some of the runtime's functions in assembly, which take none.
	argBytes int64
}

var errMalformed = errors.New("its table of functions cannot be read: build it with Go 1.27")

func openProgram(name string) (*program, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxProgramBytes))
	if err != nil {
		return nil, err
	}
	return parseProgram(data)
}

func parseProgram(data []byte) (*program, error) {
	file, err := elf.NewFile(bytes.NewReader(data))
	if err != nil || file.Machine != elf.EM_X86_64 {
		return nil, errors.New("it is not a program for Linux on amd64, and only those have a confined engine")
	}
	p := &program{relocated: map[int64]int64{}, functions: map[int64]*function{}}
	if p.form, err = readForm(data); err != nil {
		return nil, err
	}
	for _, s := range file.Progs {
		if s.Type == elf.PT_LOAD {
			p.segments = append(p.segments,
				segment{int64(s.Vaddr), int64(s.Memsz), cut(data, int64(s.Off), int64(s.Filesz))})
		}
	}
	for _, s := range file.Sections {
		if s.Type == elf.SHT_RELA {
			p.addRelocations(p.read(int64(s.Addr), int64(s.Size)))
		}
	}
	table, module := file.Section(".gopclntab"), file.Section(".go.module")
	if table == nil || module == nil {
		return nil, errMalformed
	}
	const textField = 22 * 8 // of runtime.moduledata
	text := p.word(int64(module.Addr) + textField)
	if err := p.addFunctions(p.read(int64(table.Addr), int64(table.Size)), text); err != nil {
		return nil, err
	}
	return p, checkFunctionNames(p.engine)
}

// readForm returns the form of the engine that the Go command has recorded.
func readForm(data []byte) (form, error) {
	info, err := buildinfo.Read(bytes.NewReader(data))
	if err != nil {
		return "", fmt.Errorf("it is not a node: %w", err)
	}
	for _, m := range info.Deps {
		switch {
		case m.Path != engineModule:
		case m.Replace == nil:
			return "", errors.New("it has the plain JavaScript engine, which is not confined: build it with `make build`")
		case strings.HasSuffix(m.Replace.Path, "-masked"):
			return maskedForm, nil
		default:
			return wideForm, nil
		}
	}
	return "", errNoEngine
}

// addRelocations notes the addresses in the data of a position-independent program.
func (p *program) addRelocations(entries []byte) {
	const entryBytes = 24
	for ; len(entries) >= entryBytes; entries = entries[entryBytes:] {
		if elf.R_X86_64(field(entries, 8, 4)) == elf.R_X86_64_RELATIVE {
			p.relocated[field(entries, 0, 8)] = field(entries, 16, 8)
		}
	}
}

// addFunctions reads the runtime's table of functions, which a stripped program has too. Package
// debug/gosym does not give the sizes of arguments.
func (p *program) addFunctions(table []byte, text int64) error {
	const magic, maxNameBytes = 0xfffffff1, 256
	count, names, index := field(table, 8, 8), field(table, 32, 8), field(table, 64, 8)
	if field(table, 0, 4) != magic || count > int64(len(table))/8 {
		return errMalformed
	}
	for k := range count {
		row := index + 8*k
		record := index + field(table, row+4, 4)
		name, _, _ := bytes.Cut(cut(table, names+field(table, record+4, 4), maxNameBytes),
			[]byte{0})
		f := &function{
			name: string(name), entry: text + field(table, row, 4),
			end:      text + field(table, row+8, 4),
			argBytes: int64(int32(field(table, record+8, 4))),
		}
		if f.end < f.entry {
			return errMalformed
		}
		p.functions[f.entry] = f
		if isEngineFunction(f.name) {
			p.engine = append(p.engine, f)
		}
	}
	return nil
}

// cut returns n bytes at an offset, or nil.
func cut(data []byte, at, n int64) []byte {
	if at < 0 || n < 0 || at > int64(len(data))-n {
		return nil
	}
	return data[at : at+n]
}

// field returns the number of n bytes at an offset, or 0.
func field(data []byte, at, n int64) int64 {
	var word [8]byte
	copy(word[:], cut(data, at, n))
	return int64(binary.LittleEndian.Uint64(word[:]))
}

// read returns n bytes at an address, or nil.
func (p *program) read(address, n int64) []byte {
	for _, s := range p.segments {
		if b := cut(s.data, address-s.address, n); b != nil {
			return b
		}
	}
	return nil
}

// word returns the 8 bytes at an address, as they are once the program is loaded.
func (p *program) word(address int64) int64 {
	if target, ok := p.relocated[address]; ok {
		return target
	}
	return field(p.read(address, 8), 0, 8)
}

// isLoaded reports whether one segment has all addresses from first to end.
func (p *program) isLoaded(first, end int64) bool {
	for _, s := range p.segments {
		if first >= s.address && end <= s.address+s.size {
			return true
		}
	}
	return false
}

// instruction is a decoded instruction with its place.
type instruction struct {
	x86asm.Inst
	at, next int64
	// isTarget says that a jump leads here, so that paths meet.
	isTarget bool
}

// listing has the instructions of a function, by address.
type listing map[int64]*instruction

// decode lists a function up to the first bytes that are no instruction. The analysis refuses a
// path to any other address.
func (p *program) decode(f *function) listing {
	code, list := p.read(f.entry, f.end-f.entry), listing{}
	var targets []int64
	var previous x86asm.Op
	for at := f.entry; len(code) > 0; {
		decoded, err := x86asm.Decode(code, 64)
		if err != nil {
			break
		}
		in := &instruction{Inst: decoded, at: at, next: at + int64(decoded.Len)}
		// The compiler's loops that clear or copy a variable count down, and are followed round by
		// round.
		if to, ok := in.target(); ok && (previous != x86asm.DEC || in.Op != x86asm.JNE) {
			targets = append(targets, to)
		}
		if in.Op != x86asm.NOP {
			previous = in.Op
		}
		list[at], at, code = in, in.next, code[in.Len:]
	}
	for _, to := range targets {
		if in := list[to]; in != nil {
			in.isTarget = true
		}
	}
	return list
}

// target returns the address of a direct jump or call.
func (in *instruction) target() (int64, bool) {
	distance, ok := in.Args[0].(x86asm.Rel)
	return in.next + int64(distance), ok
}
