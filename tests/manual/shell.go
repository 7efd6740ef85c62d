package manual

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/watchdog"
)

const (
	stepTimeout     = 10 * time.Minute
	terminalTimeout = 3 * time.Minute // for a terminal's output
)

// functions are for the hidden lines of a page:
//
//	await COMMAND       repeats a command until it succeeds, for two minutes
//	shows NAME TEXT     waits until a terminal has printed a text
//	stop NAME...        ends the commands of terminals, as Ctrl-C does; they must end well
//	crash NAME...       kills them
const functions = `set -euo pipefail
await() {
  local deadline=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < deadline)) || { "$@"; return; }
    sleep 0.2
  done
}
shows() { await grep -qF -- "$2" "$terminals/$1.log"; }
declare -A pids
stop() { for name; do kill "${pids[$name]}"; done; for name; do wait "${pids[$name]}"; done; }
crash() { for name; do kill -9 "${pids[$name]}"; done; for name; do wait "${pids[$name]}" || true; done; }
`

// Shell is the reader's main terminal. All that it starts ends with the test.
type Shell struct {
	t         testing.TB
	terminals string // the folder with scripts and output
	input     io.Writer
	done      chan bool // a value for each script; closed when the shell has ended
	scripts   int
	started   map[string]Step // the newest step of each terminal, by the path of its log
}

// NewShell starts a shell in a folder, with more variables in its environment.
func NewShell(t testing.TB, dir string, env ...string) *Shell {
	t.Helper()
	s := &Shell{t: t, terminals: t.TempDir(), done: make(chan bool, 1), started: map[string]Step{}}
	cmd := exec.Command("bash")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	s.input = fixture.Must(cmd.StdinPipe())(t)
	prompts := bufio.NewScanner(fixture.Must(cmd.StdoutPipe())(t))
	fixture.Check(t, cmd.Start())
	go func() {
		defer close(s.done)
		for prompts.Scan() && prompts.Text() == "done" {
			s.done <- true
		}
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		for log := range s.started {
			s.checkTerminal(log)
		}
		s.logTerminals()
	})
	fmt.Fprintf(s.input, "terminals=%q\nexec {prompts}>&1\ntrap 'echo ended >&$prompts' EXIT\n%s",
		s.terminals, functions)
	return s
}

// Run runs all steps of a page, compares their output with the page's, and returns it.
func (s *Shell) Run(p Page) string {
	s.t.Helper()
	steps := p.Steps()
	if len(steps) == 0 {
		s.t.Fatalf("the page has no commands:\n%s", p.Text)
	}
	var all strings.Builder
	for _, step := range steps {
		all.WriteString(s.RunStep(step))
	}
	return all.String()
}

// RunStep runs one step.
func (s *Shell) RunStep(step Step) string {
	s.t.Helper()
	var out string
	switch {
	case step.Terminal != "":
		return s.startTerminal(step)
	case step.Exit != 0:
		out = s.Exec(fmt.Sprintf("set +e\n(\nset -e\n%s)\ncode=$?\nset -e\n"+
			"[ $code = %d ] || { echo \"exit code $code\"; false; }", step.Script, step.Exit))
	default:
		out = s.Exec(step.Script)
	}
	if line := step.Lacks(out); line != "" {
		s.t.Errorf("the output lacks %q:\n%s\n%s", line, step.Script, out)
	}
	step.CheckWarnings(s.t, out)
	return out
}

// Exec runs lines that must succeed, and returns their output.
func (s *Shell) Exec(script string) string {
	s.t.Helper()
	watchdog.Progress()
	s.scripts++
	file := filepath.Join(s.terminals, fmt.Sprint(s.scripts))
	fixture.Write(s.t, file, script)
	fmt.Fprintf(s.input, "source %q </dev/null >%q 2>&1\necho done\n", file, file+".out")
	ok := false
	select {
	case ok = <-s.done:
	case <-time.After(stepTimeout):
	}
	out := string(fixture.File(s.t, file+".out"))
	if !ok {
		s.t.Fatalf("these lines failed:\n%s\n%s", script, out)
	}
	s.t.Logf("\n%s\n%s", script, out)
	return out
}

// lastCommand matches the last command of a script, with its continuation lines.
var lastCommand = regexp.MustCompile(`(?m)^(?:.*\\\n)*.+\n\z`)

// startTerminal starts a step in the background, and waits for the output that the page prints.
func (s *Shell) startTerminal(step Step) string {
	s.t.Helper()
	log := filepath.Join(s.terminals, step.Terminal+".log")
	s.checkTerminal(log)
	s.started[log] = step
	fixture.Write(s.t, log, "")
	s.Exec(fmt.Sprintf("(\n%s) >%q 2>&1 &\npids[%s]=$!",
		lastCommand.ReplaceAllString(step.Script, "exec env $0"), log, step.Terminal))
	for start := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		out := string(fixture.File(s.t, log))
		line := step.Lacks(out)
		if line == "" {
			return out
		}
		if time.Since(start) > terminalTimeout {
			s.t.Fatalf("the terminal %s does not show %q", step.Terminal, line)
		}
	}
}

// checkTerminal looks for warnings in all that the last command of a terminal has printed.
func (s *Shell) checkTerminal(log string) {
	if step, ok := s.started[log]; ok {
		step.CheckWarnings(s.t, string(fixture.File(s.t, log)))
	}
}

func (s *Shell) logTerminals() {
	if !s.t.Failed() {
		return
	}
	for _, log := range fixture.Find(s.t, s.terminals, "*.log") {
		s.t.Logf("terminal %s:\n%s", filepath.Base(log), fixture.File(s.t, log))
	}
}
