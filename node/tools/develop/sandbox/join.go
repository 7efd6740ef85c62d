package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"concordat/governance/action"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/operate/nodeproc"
)

// JoinOptions describe a node that joins a service of an earlier Start.
type JoinOptions struct {
	Workspace string
	Replaces  int // number of the node that it replaces; -1 for none
	Port      int // of its HTTP interface; 0 lets the system choose
	Delay     string
	Note      action.Note // of the proposal
	Binary    string
	Enclave   *Enclave // as in Options
	Progress  func(format string, args ...any)
	Observe   func(n *Node, events io.Reader) // as in Options
}

// Joiner is a node that asked to join, and that members do not trust yet.
type Joiner struct {
	*Node
	// Proposal is the path of a file with the proposal for members.
	Proposal string
	// Via is the address of a node that serves meanwhile.
	Via     string
	sandbox *Sandbox
}

// Join starts a node in the next free folder of a workspace. It writes the proposal that adds it to
// the service: to trust it, and to remove the node that it replaces.
func Join(ctx context.Context, o JoinOptions) (*Joiner, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeStartTimeout(o.Enclave))
	defer cancel()
	s := &Sandbox{opts: Options{
		Workspace: o.Workspace, Nodes: MaxNodes, SignatureDelay: o.Delay, Binary: o.Binary,
		Enclave: o.Enclave, Progress: o.Progress,
		Observe: o.Observe, Adjust: ServeFiles,
	}}
	var err error
	if s.serviceCert, err = textfile.ReadBounded(s.commonPath("service_cert.pem"),
		textfile.MaxTextSize); err != nil {
		return nil, fmt.Errorf("%s is no workspace of `concordat dev`: %w", o.Workspace, err)
	}
	if o.Enclave == nil && fileExists(filepath.Join(nodeDir(o.Workspace, 0), mountSource)) {
		return nil, fmt.Errorf("the nodes of %s run under EGo, and admit only their own code: name it with --enclave", o.Workspace)
	}
	if r, err := ReadRecord(o.Workspace); err == nil { // only a lasting sandbox has one
		s.opts.MaxBody, s.opts.HTTP2, s.opts.Web = r.MaxBody, r.HTTP2, r.Web
	}
	if err := s.discoverNodes(); err != nil {
		return nil, err
	}
	remove, err := s.findReplacedID(ctx, o.Replaces)
	if err != nil {
		return nil, err
	}
	s.opts.Port, s.firstPort = o.Port, len(s.nodes)
	via, err := s.FirstLiveNode()
	if err != nil {
		return nil, err
	}
	n, err := s.Add(ctx, via)
	if n == nil {
		return nil, err
	}
	j := &Joiner{Node: n, sandbox: s, Via: via.URL, Proposal: filepath.Join(n.Dir, "trust.json")}
	if err == nil {
		err = j.writeProposal(remove, o.Note)
	}
	if err != nil {
		return nil, errors.Join(err, j.Stop())
	}
	return j, nil
}

// discoverNodes finds the nodes of the workspace. Another process started them, so a node counts as
// alive if its address accepts connections.
func (s *Sandbox) discoverNodes() error {
	entries, err := os.ReadDir(s.opts.Workspace)
	if err != nil {
		return err
	}
	count := 0
	for _, e := range entries {
		if k, ok := parseNodeDir(e.Name()); ok {
			count = max(count, k+1)
		}
	}
	for k := range count {
		n := &Node{Index: k, Dir: nodeDir(s.opts.Workspace, k)}
		address, err := nodeproc.ReadAddress(n.Dir, rpcInterface)
		n.URL = "https://" + address
		n.listening = err == nil && isListening(address)
		s.nodes = append(s.nodes, n)
	}
	return nil
}

// findReplacedID returns the id of the node to remove, "" for none.
func (s *Sandbox) findReplacedID(ctx context.Context, index int) (string, error) {
	if index < 0 {
		return "", nil
	}
	if index >= len(s.nodes) || s.nodes[index].hostPort() == "" {
		return "", fmt.Errorf("the workspace has no node %d that could be replaced", index)
	}
	via, err := s.FirstLiveNode()
	if err != nil {
		return "", err
	}
	c, err := s.ClientAt(via)
	if err != nil {
		return "", err
	}
	return lookupNodeID(ctx, c, s.nodes[index])
}

// writeProposal writes the proposal. The certificate is valid from yesterday on, since clocks
// differ.
func (j *Joiner) writeProposal(remove string, note action.Note) error {
	text, err := json.MarshalIndent(map[string]any{"actions": ReplacementActions(j.ID, remove,
		time.Now())}, "", "  ")
	if err != nil {
		return err
	}
	if text, err = note.AddTo(append(text, '\n')); err != nil {
		return err
	}
	return os.WriteFile(j.Proposal, text, 0o644)
}

// ReplacementActions returns the actions that add a new node, and remove an old one if there is
// one.
func ReplacementActions(trust, remove string, now time.Time) []Action {
	list := []Action{{"transition_node_to_trusted", map[string]any{
		"node_id": trust, "valid_from": now.Add(-24 * time.Hour).UTC().Format("060102150405Z"),
		"validity_period_days": certValidityDays,
	}}}
	if remove != "" {
		list = append(list, Action{"remove_node", map[string]any{"node_id": remove}})
	}
	return list
}

// AwaitPartOfNetwork waits until members trust the node.
func (j *Joiner) AwaitPartOfNetwork(ctx context.Context) error {
	return j.sandbox.AwaitPartOfNetwork(ctx, j.Node)
}

// Stop ends the node.
func (j *Joiner) Stop() error {
	j.sandbox.nodes = []*Node{j.Node}
	return j.sandbox.Stop()
}
