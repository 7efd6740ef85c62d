package device

import (
	"bytes"
	"io"
	"os"
	"reflect"
	"runtime"
	"runtime/debug"
	"testing"
	"unsafe"

	"concordat/tests/fixture"
)

// TestLoadedProgramHasTheCodeOfItsFile: the bytes are those of the executable, so they are the same
// in each process, and they reach from the runtime's functions to those of this package.
func TestLoadedProgramHasTheCodeOfItsFile(t *testing.T) {
	loaded := fixture.Must(io.ReadAll(LoadedProgram()))(t)
	info, _ := debug.ReadBuildInfo()
	code, ok := bytes.CutPrefix(loaded, []byte(info.String()))
	if !ok {
		t.Fatal("it does not begin with the build information")
	}
	file := fixture.Must(os.ReadFile(fixture.Must(os.Executable())(t)))(t)
	if !bytes.Contains(file, code) {
		t.Errorf("its %d bytes of code are not in the executable", len(code))
	}
	for _, f := range []any{runtime.GC, isSameKeyPolicy, TestLoadedProgramHasTheCodeOfItsFile} {
		if !bytes.Contains(code, unsafe.Slice((*byte)(reflect.ValueOf(f).UnsafePointer()), 256)) {
			t.Errorf("it lacks the code of a %T", f)
		}
	}
}
