// code.go describes the running program where its file cannot be read, as under EGo.

package device

import (
	"bytes"
	"io"
	"reflect"
	"runtime"
	"runtime/debug"
	"sort"
	"strings"
	"unsafe"
)

// LoadedProgram returns the program's build information and its machine code, from memory. Two
// builds that differ only in constant data of the same length give the same bytes. That is enough
// for virtual evidence, which proves nothing.
func LoadedProgram() io.Reader {
	build := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		build = info.String()
	}
	return io.MultiReader(strings.NewReader(build), bytes.NewReader(machineCode()))
}

// machineCode returns all functions in Go. They lie in one range of addresses, for which alone the
// runtime knows a function, and hold no address that depends on where the program was loaded.
func machineCode() []byte {
	const maxCode = 1 << 30
	here := reflect.ValueOf(machineCode).UnsafePointer()
	outside := func(offset int) bool {
		return runtime.FuncForPC(uintptr(here)+uintptr(offset)) == nil
	}
	before := sort.Search(maxCode, func(n int) bool { return outside(-n - 1) })
	after := sort.Search(maxCode, outside)
	return unsafe.Slice((*byte)(unsafe.Add(here, -before)), before+after)
}
