package cmdutil

import (
	"regexp"
	"time"
)

// Bounds of the backoff between two lines that differ only in their numbers.
const (
	minRepeatBackoff = 2 * time.Second
	maxRepeatBackoff = 5 * time.Minute
)

var (
	// sourceAddress is the local end of a connection in an error of package net.
	sourceAddress = regexp.MustCompile(`\S+:\d+->`)
	// number also matches ids in hex.
	number = regexp.MustCompile(`[0-9a-f]*[0-9][0-9a-f]*`)
)

// RepeatFilter keeps a loop that says why it waits from flooding the terminal. The zero value is
// ready.
type RepeatFilter struct {
	passed map[string]bool
	shapes map[string]repeatBackoff // by the line without its numbers
}

type repeatBackoff struct {
	until time.Time
	delay time.Duration
}

// Passes reports whether to print a line. Each passes once. Lines that differ only in ports, counts
// or ids pass ever more rarely, so the caller must offer a line again while it is true.
func (f *RepeatFilter) Passes(line string, now time.Time) bool {
	line = sourceAddress.ReplaceAllString(line, "")
	shape := number.ReplaceAllString(line, "0")
	last := f.shapes[shape]
	if f.passed[line] || now.Before(last.until) {
		return false
	}
	if f.passed == nil {
		f.passed, f.shapes = map[string]bool{}, map[string]repeatBackoff{}
	}
	delay := min(max(2*last.delay, minRepeatBackoff), maxRepeatBackoff)
	f.passed[line], f.shapes[shape] = true, repeatBackoff{now.Add(delay), delay}
	return true
}
