package diff_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/tests/fixture"
	"concordat/tests/fixture/patch"
)

// checkPair checks the promises of the package for two texts.
func checkPair(t *testing.T, old, new string, maxLines, maxBytes int) {
	lines := diff.Texts(old, new)
	fixture.Equal(t, patch.Apply(t, old, lines), new)
	fixture.Equal(t, len(lines) == 0, old == new)
	for _, line := range diff.Render(lines) {
		fixture.Equal(t, escape.Line(line), line, "all of it prints, in one line")
	}
	shown, omitted := diff.Shorten(lines, maxLines, maxBytes)
	fixture.SlicesEqual(t, shown, lines[:len(lines)-omitted])
	if len(shown) > maxLines || len(strings.Join(shown, "")) > maxBytes {
		t.Errorf("over the limits: %q", shown)
	}
}

func TestDiffAppliedToTheOldTextGivesTheNewOne(t *testing.T) {
	for seed := range uint64(300) {
		g := patch.NewGenerator(seed, "\xff", "\xe2\x80")
		old := g.Text(g.IntN(600))
		checkPair(t, old, g.Edit(old), g.IntN(200), g.IntN(20_000))
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func FuzzTexts(f *testing.F) {
	f.Add("a\nb", "a\nb\n")
	f.Add("", "\n@@ line 1, was 1 @@\n\\ no line break at the end\r\xff")
	f.Fuzz(func(t *testing.T, old, new string) { checkPair(t, old, new, 3, 20) })
}

func numberedLines(n int, format string) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprintf(format, i))
	}
	return lines
}

func TestChangesAtBothEndsDoNotBuryAThird(t *testing.T) {
	old := numberedLines(50_000, "line %d")
	new := slices.Clone(old)
	new[0], new[20_000], new[49_999] = "first", "hidden", "last"
	lines := diff.Lines(old, new)
	fixture.Equal(t, len(lines), 20)
	fixture.Equal(t, lines[10], "+hidden")
}

func TestTextsTooLargeToAlignStayWhole(t *testing.T) {
	checkPair(t, strings.Repeat("a\nb\n", 20_000), strings.Repeat("b\nb\na\n", 20_000), 9, 99)
	reversed := numberedLines(20_000, "%d\n")
	slices.Reverse(reversed)
	checkPair(t, strings.Join(numberedLines(20_000, "%d\n"), ""), strings.Join(reversed, ""), 9, 99)
}

func TestVisible(t *testing.T) {
	long := strings.Repeat("f();", 100)
	for name, c := range map[string]struct {
		old, new string
		want     []string
	}{
		"code behind blanks": {"", "/* a */" + strings.Repeat(" ", 300) + "b\n",
			[]string{"+/* a */⟨300 spaces⟩b"}},
		"code below blank lines": {"", strings.Repeat("\n", 900) + "b\n",
			[]string{"+⟨900 blank lines⟩", "+b"}},
		"the end of a comment": {"", "// a\u2028b\rc\r\n",
			[]string{"+// a⟨U+2028⟩", "+⟨continued⟩ b⟨CR⟩", "+⟨continued⟩ c⟨CR⟩"}},
		"whitespace alone": {"\ta\n", "  a ",
			[]string{"-⟨tab⟩a", "+  a⟨1 space⟩", `\ no line break at the end`}},
		"minified": {long + "<" + long + "\n", long + ">=" + long + "\n", []string{
			"-" + long + "<" + long, "+" + long + ">=" + long,
			`\ the two lines share their first 400 and last 400 bytes`,
			`\ between them was: <`, `\ between them is:  >=`}},
	} {
		fixture.SlicesEqual(t, diff.Render(diff.Texts(c.old, c.new)), c.want, name)
	}
	fixture.SlicesEqual(t, diff.RenderText("+a\x1b\n\n b"), []string{"+a⟨U+001B⟩", "", " b"})
}

func TestIncomplete(t *testing.T) {
	fixture.Equal(t, diff.IncompleteWarning(232, "Use --full."),
		"WARNING Incomplete: 232 lines are not shown. Use --full.")
	fixture.Equal(t, diff.Omissions{}.String(), "")
}

func TestJSONIsWholeAtAnyDepth(t *testing.T) {
	text := `{"a":[1,{}],"b\n":` + strings.Repeat("[", 400) + `"end"` + strings.Repeat("]", 400) + "}"
	lines := diff.JSON(fixture.Must(jsondoc.Parse([]byte(text)))(t))
	fixture.SlicesEqual(t, lines[:6], []string{
		"{", `  "a": [`, "    1,", "    {}", "  ],", `  "b\n": [`,
	})
	fixture.Equal(t, strings.ReplaceAll(strings.Join(lines, ""), " ", ""), text)
	fixture.Equal(t, len(lines), 2*diff.MaxIndentDepth+5)
}
