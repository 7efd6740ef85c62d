package action

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// periodUnits are the units of a Period, the longest first.
var periodUnits = []struct {
	suffix, name string
	seconds      uint64
}{{"d", "day", 24 * 60 * 60}, {"h", "hour", 60 * 60}, {"m", "minute", 60}, {"s", "second", 1}}

// parsePeriod returns seconds. It refuses a number without a unit, by which people may mean days.
func (f *Field) parsePeriod(word string) (any, error) {
	for _, unit := range periodUnits {
		digits, hasUnit := strings.CutSuffix(word, unit.suffix)
		if n, err := strconv.ParseUint(digits, 10, 32); hasUnit && err == nil {
			return n * unit.seconds, nil
		}
	}
	return nil, errors.New("want " + f.expectedForm())
}

// FormatPeriod returns a number of seconds in the longest unit that needs no rounding.
func FormatPeriod(seconds uint64) string {
	for _, unit := range periodUnits {
		switch {
		case seconds == unit.seconds:
			return "1 " + unit.name
		case seconds > 0 && seconds%unit.seconds == 0:
			return fmt.Sprintf("%d %ss", seconds/unit.seconds, unit.name)
		}
	}
	return "0 seconds"
}

// describePeriod returns the value of a Period in words.
func (v Args) describePeriod(f *Field) string {
	text := v.clippedJSON(f.Name)
	if _, given := v[f.Name]; !given {
		seconds, _ := f.parsePeriod(f.Default) // the table's defaults are valid
		text = fmt.Sprint(seconds)
	}
	if seconds, err := strconv.ParseUint(text, 10, 64); err == nil {
		return FormatPeriod(seconds)
	}
	return text + " seconds"
}
