package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Size is a number of bytes, with its spelling in the file, which errors quote.
type Size struct {
	Bytes uint64
	Text  string
}

// units are the units of sizes. The factor is 1024, and case does not matter.
var units = map[string]uint{"": 0, "B": 0, "KB": 10, "MB": 20, "GB": 30, "TB": 40, "PB": 50}

// ParseSize reads a size such as "5MB". A plain number means bytes.
func ParseSize(s string) (Size, error) {
	digits := strings.TrimRight(s, "BKMGTPbkmgtp")
	shift, ok := units[strings.ToUpper(s[len(digits):])]
	n, err := strconv.ParseUint(digits, 10, 64)
	if !ok || err != nil || n > math.MaxUint64>>shift {
		return Size{},
			fmt.Errorf("size %q: want a number and B, KB, MB, GB, TB or PB, e.g. \"5MB\"", s)
	}
	return Size{n << shift, s}, nil
}

func mustSize(s string) Size {
	v, err := ParseSize(s)
	if err != nil {
		panic("config: a default is no size: " + s)
	}
	return v
}

// Duration is a time. The file has a number with us, ms, s, min or h.
type Duration struct{ time.Duration }

// timeUnits are the units of times. A plain number means microseconds, as in CCF.
var timeUnits = []struct {
	suffix string
	unit   time.Duration
}{
	{"us", time.Microsecond}, {"ms", time.Millisecond}, {"min", time.Minute}, {"s", time.Second}, {"h", time.Hour}, {"", time.Microsecond},
}

// ParseDuration reads a time such as "100ms".
func ParseDuration(s string) (Duration, error) {
	for _, u := range timeUnits {
		digits, ok := strings.CutSuffix(s, u.suffix)
		if !ok {
			continue
		}
		n, err := strconv.ParseUint(digits, 10, 63)
		if err != nil || n > math.MaxInt64/uint64(u.unit) {
			break
		}
		return Duration{time.Duration(n) * u.unit}, nil
	}
	return Duration{}, fmt.Errorf("time %q: want a number and us, ms, s, min or h, e.g. \"100ms\"",
		s)
}
