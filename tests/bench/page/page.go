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

// ErrNoFigure means that the tables have no such cell.
var ErrNoFigure = errors.New("there is no such figure")

// cell has the first word of a cell, and the name of its row.
type cell struct{ row, text string }

// findCells returns the cells of a column, in all rows that begin with a text.
func findCells(tables, row, column string) (found []cell, err error) {
	var head []string
	for line := range strings.Lines(tables) {
		cells := strings.Split(strings.TrimPrefix(strings.TrimRight(line, "| \n"), "| "), " | ")
		switch i := slices.Index(head, column); {
		case !strings.HasPrefix(line, "|"):
			head = nil
		case head == nil:
			head = cells
		case i >= 0 && i < len(cells) && strings.HasPrefix(line, "| "+row):
			text, _, _ := strings.Cut(cells[i], " ")
			found = append(found, cell{cells[0], text})
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s, %s: %w", row, column, ErrNoFigure)
	}
	return found, nil
}

func (c cell) number() (float64, error) {
	v, err := strconv.ParseFloat(strings.ReplaceAll(c.text, ",", ""), 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return 0, fmt.Errorf("%s: %q is no number", c.row, c.text)
	}
	return v, nil
}

// Figure returns the first number in a column, in the first row that begins with a text. That text
// may span several cells.
func Figure(tables, row, column string) (float64, error) {
	found, err := findCells(tables, row, column)
	if err != nil {
		return 0, err
	}
	return found[0].number()
}

// Check says which figures in the tables miss the limit.
func (l Limit) Check(tables string) error {
	found, err := findCells(tables, l.Row, l.Column)
	for _, c := range found {
		err = errors.Join(err, l.checkCell(c))
	}
	return err
}

func (l Limit) checkCell(c cell) error {
	switch v, err := c.number(); {
	case err != nil:
		return err
	case v < l.Least:
		return fmt.Errorf("%s: %s is below the limit of %g", c.row, c.text, l.Least)
	case l.Most > 0 && v > l.Most:
		return fmt.Errorf("%s: %s is above the limit of %g", c.row, c.text, l.Most)
	}
	return nil
}
