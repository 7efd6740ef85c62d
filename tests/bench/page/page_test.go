package page

import (
	"math"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestNumbersAreRounded(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 0.01549: "0.015", 0.567: "0.57", 1.5: "1.50", 36.44: "36.4", 999.7: "1,000",
		11_949: "11,900", 1_004_000: "1,000,000", -1234: "-1,230",
	} {
		fixture.Equal(t, Number(v), want)
	}
}

func TestBrokenMarksAreRefused(t *testing.T) {
	const a, b = "<!-- a -->\n", "<!-- b -->\n"
	for _, text := range []string{b + endMark, a, a + "prose\n" + b + endMark, a + endMark + a} {
		_, _, _, err := Cut(text, "a")
		fixture.Fails(t, err, "the page needs one")
	}
}

func TestLimitsFindTheirCells(t *testing.T) {
	var w strings.Builder
	Head(&w, "", "rate")
	Row(&w, "write", 12_000.0)
	Head(&w, "row", "CPU", "ratio")
	Row(&w, "page, small", 50.0, Spread([]float64{9, 2.5, 1}))
	Row(&w, "page, large", 60.0, 3.0)
	Row(&w, "negative", 1, -1.0)
	Row(&w, "empty", math.NaN(), Spread(nil))
	for limit, fails := range map[Limit]string{
		{"page", "ratio", 2.5, 3}:    "",
		{"write", "rate", 12_000, 0}: "",
		{"write", "rate", 12_001, 0}: "write: 12,000 is below",
		{"page", "ratio", 0, 2.9}:    "page, large: 3.00 is above",
		{"negative", "ratio", 0, 3}:  "is below",
		{"empty", "ratio", 0, 3}:     "no number",
		{"empty", "CPU", 0, 3}:       "no number",
		{"write", "ratio", 0, 3}:     "no such figure",
	} {
		fixture.FailsOrNoError(t, limit.Check(w.String()), fails)
	}
}
