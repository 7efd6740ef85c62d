// Command verify checks that the JavaScript engine in a linked program is confined:
//
//	go run ./js-apps/runtime/verify bin/concordat-node
//
// It follows registers and stack slots through the machine code of every function of the engine,
// and fails unless it can explain each access to memory, each call and each jump. It shares no code
// with the rewriter or the runtime, and needs no symbol table. docs/spec/confinement.md has its
// rules, and says what it takes on trust.
package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
)

// maxPrintedFindings keeps the report short when a new compiler has a new pattern.
const maxPrintedFindings = 40

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run verifies the programs, and returns the exit code.
func run(files []string, stdout, stderr io.Writer) (code int) {
	if len(files) == 0 {
		fmt.Fprintln(stderr, "usage: verify PROGRAM...")
		return 2
	}
	for _, file := range files {
		if err := verifyFile(file, stdout, stderr); err != nil {
			fmt.Fprintf(stderr, "verify: %s: %v\n", file, err)
			code = 1
		}
	}
	return code
}

func verifyFile(file string, stdout, stderr io.Writer) error {
	p, err := openProgram(file)
	if err != nil {
		return err
	}
	accesses, unexplained := 0, 0
	for _, f := range p.engine {
		a := analyze(p, f, p.decode(f))
		accesses += len(a.accesses)
		for _, at := range slices.Sorted(maps.Keys(a.findings)) {
			if unexplained++; unexplained <= maxPrintedFindings {
				fmt.Fprintf(stderr, "%q at %#x: %s\n", f.name, at, a.findings[at])
			}
		}
	}
	if unexplained > 0 {
		return fmt.Errorf("its JavaScript engine is not shown to be confined (unexplained instructions: %d): do not run or vote for this program", unexplained)
	}
	fmt.Fprintf(stdout, "%s: the JavaScript engine is confined (%s): all %d accesses in %d functions are explained\n",
		file, p.form, accesses, len(p.engine))
	return nil
}
