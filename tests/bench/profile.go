package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"concordat/tests/bench/benchapp"
	"concordat/tests/bench/page"
)

// profileParts divide a profile. A sample belongs to the first that has a function on its stack.
var profileParts = []struct{ name, functions string }{
	{"making and verifying signatures", `^crypto/ecdsa|^concordat/ledger/keys`},
	{"moving committed writes to the base", `runFlusher|cockroachdb/pebble`},
	{"ledger files and snapshots", `^concordat/(ledger/chunk|ledger/snapshot|node/storage/snapshots)`},
	{"consensus: entries and messages", `^concordat/consensus`},
	{"the endpoint: user, handler, transaction", `^concordat/node/serve/http/frontend`},
	{"connections of clients, with TLS and system calls", `^concordat/node/serve/http/server`},
	{"the rest, with Go's scheduler and garbage collector", `.`},
}

// printProfile says how three nodes spend their CPU on committed writes.
func (r sectionRun) printProfile(w io.Writer) error {
	file, remove, err := profileNodes()
	if err != nil {
		return err
	}
	defer remove()
	err = sectionRun{rounds: 1, length: r.length}.printScenarios(io.Discard, scenario{
		options: serviceOptions{nodes: groupSize},
		rows:    []benchRow{committedWriteRow(committedWrite, r.shapes...)},
	})
	if err != nil {
		return err
	}
	page.Head(w, "% of the CPU", "the primary", "a backup node")
	var earlier []string
	for _, part := range profileParts {
		const share = `accounting for \w+, #%`
		filters := []string{"-focus=" + part.functions, "-ignore=" + strings.Join(earlier, "|")}
		primary, backup := readProfile(file, filters...), readProfile(file+".1", filters...)
		page.Row(w, part.name, fmt.Sprintf("%.0f", primary.number(share)),
			fmt.Sprintf("%.0f", backup.number(share)))
		err = errors.Join(err, primary.err, backup.err)
		earlier = append(earlier, part.functions)
	}
	return err
}

// profileNodes makes the nodes that start from now on write CPU profiles. It returns the first
// node's file, which is temporary unless -profile names it.
func profileNodes() (file string, remove func(), err error) {
	dir, err := os.MkdirTemp("", "concordat-profile-")
	if err != nil {
		return "", nil, err
	}
	file = cmp.Or(os.Getenv(benchapp.ProfileVariable), filepath.Join(dir, "cpu"))
	return file, func() { os.RemoveAll(dir) }, os.Setenv(benchapp.ProfileVariable, file)
}

// readProfile returns pprof's summary of the samples that pass its filters.
func readProfile(file string, filters ...string) *testOutput {
	args := append([]string{"tool", "pprof", "-top", "-nodefraction=0", "-unit=ms"}, filters...)
	out, err := exec.Command("go", append(args, file)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("go tool pprof: %w: %s", err, out)
	}
	return &testOutput{string(out), err}
}
