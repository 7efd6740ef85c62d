package main

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"
	"unsafe"

	"concordat/js-apps/runtime/region"
	"concordat/tests/fixture"
)

// machineCode has the instructions of the cases. A word that is not here is hexadecimal, and @name
// is the distance to one of places. AX has the trusted state, and BX an offset from the script.
var machineCode = map[string]string{
	"base":    "488b08",         // MOVQ (AX), CX
	"mask":    "48235808",       // ANDQ 8(AX), BX
	"narrow":  "89db",           // MOVL BX, BX
	"load":    "488b1419",       // MOVQ (CX)(BX*1), DX
	"store":   "48891419",       // MOVQ DX, (CX)(BX*1)
	"load+":   "488b9419",       // the same as load, with a displacement that follows
	"enter":   "554883ec20",     // PUSHQ BP; SUBQ $32, SP
	"leave":   "4883c4205d",     // ADDQ $32, SP; POPQ BP
	"spill":   "48894c2410",     // MOVQ CX, 16(SP)
	"reload":  "488b4c2410",     // MOVQ 16(SP), CX
	"peek":    "488b11",         // MOVQ (CX), DX
	"call":    "e8",             // CALL
	"lea":     "488d0d",         // LEAQ global, CX
	"fetch":   "488b0d",         // MOVQ global, CX
	"length":  "483b1d",         // CMPQ BX, global
	"below":   "7201c3",         // JB over a RET
	"less":    "7c01c3",         // JL over a RET
	"element": "488b14d9",       // MOVQ (CX)(BX*8), DX
	"invoke":  "488b0affd1",     // MOVQ (DX), CX; CALL CX
	"switch":  "ff24d9",         // JMP (CX)(BX*8)
	"fill":    "4889114883c108", // MOVQ DX, (CX); ADDQ $8, CX
}

const codeAddress, dataAddress = 0x1000, 0x8000

var places = map[string]int64{
	"engine": codeAddress, "init": 0x2000, "exit": 0x2100, "sin": 0x2200, "memmove": 0x2300,
	"data": dataAddress, "data+8": dataAddress + 8,
}

// assemble returns the code of a case, and a RET.
func assemble(t testing.TB, text string) (code []byte) {
	for word := range strings.FieldsSeq(text + " c3") {
		if place, ok := strings.CutPrefix(word, "@"); ok {
			next := codeAddress + int64(len(code)) + 4
			code = binary.LittleEndian.AppendUint32(code, uint32(places[place]-next))
			continue
		}
		if known, ok := machineCode[word]; ok {
			word = known
		}
		code = append(code, fixture.Must(hex.DecodeString(word))(t)...)
	}
	return code
}

// analyzeCode analyzes a program of one function. Its data begin with the address of its last byte.
func analyzeCode(f form, code []byte) *analysis {
	engine := &function{name: engineModule + ".f", entry: codeAddress}
	engine.end = codeAddress + int64(len(code))
	p := &program{
		form: f, relocated: map[int64]int64{dataAddress: engine.end - 1},
		segments: []segment{{codeAddress, int64(len(code)), code}, {dataAddress, 1 << 30, nil}},
		functions: map[int64]*function{
			codeAddress: engine, places["init"]: {name: engineModule + ".init.0"},
			places["exit"]: {name: "os.Exit"}, places["sin"]: {name: "modernc.org/libc.Xsin"},
			places["memmove"]: {name: "runtime.memmove"},
		},
	}
	return analyze(p, engine, p.decode(engine))
}

const reads, writes = "may read outside", "may write outside"

// Each rule has code that keeps it, and nearly the same code that breaks it.
var rules = []struct {
	name                    string
	form                    form
	allowed, refused, words string
}{
	{"a read is masked", maskedForm, "base mask load", "base load", reads},
	{"a write is masked", maskedForm, "base mask store", "base store", writes},
	{"32 bits are no mask", maskedForm, "base mask load", "base narrow load", reads},
	{"another field is no mask", maskedForm, "base mask load", "base 48235810 load", reads},
	{"a mask of 16 bits leaves the rest", maskedForm, "base mask load", "base 66235808 load", reads},
	{"the mask comes last", maskedForm, "base 4801d3 mask load", "base mask 4801d3 load", reads},
	{"a masked offset is not scaled", maskedForm, "base mask load", "base mask element", reads},
	{"each path is masked", maskedForm, "base 7400 mask load", "base 7404 mask load", reads},
	{"each round is masked", maskedForm, "base mask load 48ffc3 75f3", "base mask load 48ffc3 75f7", reads},
	{"the upper guard", maskedForm, "base mask load+ f81f0000", "base mask load+ f91f0000", reads},
	{"the lower guard", maskedForm, "base mask load+ 00e0ffff", "base mask load+ ffdfffff", reads},
	{"a constant address", maskedForm, "base 488b91 f8ff0f00", "base 488b91 00001000", reads},
	{"a segment", maskedForm, "base mask load", "base mask 65 load", reads},
	{"a short address", maskedForm, "base mask load", "base mask 67 load", reads},
	{"a call moves the region", maskedForm, "enter base spill reload peek leave",
		"enter base spill call @engine reload peek leave", reads},
	{"a call changes registers", wideForm, "enter base spill call @engine reload peek leave",
		"enter base call @engine peek leave", reads},
	{"a part of a slot changes", wideForm, "enter base spill 885c2418 reload peek leave",
		"enter base spill 885c2417 reload peek leave", reads},
	{"an offset has 32 bits", wideForm, "base narrow store", "base store", writes},
	{"an offset has no sign", wideForm, "base narrow load", "base 4863db load", reads},
	{"an offset is not scaled", wideForm, "base narrow load", "base narrow element", reads},
	{"the wide guard", wideForm, "base narrow load+ f91f0000", "base narrow load+ fa1f0000", reads},
	{"a division changes DX", wideForm, "base 89da 8b1411", "base 89da 48f7f3 8b1411", reads},
	{"an exchange changes both", wideForm, "base narrow 4887d6 load", "base narrow 4887de load", reads},
	{"a bit's number", wideForm, "base 480fba2905", "base 480fab19", "does not know"},
	{"a system call", wideForm, "90", "0f05", "does not know"},
	{"the region's address", wideForm, "48895838", "488918", writes},
	{"the request to halt", wideForm, "885834", "885833", writes},
	{"libc's state", wideForm, "48895848", "48895849", writes},
	{"the host's state", wideForm, "488b5850", "488b5858", reads},
	{"the goroutine", wideForm, "498b5e10", "498b5e30", reads},
	{"a global is only read", wideForm, "lea @data peek", "lea @data 488911", writes},
	{"a global's content is no address", wideForm, "lea @data peek", "fetch @data peek", reads},
	{"an index is checked", wideForm, "lea @data 4883fb09 below load", "lea @data load", reads},
	{"a check is unsigned", wideForm, "lea @data 4883fb09 below load", "lea @data 4883fb09 less load", reads},
	{"a check has all bits", wideForm, "lea @data narrow 83fb09 below load", "lea @data 83fb09 below load", reads},
	{"flags are fresh", wideForm, "lea @data 4883fb09 90 below load", "lea @data 4883fb09 01f6 below load", reads},
	{"the return address", wideForm, "enter 48895c2418 leave", "enter 48895c2428 leave", writes},
	{"an array in the frame", wideForm, "enter 83e303 488914dc leave", "enter 83e307 488914dc leave", writes},
	{"a counted loop", wideForm, "enter 4889e1 bb04000000 fill ffcb 75f5 leave",
		"enter 4889e1 bb05000000 fill ffcb 75f5 leave", writes},
	{"a repeated store", wideForm, "enter 4889e7 b904000000 f348ab leave",
		"enter 4889e7 b905000000 f348ab leave", writes},
	{"a copy", wideForm, "enter 488b18 4889e0 b920000000 call @memmove leave",
		"enter 488b18 4889e0 b921000000 call @memmove leave", writes},
	{"the stack pointer", wideForm, "enter leave", "4889dc", "leaves the frame"},
	{"a return", wideForm, "enter leave", "enter", "another stack"},
	{"an outside function", wideForm, "call @engine", "call @exit", `may not call "os.Exit"`},
	{"an initializer", wideForm, "call @engine", "call @init", "may not call"},
	{"the first argument", wideForm, "call @engine", "4889d8 call @engine", "another state"},
	{"libc's argument", wideForm, "488b4050 call @sin", "call @sin", "another state"},
	{"a table's own length", wideForm, "fetch @data length @data+8 below element invoke",
		"fetch @data length @data below element invoke", reads},
	{"a table's first number", wideForm, "fetch @data 4889de 488d5efe length @data+8 below 488b54f1f0 invoke",
		"fetch @data 4889de 488d5efe length @data+8 below 488b54f1f8 invoke", reads},
	{"a pointer from the region", wideForm, "base narrow load", "base narrow load ffd2", "may not call"},
	{"a switch", wideForm, "lea @data 4883fb01 below switch", "lea @data 4883fb02 below switch", "no instruction"},
	{"a jump to a register", wideForm, "eb00", "ffe3", "unknown address"},
	{"a jump into an instruction", wideForm, "eb02 narrow", "eb01 narrow", "no instruction"},
}

func TestRules(t *testing.T) {
	for _, r := range rules {
		if found := analyzeCode(r.form, assemble(t, r.allowed)).findings; len(found) > 0 {
			t.Errorf("%s: %s is refused: %v", r.name, r.allowed, found)
		}
		found := analyzeCode(r.form, assemble(t, r.refused)).findings
		if !strings.Contains(fmt.Sprint(found), r.words) {
			t.Errorf("%s: %s gives %v, want %q", r.name, r.refused, found, r.words)
		}
	}
}

func TestLayoutIsThatOfARegion(t *testing.T) {
	var r region.Region
	fixture.SlicesEqual(t,
		[]uintptr{guardBytes, baseField, maskField, firstWritable, libcField, lastReadable},
		[]uintptr{
			region.Guard, unsafe.Offsetof(r.Mem), unsafe.Offsetof(r.Mask),
			unsafe.Offsetof(r.Halted), unsafe.Offsetof(r.Libc), unsafe.Offsetof(r.RareAreStale),
		})
}

func TestUnwantedFunctionsAreRefused(t *testing.T) {
	interpreter := &function{name: engineModule + "._JS_CallInternal"}
	fixture.NoError(t, checkFunctionNames([]*function{interpreter}))
	fixture.Fails(t, checkFunctionNames(nil), errNoEngine)
	for _, name := range []string{"_js_os_exec", "_js_std_popen", "XPlantedWrite"} {
		other := &function{name: engineModule + "." + name}
		fixture.Fails(t, checkFunctionNames([]*function{interpreter, other}), name)
	}
}

func TestOtherFilesAreRefused(t *testing.T) {
	var out bytes.Buffer
	fixture.Equal(t, run(nil, &out, &out), 2)
	for _, file := range []string{"main.go", "missing", fixture.Must(os.Executable())(t)} {
		fixture.Equal(t, run([]string{file}, &out, &out), 1, file)
	}
	fixture.Contains(t, out.String(), "main.go: it is not a program for Linux on amd64")
}

// Any bytes, as code or as a table of functions, give a verdict. A system call never passes.
func FuzzProgram(f *testing.F) {
	for _, r := range rules {
		f.Add(assemble(f, r.allowed))
	}
	f.Add(append([]byte{0xf1, 0xff, 0xff, 0xff, 0, 0, 1, 8, 2}, make([]byte, 90)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		_ = (&program{functions: map[int64]*function{}}).addFunctions(data, codeAddress)
		analyzeCode(maskedForm, data)
		if len(analyzeCode(wideForm, append([]byte{0x0f, 0x05}, data...)).findings) == 0 {
			t.Error("a system call passed")
		}
	})
}
