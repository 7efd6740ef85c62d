// output.go collects what a process prints.

package acceptance

import (
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/ledger/base/escape"
)

const (
	// maxOutputBytes bounds an output. What follows is dropped, so a step that needs it fails.
	maxOutputBytes = 16 << 20
	// Bounds of what an error quotes.
	maxTailLines, maxTailLineBytes = 8, 600
)

// output is safe for concurrent use.
type output struct {
	mu       sync.Mutex
	text     strings.Builder
	readings []reading
}

func (o *output) Write(b []byte) (int, error) {
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	kept := string(b[:min(len(b), maxOutputBytes-o.text.Len())])
	o.text.WriteString(kept)
	o.readings = append(o.readings, parseReadings(kept, now)...)
	return len(b), nil
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func (o *output) clockReadings() []reading {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.readings)
}

// tail returns the last lines, each after a line break. They are indented, so that none reads as a
// step or a verdict.
func (o *output) tail() (text string) {
	lines := strings.FieldsFunc(o.String(), func(r rune) bool { return r == '\n' })
	for _, line := range lines[max(0, len(lines)-maxTailLines):] {
		text += "\n    " + escape.Truncate(escape.Line(line), maxTailLineBytes)
	}
	return text
}
