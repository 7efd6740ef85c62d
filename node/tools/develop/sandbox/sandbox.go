// Package sandbox runs a service for development. It makes the members' and users' keys and starts
// each node as a process. Then it acts as the consortium, through the public HTTP interface only:
// members activate themselves, propose, vote, open the service and deploy the app.
package sandbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/textfile"
	"concordat/node/client"
	"concordat/node/tools/develop/appmanifest"
	"concordat/node/tools/govern/constitutions"
)

// approveBallot is the ballot of every member of a sandbox.
const approveBallot = "export function vote(proposal, proposerId) { return true; }"

// MaxNodes is the largest number of nodes in a sandbox.
const MaxNodes = 7

// Timeouts for each node, and the interval of polling.
const (
	startTimeout = 30 * time.Second
	// enclaveStartTimeout is longer, since EGo first adds each page of the enclave's memory.
	enclaveStartTimeout = 10 * time.Minute
	stopTimeout         = 15 * time.Second
	pollInterval        = 20 * time.Millisecond
)

// Options configure a sandbox.
type Options struct {
	Workspace      string
	App            func() (*bundle.Bundle, error) // the app to deploy; nil for none
	Nodes          int                            // 0 means 1
	Members, Users int
	// Port is the first node's HTTP port; other nodes get the next ones. 0 lets the system choose.
	Port           int
	Constitution   []string // texts, in order
	SignatureDelay string   // as in the configuration file
	MaxBody        string   // of a request, as in the configuration file; a node's default if empty
	Binary         string   // the node's executable
	Progress       func(format string, args ...any)
	NodeLog        io.Writer // of a single node; nil for node.log in its folder, as with several
	// Completed, if set, is the text that the service gets in place of Constitution, from which it
	// was made. AcceptsAll says for the Record that it needs no votes.
	Completed  string
	AcceptsAll bool
	// Issuers are arguments of set_jwt_issuer, for the proposal that opens the service.
	Issuers []map[string]any
	// Kept are names in the workspace that no sandbox made, and that stay: see EntriesWith.
	Kept []string
	// HasSafeDefaults makes a new service closed and post-quantum, and its built-in application
	// confidential. Requests below /gov then need client.WithReaders in their context.
	HasSafeDefaults bool
	// HTTP2 makes the nodes serve that protocol.
	HTTP2 bool
	// Lasting makes a service that Resume can go on with. It has a certificate authority, if the
	// constitution has the action. AppDir is the folder of App, for its Record.
	Lasting bool
	AppDir  string
	// Builtin names a built-in application to switch on, in place of App. BuiltinSettings is JSON;
	// "" means settings that work at once, and that are only for development.
	Builtin, BuiltinSettings string
	// Erasure lets members vote for set_erasure. DetectErasure does so once an app names
	// concordat.erasure.
	Erasure, DetectErasure bool
	// Web is what web pages need. The caller runs its issuer.
	Web Web
	// Enclave, if set, runs the nodes instead of Binary. They report nothing to Observe.
	Enclave *Enclave
	// Observe, if set, reads a node's reports about its requests until the node ends (package dev).
	// It sees requests in the clear.
	Observe func(n *Node, events io.Reader)
	// Adjust, if set, changes the configuration of a node before it is written.
	Adjust func(node int, config map[string]any)
	// Start, if set, starts a node's process instead of cmd.Start.
	Start func(node int, cmd *exec.Cmd) error
}

// Sandbox is a running service.
type Sandbox struct {
	opts        Options
	nodes       []*Node
	members     []*client.Member
	app         *bundle.Bundle // deployed when the service opens; nil for none
	serviceCert []byte         // its certificate
	record      *Record        // nil unless the service is lasting, and has opened
	// observers run Options.Observe.
	observers sync.WaitGroup
	// firstPort is the index of the node that has Options.Port.
	firstPort int
	// URL is the address of the first node.
	URL string
}

// Start starts the service, opens it and deploys the app.
func Start(ctx context.Context, o Options) (*Sandbox, error) {
	o.Nodes = max(o.Nodes, 1)
	if o.Members < 1 {
		return nil, errors.New("a service needs at least one member")
	}
	s := &Sandbox{opts: o}
	if o.App != nil { // before an earlier sandbox is removed
		var err error
		if s.app, err = o.App(); err != nil {
			return nil, err
		}
	}
	_, earlier := os.Stat(nodeDir(o.Workspace, 0))
	if err := claimWorkspace(o.Workspace, o.Kept); err != nil {
		return nil, err
	}
	if earlier == nil {
		o.Progress("a new service: the last one in %s, with its ledger and keys, is deleted (--resume goes on with a service, --workspace keeps several)", o.Workspace)
	}
	o.Progress("making keys for %s and %s", formatCount(o.Members, "member"),
		formatCount(o.Users, "user"))
	if err := s.makeKeys(); err != nil {
		return nil, err
	}
	if err := s.setUp(ctx); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

func nodeStartTimeout(e *Enclave) time.Duration {
	if e != nil {
		return enclaveStartTimeout
	}
	return startTimeout
}

// formatCount returns a number and a noun, in the right form.
func formatCount(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// setUp does the operators' work first, then the consortium's.
func (s *Sandbox) setUp(ctx context.Context) error {
	timeout := time.Duration(s.opts.Nodes) * nodeStartTimeout(s.opts.Enclave)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := s.startFirstNode(ctx, s.startCommand); err != nil {
		return err
	}
	for range s.opts.Nodes - 1 {
		if err := s.addTrustedNode(ctx); err != nil {
			return err
		}
	}
	s.opts.Progress("activating members")
	c, err := s.ClientAt(s.nodes[0])
	if err != nil {
		return err
	}
	for _, m := range s.members {
		if _, err := c.Activate(ctx, m); err != nil {
			return fmt.Errorf("activating member %s: %w", m.ID, err)
		}
	}
	actions, err := s.openingActions()
	if err != nil {
		return err
	}
	s.opts.Progress("proposing and voting: %s", formatCount(len(actions), "action"))
	if err := s.PassProposal(ctx, s.nodes[0], actions...); err != nil {
		return err
	}
	if err := s.awaitOpen(ctx); err != nil || !s.opts.Lasting {
		return err
	}
	s.record = &Record{
		Members: s.opts.Members, Users: s.opts.Users, Nodes: s.opts.Nodes, Builtin: s.opts.Builtin,
		AcceptsAll: s.opts.AcceptsAll, HasSafeDefaults: s.opts.HasSafeDefaults,
	}
	return s.recordApp(s.app)
}

// awaitOpen waits until each node serves the app.
func (s *Sandbox) awaitOpen(ctx context.Context) error {
	for _, n := range s.nodes {
		if err := s.waitReady(ctx, n, "/node/ready/app"); err != nil {
			return err
		}
	}
	if err := s.provideErasure(ctx, s.app); err != nil || !s.opts.Lasting {
		return err
	}
	return s.writeAuthority(ctx)
}

// startFirstNode starts the first node, which founds or recovers the service.
func (s *Sandbox) startFirstNode(ctx context.Context,
	command func(dir string) (map[string]any, error)) error {
	s.opts.Progress("starting the node")
	n, err := s.launchNode(command)
	if err != nil {
		return err
	}
	if err := s.awaitAddress(ctx, n); err != nil {
		return err
	}
	if s.serviceCert, err = textfile.ReadBounded(s.commonPath("service_cert.pem"),
		textfile.MaxTextSize); err != nil {
		return err
	}
	s.URL = n.URL
	return s.waitReady(ctx, n, "/node/ready/gov")
}

// addTrustedNode starts one more node. The service is not open yet, so it trusts the node at once.
func (s *Sandbox) addTrustedNode(ctx context.Context) error {
	n, err := s.Add(ctx, s.nodes[0])
	if err != nil {
		return err
	}
	return s.AwaitPartOfNetwork(ctx, n)
}

// Add starts a node that joins through another one. It returns when the service knows the node: as
// Pending if the service is open.
func (s *Sandbox) Add(ctx context.Context, via *Node) (*Node, error) {
	s.opts.Progress("starting node %d, which joins", len(s.nodes))
	n, err := s.launchNode(func(dir string) (map[string]any, error) {
		return s.joinCommand(via.hostPort()), nil
	})
	if err != nil {
		return nil, err
	}
	if err := s.awaitAddress(ctx, n); err != nil {
		return n, err
	}
	c, err := s.ClientAt(via)
	if err != nil {
		return n, err
	}
	return n, s.pollUntil(ctx, n, "join", func() bool {
		n.ID, _ = lookupNodeID(ctx, c, n)
		return n.ID != ""
	})
}

// AwaitPartOfNetwork waits until a node is part of the network and serves with the
// service's certificate.
func (s *Sandbox) AwaitPartOfNetwork(ctx context.Context, n *Node) error {
	return s.awaitState(ctx, n, "PartOfNetwork")
}

func (s *Sandbox) awaitState(ctx context.Context, n *Node, want string) error {
	c, err := s.ClientAt(n)
	if err != nil {
		return err
	}
	return s.pollUntil(ctx, n, "become part of the network", func() bool {
		var state struct{ State string }
		return c.GetJSON(ctx, "/node/state", &state) == nil && state.State == want
	})
}

// Action is one action of a proposal.
type Action struct {
	Name string `json:"name"`
	Args any    `json:"args,omitempty"`
}

// openingActions registers users and token issuers, deploys the app and opens the service.
func (s *Sandbox) openingActions() ([]Action, error) {
	var list []Action
	for i := range s.opts.Users {
		cert, err := textfile.ReadBounded(s.commonPath(fmt.Sprintf("user%d_cert.pem", i)),
			textfile.MaxTextSize)
		if err != nil {
			return nil, err
		}
		list = append(list, Action{"set_user", map[string]any{"cert": string(cert)}})
	}
	for _, args := range s.opts.Issuers {
		list = append(list, Action{"set_jwt_issuer", args})
	}
	if s.app != nil {
		list = append(list, appAction(s.app))
	}
	if s.opts.Builtin != "" {
		a, err := s.builtinAction()
		if err != nil {
			return nil, err
		}
		list = append(list, a)
	}
	text := cmp.Or(s.opts.Completed, strings.Join(s.opts.Constitution, "\n"))
	if s.opts.Lasting && constitutions.Load(text).Has(setAuthority) {
		list = append(list, Action{setAuthority, map[string]any{}})
	}
	return append(list, Action{
		"transition_service_to_open", map[string]any{
			"next_service_identity": string(s.serviceCert),
		},
	}), nil
}

func appAction(b *bundle.Bundle) Action {
	return Action{"set_js_app", map[string]any{"bundle": b.WithoutSourceMaps()}}
}

// PassProposal proposes the actions to a node as the first member, lets members vote until the
// constitution accepts, and waits for the commit.
func (s *Sandbox) PassProposal(ctx context.Context, via *Node, actions ...Action) error {
	text, err := json.Marshal(map[string]any{"actions": actions})
	if err != nil {
		return err
	}
	c, err := s.ClientAt(via)
	if err != nil {
		return err
	}
	p, err := c.Propose(ctx, s.members[0], text)
	if err != nil {
		return fmt.Errorf("proposing: %w", err)
	}
	for _, m := range s.members {
		if p.State != "Open" {
			break
		}
		if p, err = c.Vote(ctx, m, p.ID, approveBallot); err != nil {
			return fmt.Errorf("voting: %w", err)
		}
	}
	if p.State != "Accepted" {
		return fmt.Errorf("proposal %s is %s after every member voted for it", p.ID, p.State)
	}
	return c.WaitCommitted(ctx, p.TxID)
}

// Deploy proposes an app and votes it in.
func (s *Sandbox) Deploy(ctx context.Context, b *bundle.Bundle) error {
	via, err := s.FirstLiveNode()
	if err != nil {
		return err
	}
	if err := s.checkStoredData(ctx, via, b); err != nil {
		return err
	}
	if err := s.provideErasure(ctx, b); err != nil {
		return err
	}
	if err := s.recordApp(nil); err != nil { // a crash may leave either app
		return err
	}
	if err := s.PassProposal(ctx, via, appAction(b)); err != nil {
		return err
	}
	return s.recordApp(b)
}

// checkStoredData refuses what a member's commands would refuse for a real service.
func (s *Sandbox) checkStoredData(ctx context.Context, via *Node, b *bundle.Bundle) error {
	c, err := s.ClientAt(via)
	if err != nil {
		return err
	}
	defer c.Close()
	warnings, err := appmanifest.CheckDeployment(ctx, c, appmanifest.FromBundle(b))
	for _, w := range warnings {
		if s.opts.Progress != nil {
			s.opts.Progress("warning: %s", w)
		}
	}
	if err != nil {
		return fmt.Errorf("%w; a new sandbox has no stored data", err)
	}
	return nil
}

// Nodes returns all nodes that were started, dead ones too.
func (s *Sandbox) Nodes() []*Node { return slices.Clone(s.nodes) }

// FirstLiveNode returns the first live node.
func (s *Sandbox) FirstLiveNode() (*Node, error) {
	for _, n := range s.nodes {
		if n.Alive() {
			return n, nil
		}
	}
	return nil, errors.New("no node of the service is running")
}

// ClientAt returns a client of a node.
func (s *Sandbox) ClientAt(n *Node) (*client.Client, error) {
	return client.New(client.Options{URL: n.URL, ServiceCert: s.serviceCert})
}

// Stop ends all nodes and waits for them. It returns why a node ended badly. It ignores nodes that
// had ended before, and nodes that a signal to stop ended before they could end by themselves.
func (s *Sandbox) Stop() error {
	var errs []error
	var live []*Node
	for _, n := range s.nodes {
		if n.Alive() {
			live = append(live, n)
			s.requestStop(n)
		}
	}
	deadline := time.Now().Add(stopTimeout)
	for _, n := range live {
		if !n.proc.WaitExit(time.Until(deadline)) {
			n.proc.Kill()
			errs = append(errs, fmt.Errorf("node %d did not stop in time and was killed", n.Index))
		} else if !isStopSignalExit(n.Err()) {
			errs = append(errs, n.Err())
		}
	}
	s.observers.Wait() // they end with the nodes
	return errors.Join(errs...)
}

// requestStop asks a node to stop.
func (s *Sandbox) requestStop(n *Node) {
	if s.opts.Enclave != nil {
		stopEnclave(n)
		return
	}
	_ = n.proc.Signal(os.Interrupt)
}

func (s *Sandbox) commonPath(name string) string {
	return filepath.Join(s.opts.Workspace, commonDir, name)
}
