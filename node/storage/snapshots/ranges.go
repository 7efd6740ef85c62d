package snapshots

import (
	"fmt"
	"strconv"
	"strings"
)

// Window is the part of a file that a client asked for, from Start up to but not including End.
type Window struct {
	Start, End int64
	// Partial is true if the client asked for a range.
	Partial bool
}

// Len returns the number of bytes.
func (w Window) Len() int64 { return w.End - w.Start }

// RangeError is a Range header that cannot be answered, in CCF's words.
type RangeError string

// Error returns the text for the client.
func (e RangeError) Error() string { return string(e) }

func rangeError(format string, args ...any) error {
	return RangeError(fmt.Sprintf(format, args...))
}

// ParseRange reads a Range header over a file of some size. CCF 7.0.0-dev5 took the
// end to be exclusive, RFC 9110 and released versions take it to be inclusive.
func ParseRange(header string, size int64, inclusive bool) (Window, error) {
	w := Window{End: size, Partial: true}
	unit, text, _ := strings.Cut(header, "=")
	if unit != "bytes" {
		return w, rangeError("Only 'bytes' is supported as a Range header unit")
	}
	if strings.Contains(text, ",") {
		return w, rangeError("Multiple ranges are not supported")
	}
	first, last, ok := strings.Cut(text, "-")
	if !ok || strings.Contains(last, "-") {
		return w, rangeError("Invalid format, cannot parse range in %s", header)
	}
	switch {
	case first != "":
		return w.parseBounds(first, last, header, size, inclusive)
	case last != "":
		offset, ok := leadingNumber(last)
		if !ok {
			return w, rangeError("Unable to parse end of range offset value %s in %s", last, header)
		}
		w.Start = max(0, size-offset)
		if inclusive && offset == 0 {
			return w, rangeError("Invalid range: the last 0 bytes of a file cannot be named")
		}
		return w, nil
	}
	return w, rangeError("Invalid range: Must contain range-start or range-end")
}

func (w Window) parseBounds(first, last, header string, size int64,
	inclusive bool) (Window, error) {
	var ok bool
	if w.Start, ok = leadingNumber(first); !ok {
		return w, rangeError("Unable to parse start of range value %s in %s", first, header)
	}
	if w.Start > size || inclusive && w.Start == size {
		return w, rangeError("Start of range %d is larger than total file size %d", w.Start, size)
	}
	if last == "" {
		return w, nil
	}
	end, ok := leadingNumber(last)
	if !ok {
		return w, rangeError("Unable to parse end of range value %s in %s", last, header)
	}
	if end < w.Start {
		return w, rangeError("Invalid range: Start (%d) and end (%d) out of order", w.Start, end)
	}
	if inclusive && end < size {
		end++
	}
	w.End = min(end, size)
	return w, nil
}

// leadingNumber reads the digits at the front and leaves the rest alone, as recorded
// for "1-5 ".
func leadingNumber(s string) (int64, bool) {
	n := 0
	for n < len(s) && '0' <= s[n] && s[n] <= '9' {
		n++
	}
	v, err := strconv.ParseInt(s[:n], 10, 64)
	return v, err == nil
}

// ContentRange returns the value of the header that names the window.
func (w Window) ContentRange(size int64, inclusive bool) string {
	end := w.End
	if inclusive {
		end--
	}
	return fmt.Sprintf("bytes %d-%d/%d", w.Start, end, size)
}
