package constitutions

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"concordat/governance/constitution"
	"concordat/js-apps/api"
	"concordat/ledger/base/escape"
)

// Fault says why a constitution does not load to its end. A node ignores an exception of the top
// level, as CCF does, and governs by the part that has run.
type Fault struct {
	reason string
	// line is that of the fault in file, 0 if it is unknown. file is "" for the whole text.
	line int
	file string
	// throws: the text compiles, and its top level ends early.
	throws bool
	// readsTables: the top level has read tables, so it may get further in a service.
	readsTables bool
	// isEndless: the time of a script has run out, as it would in any further run.
	isEndless bool
}

// loadFailure splits the engine's text into the phase, the line and the exception.
var loadFailure = regexp.MustCompile(`(?s)^Failed to (execute|compile module) '?` + moduleName +
	`'?: (?:line (\d+), column \d+: )?(.*)`)

// maxReasonBytes bounds the text of an exception, which a rival may have chosen.
const maxReasonBytes = 300

func newFault(err error, readsTables bool) *Fault {
	s, isScripts := errors.AsType[*api.ScriptError](err)
	f := &Fault{reason: err.Error(), readsTables: readsTables, isEndless: isScripts && s.TimedOut}
	if match := loadFailure.FindStringSubmatch(f.reason); match != nil {
		f.throws, f.reason = match[1] == "execute", match[3]
		f.line, _ = strconv.Atoi(match[2]) // 0 for none
	}
	f.reason = escape.Line(escape.Truncate(f.reason, maxReasonBytes))
	return f
}

// within returns the fault with its place in the files that were joined.
func (f Fault) within(files []constitution.File) *Fault {
	line := f.line
	for _, file := range files {
		lines := strings.Count(file.Text, "\n") + 1
		if line <= lines {
			f.file, f.line = file.Name, line
			break
		}
		line -= lines
	}
	return &f
}

// Error implements error.
func (f *Fault) Error() string { return "the constitution " + f.Describe() }

// Describe returns a sentence about the fault, without its subject.
func (f *Fault) Describe() string {
	place := ""
	if f.line > 0 {
		place = fmt.Sprintf(" at line %d", f.line)
		if f.file != "" {
			place += " of " + escape.Line(f.file)
		}
	}
	switch {
	case !f.throws:
		return fmt.Sprintf("does not load%s, so members could decide nothing under it: %s", place,
			f.reason)
	case f.readsTables:
		place += ", where it reads tables that are empty in this check"
	}
	return fmt.Sprintf("throws while it loads%s, so the rest of its text would never run: %s", place,
		f.reason)
}
