package history

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// TestActionsWithManyArguments: an action with any number of arguments takes only one line.
func TestActionsWithManyArguments(t *testing.T) {
	var text strings.Builder
	text.WriteString(`{"actions":[{"name":"set","args":{"a":1`)
	for i := range 40_000 {
		fmt.Fprintf(&text, `,"%d":1`, i)
	}
	text.WriteString("}}]}")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	lines := (&entryCheck{event: &Event{}}).formatActions([]byte(text.String()))
	if len(lines) != 1 || !strings.HasPrefix(lines[0], "set a: 1, 0: 1, ") ||
		!strings.HasSuffix(lines[0], "…") {
		t.Errorf("%.500q", lines)
	}
	// Texts that grow with each argument would take gigabytes.
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > 100<<20 {
		t.Errorf("took %d MiB", took>>20)
	}
}

// Views fold equal lines, so only equal actions may have them.
func TestDifferentActionsHaveDifferentLines(t *testing.T) {
	deploy := func(code string) string {
		return `{"name":"set_js_app","args":{"bundle":{"modules":["` + code + `"]}}},`
	}
	text := `{"actions":[` + deploy("a") + deploy("b") + deploy("a") + deploy("c") + deploy("b") +
		`{"name":"x"},{"name":"x","beside":1}]}`
	const app = "set_js_app bundle: 1 module, 0 endpoints"
	want := []string{
		app, app + " (action 2 differs from action 1)", app,
		app + " (action 4 differs from action 1)", app + " (action 2 differs from action 1)",
		"x", "x (action 7 differs from action 6)",
	}
	if got := (&entryCheck{event: &Event{}}).formatActions([]byte(text)); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
