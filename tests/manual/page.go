// Package manual runs the pages of the manual as a reader does.
//
// A page says in Markdown what happens:
//
//	```sh                 commands, which must succeed
//	```sh exit=4          commands that end with this exit code
//	```sh terminal=NAME   commands in a terminal of their own; the last one keeps running
//	```text               directly after commands: lines of their output, in order
//	<!-- test: LINES -->  waiting and clean-up, which a person does without a command
//	<!-- warns: TEXT -->  the commands above may print a warning with this text; any other fails
//
// In output, "…" stands for any text, a transaction id for any other, and so do eight or more
// hexadecimal digits. The output of a terminal is waited for. Hidden lines may use the functions
// in shell.go.
package manual

import (
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/revision"
)

// Page is a page of the manual, or a section of one.
type Page struct{ Text string }

// Read reads a page in docs.
func Read(t testing.TB, name string) Page {
	t.Helper()
	return Page{string(fixture.File(t, filepath.Join(fixture.Root(t), "docs", name)))}
}

// ReadReleased returns a page as the previous release has it. Its name is relative to docs.
func ReadReleased(t testing.TB, name string) Page {
	t.Helper()
	show := exec.CommandContext(t.Context(), "git", "-C", fixture.Root(t), "show",
		revision.Newest().Commit+":"+path.Join("docs", name))
	return Page{string(fixture.Must(show.Output())(t))}
}

// Section returns the text below a heading such as "## Stop", up to the next of its level or above.
func (p Page) Section(t testing.TB, heading string) Page {
	t.Helper()
	_, rest, ok := strings.Cut(p.Text, "\n"+heading+"\n")
	if !ok {
		t.Fatalf("the page has no %q", heading)
	}
	next := regexp.MustCompile(`^#{1,` + strconv.Itoa(strings.Index(heading, " ")) + `} `)
	var section strings.Builder
	inCode := false
	for line := range strings.Lines(rest) {
		if strings.HasPrefix(line, "```") {
			inCode = !inCode
		}
		if !inCode && next.MatchString(line) {
			break
		}
		section.WriteString(line)
	}
	return Page{section.String()}
}

// Replace replaces pairs of texts, such as addresses.
func (p Page) Replace(oldNew ...string) Page {
	return Page{strings.NewReplacer(oldNew...).Replace(p.Text)}
}

// Between adds hidden lines before the page and after it.
func (p Page) Between(before, after string) Page {
	return Page{"<!-- test:" + before + "-->\n" + p.Text + "\n<!-- test:" + after + "-->\n"}
}

// Step is a block of commands.
type Step struct {
	Script   string
	Terminal string // the name of the terminal that it runs in, if it has its own
	Exit     int
	Output   string   // what the page prints as its output
	Warnings []string // texts of further warnings that the commands may print
}

var stepPattern = regexp.MustCompile("(?sm)^```sh(?: terminal=(\\w+))?(?: exit=(\\d+))?\n(.*?)^```\n" +
	"(?:\n```text\n(.*?)^```$)?|^<!-- test:(.*?)-->")

// approval matches a command at whose questions the reader says yes. A test has no terminal.
var approval = regexp.MustCompile(`(?m)^concordat recover approve\b.*`)

// Steps returns the blocks of commands, the hidden ones too.
func (p Page) Steps() (steps []Step) {
	between := stepPattern.Split("\n"+p.Text+"\n", -1)
	for i, m := range stepPattern.FindAllStringSubmatch(p.Text, -1) {
		exit, _ := strconv.Atoi(m[2]) // 0 if there is none
		steps = append(steps, Step{
			Terminal: m[1], Exit: exit, Output: m[4],
			Script:   approval.ReplaceAllString(m[3], "$0 --yes --accept SilentNodes") + m[5],
			Warnings: announcedWarnings(between[i+1]),
		})
	}
	return steps
}

// varying matches, in quoted output, what differs from run to run.
var varying = regexp.MustCompile(`…|\b[0-9a-f]{8,}\b|\b\d+\\\.\d+\b|[ \t]+`)

// Lacks returns the first line of the page's output that the real output lacks, or "".
func (s Step) Lacks(output string) string {
	for line := range strings.Lines(s.Output) {
		line = strings.TrimSpace(line)
		pattern := varying.ReplaceAllStringFunc(regexp.QuoteMeta(line), func(part string) string {
			switch {
			case part == "…":
				return `.*?`
			case strings.TrimSpace(part) == "":
				return `[ \t]+`
			case strings.Contains(part, "."):
				return `\d+\.\d+`
			}
			return `[0-9a-f]{8,}`
		})
		at := regexp.MustCompile(pattern).FindStringIndex(output)
		if at == nil {
			return line
		}
		output = output[at[1]:]
	}
	return ""
}
