// log.go copies what a machine and QEMU print.

package vm

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"strings"

	"concordat/ledger/base/escape"
	"concordat/node/host/machine"
)

const maxLineSize = 64 << 10

// RefusalPrefix begins the last line of a firmware that starts no kernel.
const RefusalPrefix = "firmware: "

// LoaderPrefix begins the line that the image's own firmware prints before it starts the kernel.
const LoaderPrefix = "loader: "

// ending is what a log says about the end of its machine.
type ending int

const (
	silent   ending = iota // neither the loader nor the first process has printed a line
	inKernel               // only the loader has
	restarted
	poweredOff
	refused
)

// screenControl matches what firmware sends to clear a screen, and to colour it.
var screenControl = regexp.MustCompile(`\x1b\[[0-9;=]*[A-Za-z]|[\r\n]`)

// readLines yields the lines that are not blank, and whether each is the rest of a longer one.
func readLines(r io.Reader) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		lines := bufio.NewReaderSize(r, maxLineSize)
		for continued := false; ; {
			raw, err := lines.ReadSlice('\n')
			line := screenControl.ReplaceAllString(string(raw), "")
			if strings.TrimSpace(line) != "" && !yield(line, continued) {
				return
			}
			continued = errors.Is(err, bufio.ErrBufferFull)
			if err != nil && !continued {
				return
			}
		}
	}
}

// copyLog copies lines until QEMU ends. It ends QEMU when the machine says that it is off.
func copyLog(log io.Writer, serial io.Reader, keys io.Writer) (end ending) {
	started := false // from then on an application may print anything
	for line, continued := range readLines(serial) {
		fmt.Fprintln(log, escape.Line(line))
		switch {
		case continued:
		case line == machine.OffLine:
			started, end = true, poweredOff
			_, _ = io.WriteString(keys, quit) // with ACPI it ends by itself
		case started:
		case strings.HasPrefix(line, machine.LogPrefix):
			started, end = true, restarted
		case strings.HasPrefix(line, LoaderPrefix):
			end = inKernel
		case strings.HasPrefix(line, RefusalPrefix):
			end = refused
		}
	}
	return end
}

// fileNameWarning is QEMU's remark on the names under which the firmware looks for its files.
var fileNameWarning = regexp.MustCompile(`-fw_cfg name=etc/boot/.*should be prefixed with "opt/"$`)

// copyMessages copies QEMU's own messages until it ends.
func copyMessages(to io.Writer, from io.Reader) {
	for line := range readLines(from) {
		if !fileNameWarning.MatchString(line) {
			fmt.Fprintln(to, escape.Line(line))
		}
	}
}
