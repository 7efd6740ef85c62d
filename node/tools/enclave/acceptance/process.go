// process.go runs the program's commands. Their folders are named relative to the temporary one.

package acceptance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/node/tools/operate/nodeproc"
)

const (
	pollInterval = 100 * time.Millisecond
	// pipeTimeout ends the wait for the output of a process whose children outlive it.
	pipeTimeout = 10 * time.Second
)

func (c *check) path(names ...string) string {
	return filepath.Join(c.work, filepath.Join(names...))
}

// newCommand returns a command that sees none of the user's services, profiles and followers.
func (c *check) newCommand(ctx context.Context, dir string, args []string) (*exec.Cmd, error) {
	cmd := exec.CommandContext(ctx, c.Program, args...)
	cmd.Dir, cmd.WaitDelay = c.path(dir), pipeTimeout
	cmd.Env = slices.DeleteFunc(slices.Clone(c.Env), func(variable string) bool {
		return strings.HasPrefix(variable, "CONCORDAT_")
	})
	cmd.Env = append(cmd.Env, "XDG_CONFIG_HOME="+c.path("config"), "XDG_STATE_HOME="+c.path("state"))
	nodeproc.SetOwnGroup(cmd) // Ctrl-C is for the check, which still writes its folder
	nodeproc.SetKillWithParent(cmd)
	line := time.Now().UTC().Format(time.TimeOnly) + " " + dir + "$ concordat"
	for _, arg := range args {
		line += " " + escape.ShellWord(arg)
	}
	c.out.write(commandsFile, []byte(line+"\n"))
	return cmd, os.MkdirAll(cmd.Dir, 0o700)
}

// capture runs a command to its end, and returns its standard output.
func (c *check) capture(ctx context.Context, dir string, args ...string) ([]byte, error) {
	cmd, err := c.newCommand(ctx, dir, args)
	if err != nil {
		return nil, err
	}
	var stdout, stderr output
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err = cmd.Run()
	c.out.write(commandsFile, []byte(stderr.String()+stdout.String()+"\n"))
	if err == nil {
		return []byte(stdout.String()), nil
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return nil, fmt.Errorf("`concordat %s`: %w%s", strings.Join(args[:2], " "), err, stderr.tail())
}

// run runs commands until one fails.
func (c *check) run(ctx context.Context, dir string, commands ...[]string) error {
	for _, args := range commands {
		if _, err := c.capture(ctx, dir, args...); err != nil {
			return err
		}
	}
	return nil
}

// query runs a command of the member that prints JSON.
func (c *check) query(ctx context.Context, result any, args ...string) error {
	text, err := c.capture(ctx, member, args...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, result); err != nil {
		return fmt.Errorf("the output of `concordat %s`: %w", args[0], err)
	}
	return nil
}

// words returns the words of a fixed text, and then further arguments as they are.
func words(fixed string, args ...string) []string { return append(strings.Fields(fixed), args...) }

// listFlag returns a flag with a list, and nothing for an empty list.
func listFlag(name string, values []string) []string {
	if len(values) == 0 {
		return nil
	}
	return []string{name, strings.Join(values, ",")}
}

// process is a command that outlasts its step.
type process struct {
	*nodeproc.Process
	file string // of its log
	log  output
}

func (c *check) start(name, dir string, args []string) (*process, error) {
	cmd, err := c.newCommand(context.Background(), dir, args) // Run ends it
	if err != nil {
		return nil, err
	}
	p := &process{Process: nodeproc.New(cmd, cmd.Dir), file: "logs/" + name + ".log"}
	p.Log = &p.log
	if err := p.Start(); err != nil {
		return nil, err
	}
	c.processes = append(c.processes, p)
	return p, nil
}

var errEnded = errors.New("the machine has ended")

// await waits until the log satisfies a condition.
func (p *process) await(ctx context.Context, done func(log string) bool) error {
	err := p.Poll(ctx, pollInterval, func() (bool, error) { return done(p.log.String()), nil })
	switch {
	case err == nil || done(p.log.String()):
		return nil
	case errors.Is(err, nodeproc.ErrExited):
		return p.explain(errEnded)
	}
	return p.explain(context.Cause(ctx))
}

func (p *process) awaitExit(ctx context.Context) error {
	return p.await(ctx, func(string) bool { return !p.Alive() })
}

func (p *process) explain(err error) error {
	return fmt.Errorf("%w; see %s%s", err, p.file, p.log.tail())
}
