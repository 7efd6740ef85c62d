// main.go is the command line of a program that is only a node. It takes the flags of `concordat
// node` in the same spellings, without a library: the host of an enclave writes these arguments.

package run

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"concordat/ledger/base/escape"
	"concordat/node/host/machine"
	"concordat/node/host/outputs"
)

const helpText = `Runs a node from the JSON configuration of a CCF 7 node (YAML works too), until SIGINT, SIGTERM or SIGHUP.
CONCORDAT_* variables and --set override the file. This program has no other command: the tools are in concordat.

Usage:
  %s [node] --config FILE [flags]

Flags:
      --check                   only check the configuration, not the files that it names
  -c, --config string           configuration file
      --config-timeout string   how long to wait for the file to appear (default "0s")
  -h, --help                    print this text
      --log-level string        trace, debug, info, fail or fatal, or 0 to 4 (default "info")
      --set stringArray         override one key, e.g. ledger.chunk_size=1MB; may be repeated
  -v, --version                 print the version
`

// Main runs one command line, and returns its exit code. As the first process of a machine image it
// ignores the arguments, and does not return.
func (p *Process) Main(args []string) int {
	machine.RunIfFirst(args)
	log := outputs.Detach(p.Stderr)
	defer log.Flush()
	detached := *p
	detached.Stderr = log
	err := detached.runCommandLine(args)
	if err == nil {
		return exitOK
	}
	code, text := exitCode(err), err.Error()
	if code == exitUsage {
		text += fmt.Sprintf("; see `%s --help`", p.Name)
	}
	fmt.Fprintf(log, "concordat: %s\n", escape.Message(text))
	return code
}

func (p *Process) runCommandLine(args []string) error {
	line, err := parseArgs(args)
	switch {
	case err != nil:
		return err
	case line.help:
		_, err = fmt.Fprintf(p.Stdout, helpText, p.Name)
		return err
	case line.version:
		_, err = fmt.Fprintf(p.Stdout, "concordat %s\n", Version)
		return err
	}
	s, err := p.Load(line.Flags)
	if err != nil {
		return err
	}
	if line.Check {
		return s.PrintValid(p.Stdout, outputs.Detach(p.Stderr).Destination())
	}
	check := p.confineVirtual
	if machine.IsNode() {
		check = p.checkMachineConfig
	}
	if err := check(s.Config); err != nil {
		return p.classifyStartError(err)
	}
	return p.Serve(context.Background(), s)
}

// commandLine is a parsed command line.
type commandLine struct {
	Flags
	help, version bool
}

func parseArgs(args []string) (line commandLine, err error) {
	line.Flags = DefaultFlags()
	if len(args) > 0 && args[0] == "node" {
		args = args[1:]
	}
	for len(args) > 0 && err == nil {
		args, err = line.parseFlag(args[0], args[1:])
	}
	return line, err
}

// parseFlag reads one flag, and returns the arguments after it and its value.
func (l *commandLine) parseFlag(arg string, rest []string) ([]string, error) {
	if !strings.HasPrefix(arg, "-") {
		return nil, usageError("this program is only a node, and has no command %q: use concordat",
			arg)
	}
	name, value, hasValue := splitFlag(arg)
	if to := l.boolFlag(name); to != nil {
		on, err := strconv.ParseBool(value)
		if hasValue && err != nil {
			return nil, usageError("invalid argument %q for %q flag: want true or false", value, name)
		}
		*to = on || !hasValue
		return rest, nil
	}
	to := l.stringFlag(name)
	switch {
	case to == nil:
		return nil, usageError("unknown flag: %s", name)
	case hasValue:
		*to = value
		return rest, nil
	case len(rest) == 0:
		return nil, usageError("flag needs an argument: %s", name)
	}
	*to = rest[0]
	return rest[1:], nil
}

// splitFlag knows --name, --name=value, -n, -n=value and -nvalue.
func splitFlag(arg string) (name, value string, hasValue bool) {
	if len(arg) > 2 && arg[1] != '-' && arg[2] != '=' {
		return arg[:2], arg[2:], true
	}
	return strings.Cut(arg, "=")
}

func (l *commandLine) boolFlag(name string) *bool {
	switch name {
	case "--check":
		return &l.Check
	case "--help", "-h":
		return &l.help
	case "--version", "-v":
		return &l.version
	}
	return nil
}

// stringFlag returns where the value of a flag goes: for --set, a new element of the list.
func (l *commandLine) stringFlag(name string) *string {
	switch name {
	case "--config", "-c":
		return &l.Config
	case "--config-timeout":
		return &l.ConfigTimeout
	case "--log-level":
		return &l.LogLevel
	case "--set":
		l.Set = append(l.Set, "")
		return &l.Set[len(l.Set)-1]
	}
	return nil
}
