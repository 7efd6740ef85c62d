package sandbox

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/operate/nodeproc"
)

// Node is one process of the service.
type Node struct {
	Index int    // its folder is sandbox_INDEX
	Dir   string // that folder
	URL   string // its address for clients
	ID    string // node id, once the service knows it

	proc      *nodeproc.Process // nil for a node that discoverNodes found
	listening bool              // whether such a node accepted a connection then
}

// PID returns the node's process id.
func (n *Node) PID() int { return n.proc.PID() }

// Exited returns a channel that is closed when the process has ended.
func (n *Node) Exited() <-chan struct{} { return n.proc.Exited() }

// Alive reports whether the process runs.
func (n *Node) Alive() bool {
	if n.proc == nil {
		return n.listening
	}
	return n.proc.Alive()
}

// Err returns how the process ended. Call it only after that.
func (n *Node) Err() error { return n.proc.Err() }

func (n *Node) hostPort() string { return strings.TrimPrefix(n.URL, "https://") }

// launchNode writes the next node's configuration and starts the process.
func (s *Sandbox) launchNode(command func(dir string) (map[string]any, error)) (*Node, error) {
	index := len(s.nodes)
	n := &Node{Index: index, Dir: nodeDir(s.opts.Workspace, index)}
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		return nil, err
	}
	commandConfig, err := command(n.Dir)
	if err != nil {
		return nil, err
	}
	doc := s.opts.nodeConfig(commandConfig, s.nodePort(index))
	if s.opts.Adjust != nil {
		s.opts.Adjust(index, doc)
	}
	if err := writeConfig(n.Dir, doc); err != nil {
		return nil, err
	}
	cmd, err := s.nodeCommand(n.Dir)
	if err != nil {
		return nil, err
	}
	n.proc = nodeproc.New(cmd, n.Dir)
	if err := s.startProcess(n); err != nil {
		return nil, err
	}
	s.nodes = append(s.nodes, n)
	return n, nil
}

// nodeCommand returns the command of the node in a folder.
func (s *Sandbox) nodeCommand(dir string) (*exec.Cmd, error) {
	if s.opts.Enclave == nil {
		cmd := exec.Command(s.opts.Binary, s.nodeArgs()...)
		if s.opts.Lasting { // a node that outlived the sandbox would keep the workspace in use
			nodeproc.SetKillWithParent(cmd)
		}
		return cmd, nil
	}
	if err := os.Symlink(filepath.Join("..", commonDir), filepath.Join(dir, commonDir)); err != nil {
		return nil, err
	}
	return s.opts.Enclave.Command(dir, "--config", nodeproc.ConfigFile)
}

// eventsFD is the number of the first file in exec.Cmd.ExtraFiles, in the new process.
const eventsFD = "3"

// nodeArgs returns the command line of a node, or of one that reports its requests.
func (s *Sandbox) nodeArgs() []string {
	if s.opts.Observe == nil {
		return []string{"node", "--config", nodeproc.ConfigFile}
	}
	return []string{"dev", "node", "--config", nodeproc.ConfigFile, "--events", eventsFD}
}

// attachEventPipe gives the process a pipe for its events. Call started when the process has it.
func (s *Sandbox) attachEventPipe(n *Node) (started func(), err error) {
	if s.opts.Observe == nil || s.opts.Enclave != nil {
		return func() {}, nil
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	n.proc.Cmd.ExtraFiles = []*os.File{w}
	s.observers.Add(1)
	go func() { // ends with the process, or when it was not started
		defer s.observers.Done()
		defer r.Close()
		s.opts.Observe(n, r)
	}()
	return func() { _ = w.Close() }, nil
}

func (s *Sandbox) nodePort(node int) int {
	if s.opts.Port == 0 {
		return 0
	}
	return s.opts.Port + node - s.firstPort
}

// startProcess starts the process. A single node writes to the caller's log. Of several, each has
// its own file, since mixed lines would be hard to read.
func (s *Sandbox) startProcess(n *Node) error {
	if !s.logsToFile() {
		n.proc.Log = s.opts.NodeLog
	}
	if s.opts.Start != nil {
		n.proc.StartCmd = func() error { return s.opts.Start(n.Index, n.proc.Cmd) }
	}
	started, err := s.attachEventPipe(n)
	if err != nil {
		return err
	}
	defer started()
	return n.proc.Start()
}

// isStopSignalExit reports whether a signal that asks a process to end has ended it. At a terminal
// a node gets two signals, one from the terminal and one from here. One may arrive before or after
// the node handles them.
func isStopSignalExit(err error) bool {
	var e *exec.ExitError
	if !errors.As(err, &e) {
		return false
	}
	status, ok := e.Sys().(syscall.WaitStatus)
	return ok && slices.Contains([]syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP},
		status.Signal())
}

// awaitAddress waits for the node's address, and learns its id if the service knows it already.
func (s *Sandbox) awaitAddress(ctx context.Context, n *Node) error {
	return s.pollUntil(ctx, n, "write its addresses", func() bool {
		address, err := nodeproc.ReadAddress(n.Dir, rpcInterface)
		n.URL = "https://" + address
		return err == nil
	})
}

// NodeInfo is a node as the service describes it.
type NodeInfo struct {
	ID, Status, Address string
	Primary             bool
}

// FetchNodes lists the nodes that a service knows.
func FetchNodes(ctx context.Context, c *client.Client) ([]NodeInfo, error) {
	var list struct {
		Nodes []struct {
			ID         string `json:"node_id"`
			Status     string
			Primary    bool
			Interfaces map[string]struct {
				Published string `json:"published_address"`
			} `json:"rpc_interfaces"`
		}
	}
	if err := c.GetJSON(ctx, "/node/network/nodes", &list); err != nil {
		return nil, err
	}
	var out []NodeInfo
	for _, n := range list.Nodes {
		out = append(out, NodeInfo{
			ID: n.ID, Status: n.Status, Primary: n.Primary,
			Address: n.Interfaces[rpcInterface].Published,
		})
	}
	return out, nil
}

// lookupNodeID returns the id of a node, if the service knows it and it is not retired. The id
// comes from the node's certificate: its port may be that of a dead node, whose row is still there.
func lookupNodeID(ctx context.Context, c *client.Client, n *Node) (string, error) {
	text, err := textfile.ReadBounded(filepath.Join(n.Dir, certFile), textfile.MaxTextSize)
	if err != nil {
		return "", err
	}
	cert, err := keys.ParseCertPEM(text)
	if err != nil {
		return "", err
	}
	group, err := FetchNodes(ctx, c)
	if err != nil {
		return "", err
	}
	for _, m := range group {
		if m.ID == keys.CertKeyID(cert) && m.Status != "Retired" {
			return m.ID, nil
		}
	}
	return "", fmt.Errorf("the service knows no node at %s", n.hostPort())
}

func (s *Sandbox) waitReady(ctx context.Context, n *Node, path string) error {
	c, err := s.ClientAt(n)
	if err != nil {
		return err
	}
	err = s.pollUntil(ctx, n, "answer "+path, func() bool {
		a, err := c.Do(ctx, http.MethodGet, path, nil, nil)
		return err == nil && a.Status == http.StatusNoContent
	})
	if err == nil && n.ID == "" {
		n.ID, err = lookupNodeID(ctx, c, n)
	}
	return err
}

// ErrTimeout means that the node is alive, but was not ready in time.
var ErrTimeout = errors.New("in time")

// pollUntil polls a condition while the node is alive.
func (s *Sandbox) pollUntil(ctx context.Context, n *Node, what string, done func() bool) error {
	err := n.proc.Poll(ctx, pollInterval, func() (bool, error) { return done(), nil })
	switch {
	case errors.Is(err, nodeproc.ErrExited):
		return fmt.Errorf("node %d exited before it could %s; its log says why%s",
			n.Index, what, s.logHint(n))
	case err != nil:
		return fmt.Errorf("node %d did not %s %w; its log may say why%s", n.Index, what,
			ErrTimeout, s.logHint(n))
	}
	return nil
}

func (s *Sandbox) logsToFile() bool { return s.opts.Nodes > 1 || s.opts.NodeLog == nil }

// logHint returns the path of the log and its last line, which usually has the reason.
func (s *Sandbox) logHint(n *Node) string {
	if !s.logsToFile() {
		return ""
	}
	name := n.proc.LogPath()
	line, err := n.proc.LastLogLine()
	if err != nil {
		return ": " + name
	}
	return ": " + name + "\n  " + line
}

// CountVoters counts the voting nodes, and how many of them can be reached. It fetches the voters
// from any live node.
func (s *Sandbox) CountVoters(ctx context.Context) (voters, reached int, err error) {
	var group []NodeInfo
	err = errors.New("no node of the service is running")
	for _, n := range s.nodes {
		var c *client.Client
		if !n.Alive() {
			continue
		}
		if c, err = s.ClientAt(n); err != nil {
			continue
		}
		if group, err = FetchNodes(ctx, c); err == nil {
			break
		}
	}
	for _, m := range group {
		if m.Status != "Trusted" {
			continue
		}
		voters++
		if isListening(m.Address) {
			reached++
		}
	}
	return voters, reached, err
}

// isListening reports whether a process listens at an address.
func isListening(address string) bool {
	c, err := dial.Dialer{Timeout: time.Second}.Dial("tcp", address)
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}
