package diff

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestNumbersAreThoseOfTheTexts(t *testing.T) {
	var old []string
	for i := range 30 {
		old = append(old, fmt.Sprint("line ", i+1))
	}
	new := slices.Concat(old[:5], []string{"", "", "", "", "", "a\u2028b"}, old[5:20], old[22:])
	lines := Texts(strings.Join(old, "\n"), strings.Join(new, "\n")+"\n")
	var texts []string
	numbered := 0
	for _, row := range RenderNumbered(lines) {
		texts = append(texts, row.Text)
		if !strings.HasPrefix(row.Text[1:], "line ") {
			continue
		}
		numbered++
		if (row.Old == 0) != (row.Text[0] == '+') || (row.New == 0) != (row.Text[0] == '-') ||
			row.Old > 0 && old[row.Old-1] != row.Text[1:] ||
			row.New > 0 && new[row.New-1] != row.Text[1:] {
			t.Errorf("%+v", row)
		}
	}
	if numbered < 15 || !slices.Equal(texts, Render(lines)) {
		t.Errorf("%d numbered rows in %q", numbered, texts)
	}
}
