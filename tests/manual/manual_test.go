package manual

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func page(text string) Page { return Page{strings.ReplaceAll(text, "'''", "```")} }

func TestOutputIsCompared(t *testing.T) {
	step := Step{Output: "entry 2.14 of 0123abcd\nok …  end\n"}
	for output, want := range map[string]string{
		"x entry 3.9 of ffffffff00\nok so far end": "",
		"entry 3 of ffffffff\nok so end":           "entry 2.14 of 0123abcd",
		"ok so end\nentry 3.9 of ffffffff":         "ok …  end",
	} {
		fixture.Equal(t, step.Lacks(output), want, output)
	}
}

func TestASectionEndsAtItsLevel(t *testing.T) {
	p := page("# T\n## A\na\n'''sh\n# alice\n'''\n### B\nb\n## C\nc\n")
	fixture.Equal(t, p.Section(t, "## A"), page("a\n'''sh\n# alice\n'''\n### B\nb\n"))
}

func TestAPageRuns(t *testing.T) {
	out := NewShell(t, t.TempDir()).Run(page(`
'''sh
NAME=alice
'''
'''sh terminal=server
echo "$NAME listens"
sleep \
  600
'''

'''text
alice listens
'''
<!-- test: shows server listens; crash server -->
'''sh exit=4
echo "$NAME fails"; (exit 4)
'''
`))
	fixture.Contains(t, out, "alice listens", "alice fails")
}

// recorder keeps the failures of a page from the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Errorf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

func TestAWrongPageFails(t *testing.T) {
	for text, want := range map[string]string{
		"'''sh\nfalse\ntrue\n'''\n":                   "these lines failed",
		"'''sh\nfalse | cat\n'''\n":                   "these lines failed",
		"<!-- test: false -->\n":                      "these lines failed",
		"'''sh exit=4\ntrue\n'''\n":                   "exit code 0",
		"'''sh\necho yes\n'''\n\n'''text\nno\n'''\n":  `lacks "no"`,
		"no commands\n'''json\n{}\n'''\n<!-- a -->\n": "no commands",
	} {
		r, ended := &recorder{TB: t}, make(chan bool)
		go func() {
			defer close(ended)
			NewShell(r, t.TempDir()).Run(page(text))
		}()
		<-ended
		fixture.Contains(t, r.failure, want)
	}
}
