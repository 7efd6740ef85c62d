package cmdutil

import (
	"fmt"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestALineWithChangingDetailsFloodsNoTerminal(t *testing.T) {
	for format, want := range map[string]int{
		"read tcp 127.0.0.1:%d->127.0.0.1:8000: connection reset by peer": 1,
		"read tcp [::1]:%d->[::1]:8000: connection reset by peer":         1,
		"it has read %d entries":       5,
		"service 7%07x has no primary": 5,
	} {
		var f RepeatFilter
		lines := 0
		for i := range 240 { // a minute
			if f.Passes(fmt.Sprintf(format, 40000+i), time.UnixMilli(int64(250*i))) {
				lines++
			}
		}
		fixture.Equal(t, lines, want, format)
	}
}

func TestNewsPassTheFilter(t *testing.T) {
	var f RepeatFilter
	at := func(second int64, line string) bool { return f.Passes(line, time.Unix(second, 0)) }
	fixture.SlicesEqual(t, []bool{
		at(0, "2 votes are missing"), at(0, "no primary"), at(1, "1 votes are missing"),
		at(2, "1 votes are missing"), at(999, "no primary"),
	}, []bool{true, true, false, true, false})
}
