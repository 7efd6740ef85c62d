package plot

import (
	"encoding/xml"
	"io"
	"strings"
	"testing"

	_ "concordat/tests/fixture/watchdog"
)

// parseSVG reads the whole document and counts its elements.
func parseSVG(t *testing.T, text string) map[string]int {
	t.Helper()
	count := map[string]int{}
	for d := xml.NewDecoder(strings.NewReader(text)); ; {
		token, err := d.Token()
		if err == io.EOF {
			return count
		}
		if err != nil {
			t.Fatal(err)
		}
		if e, ok := token.(xml.StartElement); ok {
			count[e.Name.Local]++
		}
	}
}

func TestBars(t *testing.T) {
	text := Draw("<revision>",
		Panel{"rates < b & c", []Bar{{"one", 1, 0}, {"many", 50_000, 1}, {"none", 0, 1}}},
		Panel{"times", []Bar{{"short", 2, 0}}})
	if strings.Count(text, `width="260.0"`) != 2 {
		t.Errorf("the longest bar of each panel does not fill it: %s", text)
	}
	if got := parseSVG(t, text); got["rect"] != 5 || !strings.Contains(text, ">50k<") {
		t.Errorf("bars are %s", text)
	}
}
