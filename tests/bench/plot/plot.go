// Package plot draws measurements as bars in SVG. The files are small and self-contained, and are
// readable on light and dark backgrounds.
package plot

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// Sizes in pixels.
const (
	width, top        = 720, 40
	barHeight, barGap = 18, 8
	barLeft, barRight = 330, 130
)

// colors can be told apart with red-green colour blindness.
var colors = []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#555555"}

// Bar is one value with a label.
type Bar struct {
	Name  string
	Value float64
	Group int // bars of a group have one colour
}

// Panel has bars of one scale.
type Panel struct {
	Title string
	Bars  []Bar
}

// Draw draws panels below each other.
func Draw(caption string, panels ...Panel) string {
	var body strings.Builder
	y := 0
	for _, p := range panels {
		y = p.draw(&body, y)
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12">
<rect width="100%%" height="100%%" fill="white"/>
%s<text x="10" y="%d">%s</text>
</svg>
`, width, y+20, &body, y+10, html.EscapeString(caption))
}

// draw begins at a height, and returns where the panel ends.
func (p Panel) draw(out *strings.Builder, y int) int {
	add := func(format string, args ...any) { fmt.Fprintf(out, format+"\n", args...) }
	add(`<text x="10" y="%d" font-size="15" font-weight="bold">%s</text>`, y+22,
		html.EscapeString(p.Title))
	maxValue := 1.0
	for _, b := range p.Bars {
		maxValue = max(maxValue, b.Value)
	}
	y += top
	for _, b := range p.Bars {
		long := (width - barLeft - barRight) * b.Value / maxValue
		add(`<text x="%d" y="%d" text-anchor="end">%s</text>`, barLeft-8, y+13,
			html.EscapeString(b.Name))
		add(`<rect x="%d" y="%d" width="%.1f" height="%d" fill="%s"/>`, barLeft, y, long, barHeight,
			colors[b.Group%len(colors)])
		add(`<text x="%.1f" y="%d">%s</text>`, barLeft+long+6, y+13, formatCompact(b.Value))
		y += barHeight + barGap
	}
	return y
}

// formatCompact formats a number for people.
func formatCompact(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%gM", math.Round(v/1e4)/100)
	case v >= 1e4:
		return fmt.Sprintf("%gk", math.Round(v/100)/10)
	case v >= 1000:
		return fmt.Sprintf("%.0f", math.Round(v/10)*10)
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}
