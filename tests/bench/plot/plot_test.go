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
	text := Bars("rates < b & c", "<revision>",
		[]Bar{{"one", 1, 0}, {"many", 50_000, 1}, {"none", 0, 1}})
	if got := parseSVG(t, text); got["rect"] != 4 || !strings.Contains(text, ">50k<") {
		t.Errorf("bars are %s", text)
	}
}
