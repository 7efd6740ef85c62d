// Package page writes tables of figures into a page of Markdown, and checks them against limits.
// The tables of a section stand between the lines <!-- NAME --> and <!-- end -->. People write the
// rest.
package page

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

const endMark = "<!-- end -->\n"

// Cut returns what a section has between its marks, and the page before and after that.
func Cut(page, section string) (before, tables, after string, err error) {
	mark := "<!-- " + section + " -->\n"
	before, rest, _ := strings.Cut(page, mark)
	tables, after, ended := strings.Cut(rest, endMark)
	if strings.Count(page, mark) != 1 || !ended || strings.Contains(tables, "<!--") {
		return "", "", "", fmt.Errorf("the page needs one %q, and then %q", mark, endMark)
	}
	return before + mark, tables, endMark + after, nil
}

// Head begins a table.
func Head(w io.Writer, columns ...string) {
	fmt.Fprintf(w, "\n| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
}

// Row writes a row. A float64 is a measurement, and is rounded.
func Row(w io.Writer, cells ...any) {
	for _, cell := range cells {
		switch v := cell.(type) {
		case float64:
			cell = Number(v)
		case int:
			cell = Count(v)
		}
		fmt.Fprintf(w, "| %v ", cell)
	}
	fmt.Fprintln(w, "|")
}

// Number formats a measurement with three significant digits, or with two if it is below 1.
func Number(v float64) string {
	if v == 0 || math.IsNaN(v) || math.IsInf(v, 0) {
		return fmt.Sprint(v)
	}
	exponent := int(math.Floor(math.Log10(math.Abs(v))))
	switch {
	case exponent < 0:
		return strconv.FormatFloat(v, 'f', 1-exponent, 64)
	case exponent < 2:
		return strconv.FormatFloat(v, 'f', 2-exponent, 64)
	}
	step := math.Pow10(exponent - 2)
	return Count(int(math.Round(v/step) * step))
}

// Count formats an integer with commas.
func Count(n int) string {
	if max(n, -n) < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", Count(n/1000), max(n, -n)%1000)
}

// Spread formats the median of rounds, with the least and the greatest.
func Spread(rounds []float64) string {
	sorted := slices.Sorted(slices.Values(rounds))
	switch n := len(sorted); n {
	case 0:
		return "–"
	case 1:
		return Number(sorted[0])
	default:
		return fmt.Sprintf("%s (%s–%s)", Number(sorted[n/2]), Number(sorted[0]), Number(sorted[n-1]))
	}
}

// Limit bounds the first number in a column, in all rows that begin with Row.
type Limit struct {
	Row, Column string
	Least, Most float64 // a Most of 0 is no bound
}

// ErrNoFigure means that the tables have no cell for a limit.
var ErrNoFigure = errors.New("there is no such figure")

// Check says which figures in the tables miss the limit.
func (l Limit) Check(tables string) error {
	var head []string
	var results []error
	for line := range strings.Lines(tables) {
		cells := strings.Split(strings.TrimPrefix(strings.TrimRight(line, "| \n"), "| "), " | ")
		switch i := slices.Index(head, l.Column); {
		case !strings.HasPrefix(line, "|"):
			head = nil
		case head == nil:
			head = cells
		case i >= 0 && i < len(cells) && strings.HasPrefix(cells[0], l.Row):
			results = append(results, l.checkCell(cells[0], cells[i]))
		}
	}
	if len(results) == 0 {
		return fmt.Errorf("%s, %s: %w", l.Row, l.Column, ErrNoFigure)
	}
	return errors.Join(results...)
}

func (l Limit) checkCell(row, cell string) error {
	text, _, _ := strings.Cut(cell, " ")
	v, err := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64)
	switch {
	case err != nil || math.IsNaN(v) || math.IsInf(v, 0):
		return fmt.Errorf("%s: %q is no number", row, text)
	case v < l.Least:
		return fmt.Errorf("%s: %s is below the limit of %g", row, text, l.Least)
	case l.Most > 0 && v > l.Most:
		return fmt.Errorf("%s: %s is above the limit of %g", row, text, l.Most)
	}
	return nil
}
