package lint

import (
	"debug/elf"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

var builtNode = flag.String("node", "", "the path of concordat-node, as make build builds it")

const (
	// maxMachineCode is the limit for the section .text of concordat-node, in bytes. It is a
	// tripwire for a dependency that comes in unnoticed, and not a budget: smaller machine code
	// leaves no less source to trust. Where wanted code reaches it, give it a fifth of room again.
	maxMachineCode = 20_000_000
	// unusedMethod stands for all exported methods that nothing calls. The linker keeps them if the
	// program may look up a method by reflection, as templates do.
	unusedMethod = "time.Time.ISOWeek"
)

func TestTheBuiltNodeStaysSmall(t *testing.T) {
	if *builtNode == "" {
		t.Skip("make node-size gives the program")
	}
	program, err := elf.Open(*builtNode)
	if err != nil || program.Machine != elf.EM_X86_64 {
		fixture.Missing(t, "a program for linux/amd64:", *builtNode, err)
	}
	defer program.Close()
	size := program.Section(".text").Size
	t.Logf("concordat-node has %d bytes of machine code", size)
	if size > maxMachineCode {
		t.Errorf("that is more than %d: docs/spec/threats.md says what to look for", maxMachineCode)
	}
	if keepsUnusedMethods(t, program) {
		t.Errorf("concordat-node has %s. If nothing calls it, the linker keeps all exported "+
			"methods: -ldflags=-dumpdep marks the cause with <ReflectMethod>", unusedMethod)
	}
}

func keepsUnusedMethods(t *testing.T, program *elf.File) bool {
	return slices.ContainsFunc(fixture.Must(program.Symbols())(t), func(s elf.Symbol) bool {
		return s.Name == unusedMethod
	})
}

func TestReflectionOnMethodsIsFound(t *testing.T) {
	for use, want := range map[string]bool{"Field": false, "Method": true} {
		dir := fixture.Tree(t, t.TempDir(), map[string]string{"main.go": `package main
			import ("os"; "reflect"; "time")
			func main() { println(reflect.ValueOf(time.Now()).` + use + `(len(os.Args)).IsValid()) }`,
		})
		build := exec.CommandContext(t.Context(), "go", "build", "-o", "program", "main.go")
		build.Dir, build.Stderr = dir, t.Output()
		build.Env = append(os.Environ(), "GOOS=linux", "CGO_ENABLED=0")
		fixture.Check(t, build.Run())
		program := fixture.Must(elf.Open(filepath.Join(dir, "program")))(t)
		fixture.Equal(t, keepsUnusedMethods(t, program), want, use)
		fixture.Check(t, program.Close())
	}
}
