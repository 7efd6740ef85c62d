package diff

import (
	"fmt"
	"strings"
)

// Row is a line of Render, with the numbers of that line in the old and the new text. A number is 0
// for a text that lacks the line, for notes, and for the further rows of one line.
type Row struct {
	Old  int    `json:"old,omitempty"`
	New  int    `json:"new,omitempty"`
	Text string `json:"text"`
}

// RenderNumbered does the same as Render, and numbers the rows.
func RenderNumbered(lines []string) []Row {
	rows := []Row{}
	old, new := 1, 1
	for i := 0; i < len(lines); {
		texts, n := appendRendered(nil, lines, i)
		first := Row{Text: texts[0]}
		if strings.IndexAny(lines[i], "- ") == 0 {
			first.Old, old = old, old+n
		}
		if strings.IndexAny(lines[i], "+ ") == 0 {
			first.New, new = new, new+n
		}
		if strings.HasPrefix(lines[i], "@@") {
			_, _ = fmt.Sscanf(lines[i], hunkFormat, &new, &old) // other notes skip no lines
		}
		rows = append(rows, first)
		for _, text := range texts[1:] {
			rows = append(rows, Row{Text: text})
		}
		i += n
	}
	return rows
}
