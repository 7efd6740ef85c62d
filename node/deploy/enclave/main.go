// Command enclave is the part of `make enclave` that is not shell. It runs in the output folder.
//
//	enclave roots
//	enclave record [--against FILE] --measurement HEX NAME=VALUE... < PACKAGES
//
// The first prints the roots that are measured. The second writes build.json, with the inputs that
// its arguments name and the packages that `go list -deps -json` printed. Its exit code is 4 if the
// build in FILE has another measurement.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"concordat/node/deploy/roots"
)

const (
	programFile = "concordat-enclave"
	recordFile  = "build.json"

	exitDifferent = 4
)

var errDifferent = errors.New("the other enclave is not that of your build")

func main() {
	var err error
	switch command := strings.Join(os.Args[1:min(2, len(os.Args))], ""); command {
	case "roots":
		_, err = os.Stdout.Write(roots.PEM())
	case "record":
		err = writeRecord(os.Args[2:], os.Stdin, os.Stdout)
	default:
		err = fmt.Errorf("the command %q: want roots or record", command)
	}
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "make enclave:", err)
	if errors.Is(err, errDifferent) {
		os.Exit(exitDifferent)
	}
	os.Exit(1)
}

func writeRecord(args []string, packages io.Reader, out io.Writer) error {
	flags := flag.NewFlagSet("record", flag.ExitOnError)
	against := flags.String("against", "", "another member's "+recordFile)
	measurement := flags.String("measurement", "", "of the signed enclave")
	_ = flags.Parse(args) // it exits
	own, err := newRecord(*measurement, flags.Args(), packages)
	if err != nil {
		return err
	}
	var other *record
	if *against != "" { // before this build replaces it
		other, err = readRecord(*against)
	}
	text, _ := json.MarshalIndent(own, "", "  ") // it has only texts
	err = errors.Join(err, os.WriteFile(recordFile, append(text, '\n'), 0o644))
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "host data in simulation %s\n", own.HostData)
	if other == nil {
		return nil
	}
	return own.compare(other, out)
}
