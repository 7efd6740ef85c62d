// Package orgs founds a service as organisations do: each in its own folder, by the commands of
// docs/DEPLOY.md, with real processes. The test's TestMain must call service.Main.
package orgs

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/host/outputs"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// Org is one organisation. Node and Follower are its newest processes, nil before the first.
type Org struct {
	Name, Dir, Address string
	Node, Follower     *Process
	// Bind is given as --bind where the manual has --address, unless it is "".
	Bind string
	// NodeProgram runs the node, and Program all other lines; "" for this version.
	Program, NodeProgram string
	// UsesUp runs the manual's `concordat up` as it is. Otherwise node and follower are started
	// apart, so that a test can stop each, or run earlier releases.
	UsesUp bool
	// Launch starts each process, unless it is nil.
	Launch func(*exec.Cmd) error

	t    testing.TB
	home string
}

// New makes an empty folder for each name, side by side. The nodes get neighbouring ports.
func New(t testing.TB, names ...string) (list []*Org) {
	t.Helper()
	root, port := t.TempDir(), ports.Reserve(t, len(names))
	for i, name := range names {
		o := &Org{
			Name: name, Dir: filepath.Join(root, name), t: t, home: t.TempDir(),
			Address: fmt.Sprintf("127.0.0.1:%d", port+i),
		}
		fixture.Check(t, os.Mkdir(o.Dir, 0o755))
		list = append(list, o)
	}
	return list
}

// decided matches what a command prints of a proposal, with its id and its transaction.
var decided = regexp.MustCompile(`(?m)^([0-9a-f]{64}) .*\(transaction ([\d.]+), committed\)`)

// RunPage runs all blocks of a page with the organisations' addresses, and with the id of the last
// proposal in place of ID. It returns the lines that ran.
func RunPage(t testing.TB, list []*Org, page manual.Page) (lines []string) {
	t.Helper()
	lines, _ = runPage(t, list, list, page)
	return lines
}

// RunVotes is RunPage for a page on which the members change: only the nodes of those in running
// must learn of each vote. It returns what the commands printed.
func RunVotes(t testing.TB, list, running []*Org, page manual.Page) (output string) {
	t.Helper()
	_, output = runPage(t, list, running, page)
	return output
}

func runPage(t testing.TB, list, running []*Org, page manual.Page) (lines []string, output string) {
	t.Helper()
	var pairs []string
	for i, o := range list {
		pairs = append(pairs, fmt.Sprintf("127.0.0.1:%d", 8000+i), o.Address)
	}
	proposal := ""
	for _, step := range page.Replace(pairs...).Steps() {
		step.Script = strings.ReplaceAll(step.Script, " ID\n", " "+proposal+"\n")
		ran, out := RunStep(t, list, step)
		lines, output = append(lines, ran...), output+out
		if m := decided.FindStringSubmatch(out); m != nil {
			proposal = m[1]
			for _, o := range running { // no reader types faster than a node replicates
				id := fixture.Must(ledger.ParseTxID(m[2]))(t)
				service.RetryUntil(t, o.Name+" has the vote", func() error { // the authority may change
					return o.Client().WaitCommitted(t.Context(), id)
				})
			}
		}
	}
	return lines, output
}

// CutPower kills all followers, once they follow, and then all nodes.
func CutPower(list []*Org) {
	for _, o := range list {
		o.WaitFollowing()
		o.Follower.Kill()
	}
	for _, o := range list {
		o.Node.Kill()
	}
	for _, o := range list {
		service.Wait(o.t, "the node of "+o.Name+" ends", o.hasNodeEnded)
	}
}

// hasNodeEnded reports whether the node has released its PID file. EGo's loader does that later
// than the killed command that started it, since the system first frees the enclave's memory.
func (o *Org) hasNodeEnded() bool {
	file, err := os.Open(o.Path("node/node.pid"))
	if err != nil {
		return true
	}
	defer file.Close()
	return outputs.TryLock(file)
}

// RunStep runs a block of the manual, in which a comment such as "# alice, bob" names the folders
// of the lines below it. The output that the page prints is that of all followers if the block
// starts one, or else of its commands. RunStep returns the lines that ran, and what those commands
// printed, with their standard error last.
func RunStep(t testing.TB, list []*Org, step manual.Step) (lines []string, output string) {
	t.Helper()
	var folders []*Org
	var errs string
	for line := range strings.SplitSeq(strings.TrimSpace(step.Script), "\n") {
		if names, ok := strings.CutPrefix(line, "# "); ok {
			folders = slices.DeleteFunc(slices.Clone(list), func(o *Org) bool {
				return !slices.Contains(strings.Split(names, ", "), o.Name)
			})
			continue
		}
		if len(folders) == 0 {
			t.Fatalf("no comment names the folder of %q", line)
		}
		for _, o := range folders {
			lines = append(lines, line)
			switch {
			case line == nodeLine:
				o.StartNode()
			case line == upLine:
				o.Boot()
			case line == followerLine:
				o.StartFollower()
			default:
				result := o.runLine(line)
				step.CheckWarnings(t, result.Out+result.Errs)
				output, errs = output+result.Out, errs+result.Errs
			}
		}
	}
	follows := slices.Contains(lines, upLine) || slices.Contains(lines, followerLine)
	for _, o := range list {
		if follows && o.Follower != nil {
			o.Follower.WaitOutput(strings.TrimSpace(step.Output))
		}
	}
	if line := step.Lacks(output); line != "" && !follows {
		t.Fatalf("the output lacks %q:\n%s\n%s", line, step.Script, output)
	}
	return lines, output + errs
}

// runLine runs a line that must succeed. Those of the founding must say what comes next.
func (o *Org) runLine(line string) fixture.CommandResult {
	o.t.Helper()
	if strings.HasPrefix(line, "concordat join ") {
		line += " --yes" // the reader's answer, at a terminal
	}
	if o.Bind != "" && strings.Contains(line, " --address ") {
		line += " --bind " + o.Bind
	}
	result := o.Run(line).Exits(0)
	if strings.HasPrefix(line, "concordat init ") || strings.HasPrefix(line, "concordat join ") {
		result.Prints("next")
	}
	return result
}

// The lines of every boot.
const (
	nodeLine     = "concordat node --config node/config.json"
	followerLine = "concordat follow"
	upLine       = "concordat up"
)

func isEnclaveLine(line string) bool { return strings.Contains(line, "ego run ") }

// command returns a line as a shell runs it in the organisation's folder.
func (o *Org) command(line string) *exec.Cmd {
	o.t.Helper()
	args, ok := strings.CutPrefix(line, "concordat ")
	script, isEnclave := `exec "$0" `+args, isEnclaveLine(line)
	if isEnclave {
		script = "exec env " + line
	} else if !ok {
		o.t.Fatalf("%q is no command of the product", line)
	}
	program := o.Program
	if line == nodeLine {
		program = o.NodeProgram
	}
	program = cmp.Or(program, service.Binary(o.t))
	cmd := exec.CommandContext(o.t.Context(), "bash", "-c", script, program)
	if isEnclave { // its loader is a child, which would outlive it
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	}
	cmd.Dir = o.Dir
	cmd.Env = append(os.Environ(), "HOME="+o.home, "XDG_CONFIG_HOME="+o.home,
		"XDG_STATE_HOME="+o.home, "XDG_DATA_HOME="+o.home, "XDG_CACHE_HOME="+o.home)
	return cmd
}

func (o *Org) launch(cmd *exec.Cmd) error {
	if o.Launch != nil {
		return o.Launch(cmd)
	}
	return cmd.Start()
}

// Run runs a line that ends by itself.
func (o *Org) Run(line string) fixture.CommandResult {
	o.t.Helper()
	return fixture.Command(o.t, []string{o.Name + ":", line}, func(out, errs io.Writer) int {
		cmd := o.command(line)
		cmd.Stdout, cmd.Stderr = out, errs
		fixture.Check(o.t, o.launch(cmd))
		return o.watch(line, cmd, new(fixture.Log)).WaitExit()
	})
}

// Start starts a line that keeps running. It ends with the test at the latest.
func (o *Org) Start(line string) *Process {
	o.t.Helper()
	return o.startWith(line, o.launch)
}

func (o *Org) startWith(line string, start func(*exec.Cmd) error) *Process {
	o.t.Helper()
	cmd, log := o.command(line), new(fixture.Log)
	cmd.Stdout, cmd.Stderr = log, log
	fixture.Check(o.t, start(cmd))
	p := o.watch(line, cmd, log)
	o.t.Cleanup(func() {
		if p.Kill(); o.t.Failed() {
			o.t.Logf("%s\n%s", p.name, p.Output())
		}
	})
	return p
}

// StartNode runs the node's line, for the first boot or a later one.
func (o *Org) StartNode() { o.Node = o.Start(nodeLine) }

// StartNodeWith is StartNode with another way to start the shell that becomes the node.
func (o *Org) StartNodeWith(start func(*exec.Cmd) error) { o.Node = o.startWith(nodeLine, start) }

// loading is held while an enclave is loaded, which keeps a core busy for seconds.
var loading sync.Mutex

// StartEnclave runs a line that starts an enclave, and waits until the node has started.
func (o *Org) StartEnclave(line string) {
	o.t.Helper()
	loading.Lock()
	defer loading.Unlock()
	o.Node = o.Start(line)
	o.Node.WaitOutput("node started")
}

// StartFollower runs the follower's line, for the first boot or a later one.
func (o *Org) StartFollower() { o.Follower = o.Start(followerLine) }

// StartUp runs `concordat up`, which is then both Node and Follower. It waits for an enclave.
func (o *Org) StartUp() {
	if _, err := os.Stat(o.Path("concordat-enclave")); err == nil {
		o.StartEnclave(upLine)
	} else {
		o.Node = o.Start(upLine)
	}
	o.Follower = o.Node
}

// Boot starts the node and the follower, as UsesUp says.
func (o *Org) Boot() {
	if o.UsesUp {
		o.StartUp()
		return
	}
	o.StartNode()
	o.StartFollower()
}

// WaitFollowing waits until the follower remembers a root, and has no alert.
func (o *Org) WaitFollowing() {
	o.t.Helper()
	memory := memdir.Of(o.Path("follower"))
	service.RetryUntil(o.t, "the follower of "+o.Name+" follows", func() error {
		s, err := memory.FetchStatus(o.t.Context())
		if err == nil && (s.Remembered == "" || len(s.Alerts) > 0) {
			err = fmt.Errorf("it remembers %q, with the alerts %v", s.Remembered, s.Alerts)
		}
		return err
	})
}

// LoseHome gives the organisation an empty home folder, without stored profiles.
func (o *Org) LoseHome() { o.home = o.t.TempDir() }

// Path returns the path of a file in the organisation's folder.
func (o *Org) Path(name string) string { return filepath.Join(o.Dir, name) }

// Client returns a client of the organisation's node that trusts only its ca_cert.pem of now. It
// presents the key of the operator or the member, if the folder has one.
func (o *Org) Client() *client.Client {
	o.t.Helper()
	options := client.Options{
		URL: "https://" + o.Address, ServiceCert: fixture.File(o.t, o.Path("ca_cert.pem")),
		Identity: o.Identity(),
	}
	c := fixture.Must(client.New(options))(o.t)
	o.t.Cleanup(c.Close)
	return c
}

// Identity returns one that a closed service admits, or nil if the folder has none.
func (o *Org) Identity() *tls.Certificate {
	for _, name := range []string{"operator", "node/operator", "member"} {
		pair, err := tls.LoadX509KeyPair(o.Path(name+"_cert.pem"), o.Path(name+"_privk.pem"))
		if err == nil {
			return &pair
		}
	}
	return nil
}

// Process is a command in a terminal of its own.
type Process struct {
	t      testing.TB
	name   string
	cmd    *exec.Cmd
	log    *fixture.Log
	exited chan struct{}
}

func (o *Org) watch(line string, cmd *exec.Cmd, log *fixture.Log) *Process {
	p := &Process{o.t, o.Name + ": " + line, cmd, log, make(chan struct{})}
	go func() {
		_ = cmd.Wait() // WaitExit has the code
		close(p.exited)
	}()
	return p
}

// Output returns all that the process has printed.
func (p *Process) Output() string { return p.log.String() }

// PID returns the id of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// HasExited reports whether the process has ended.
func (p *Process) HasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// WaitOutput waits until the process has printed a text.
func (p *Process) WaitOutput(text string) {
	p.t.Helper()
	service.Wait(p.t, fmt.Sprintf("%s prints %q", p.name, text), func() bool {
		exited, found := p.HasExited(), strings.Contains(p.Output(), text)
		if exited && !found {
			p.t.Fatalf("%s ended without printing %q", p.name, text)
		}
		return found
	})
}

// WaitExit waits until the process ends by itself, and returns its exit code.
func (p *Process) WaitExit() int {
	p.t.Helper()
	service.Wait(p.t, p.name+" ends", p.HasExited)
	return p.cmd.ProcessState.ExitCode()
}

// Signal sends a signal, and does not wait for its effect.
func (p *Process) Signal(s os.Signal) {
	p.t.Helper()
	fixture.Check(p.t, p.cmd.Process.Signal(s), p.name)
}

// Kill is kill -9. It returns when the process has ended.
func (p *Process) Kill() {
	if !p.HasExited() {
		_ = p.cmd.Cancel() // it may just have ended
	}
	<-p.exited
}
