// Package testcluster runs a service of several real nodes for tests that break it: processes of
// the node's own binary, with real TLS, real files and real disks, over loopback. Every byte
// between two nodes passes a proxy, and every node's disk is supervised; see the packages proxy and
// disk. Package node/tools/develop/sandbox does the consortium's part, as in `concordat dev`.
package testcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"concordat/governance/constitution"
	"concordat/js-apps/bundle"
	"concordat/node/client"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appfolder"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/robustness/disk"
	"concordat/tests/robustness/netproxy"
	"concordat/tests/robustness/sick"
	"concordat/tests/wan"
)

// Options are the settings of a cluster. Binary and Dir are required.
type Options struct {
	Binary       string
	JoinerBinary string // the program of nodes that join later, "" for the same one
	Dir          string // of the workspace, which must not exist
	App          string // folder of the app, "" for none
	Nodes        int
	Members      int // 0 is one
	Users        int // 0 is one
	// Builtin names a built-in application to switch on. BuiltinSettings is JSON; "" means as in
	// `concordat dev`.
	Builtin, BuiltinSettings string
	// Constitution has the texts of its files. Nil means the default one with the actions for
	// virtual nodes.
	Constitution    []string
	ElectionTimeout time.Duration // 0 means 1.5 seconds
	ChunkSize       string        // "" means a small size, which gives many chunks
	SignatureDelay  string        // of signatures; "" means as in `concordat dev`
	// of a request, as in the configuration file; "" means a node's default
	MaxBody string
	Adjust  func(node int, config map[string]any)
	Log     func(format string, args ...any)
	// Bare leaves out proxies and supervised disks, for measurements.
	Bare bool
	// Latency delays everything between two nodes by this time, one way, from the start. A bare
	// service has proxies for that.
	Latency time.Duration
	// Sites, unless nil, gives each node a site with this Link. The process must be attached.
	Sites *wan.Net
	Link  wan.Link
	// Hosts, unless nil, has a host for each node, in place of a new site. It needs Bare.
	Hosts sick.Hosts
}

// DefaultElectionTimeout is long enough for a busy machine with two processors.
const DefaultElectionTimeout = 1500 * time.Millisecond

// Cluster is a running service. One goroutine calls the methods that break or repair nodes. Clients
// may ask for addresses at any time.
type Cluster struct {
	box  *sandbox.Sandbox
	opts Options
	// Net is the network between the nodes, nil if Bare.
	Net *netproxy.Net

	mu     sync.Mutex // guards what clients read
	live   []*sandbox.Node
	disks  map[int]*disk.Disk
	pids   map[int]int
	paused map[int]bool
	sites  map[int]*wan.Site
	// vacantSite is where the next new node goes, or nil.
	vacantSite *wan.Site
}

// Start starts the service, opens it and deploys the app.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	if o.ElectionTimeout == 0 {
		o.ElectionTimeout = DefaultElectionTimeout
	}
	if o.ChunkSize == "" {
		o.ChunkSize = "100KB"
	}
	if o.SignatureDelay == "" {
		o.SignatureDelay = "1000ms"
	}
	c := &Cluster{
		opts: o, disks: map[int]*disk.Disk{}, pids: map[int]int{}, paused: map[int]bool{},
		sites: map[int]*wan.Site{},
	}
	if !o.Bare || o.Latency > 0 {
		c.Net = netproxy.NewWithLatency(o.Latency)
	}
	if o.Constitution == nil {
		for _, f := range append(constitution.Files(), constitution.Virtual()) {
			o.Constitution = append(o.Constitution, f.Text)
		}
	}
	if err := os.MkdirAll(filepath.Dir(o.Dir), 0o755); err != nil {
		return nil, err
	}
	var err error
	c.box, err = sandbox.Start(ctx, sandbox.Options{
		Workspace: o.Dir, App: o.appBuilder(), Nodes: o.Nodes, Members: max(o.Members, 1),
		Users: max(o.Users, 1), Constitution: o.Constitution, SignatureDelay: o.SignatureDelay,
		Binary: o.Binary, Progress: o.Log, Adjust: c.adjustConfig, Start: c.startProcess,
		MaxBody: o.MaxBody, Builtin: o.Builtin, BuiltinSettings: o.BuiltinSettings,
	})
	if err != nil {
		return nil, errors.Join(err, c.closeNetwork())
	}
	for _, n := range c.box.Nodes() {
		c.addLiveNode(n)
	}
	return c, nil
}

// appBuilder returns the function that builds the app, nil if there is none.
func (o *Options) appBuilder() func() (*bundle.Bundle, error) {
	if o.App == "" {
		return nil
	}
	return func() (*bundle.Bundle, error) {
		return asWritten.Read(context.Background(), o.App)
	}
}

func (c *Cluster) closeNetwork() error {
	if c.Net == nil {
		return nil
	}
	return c.Net.Close()
}

// peerFile is the file in which a node writes the address of its node-to-node interface.
const peerFile = "peer_address.json"

// adjustConfig gives a node timeouts for tests, and a proxy in front of it.
func (c *Cluster) adjustConfig(node int, config map[string]any) {
	config["consensus"] = map[string]any{
		"message_timeout":  fmt.Sprintf("%dms", c.opts.ElectionTimeout.Milliseconds()/10),
		"election_timeout": fmt.Sprintf("%dms", c.opts.ElectionTimeout.Milliseconds()),
	}
	config["ledger"] = map[string]any{"chunk_size": c.opts.ChunkSize}
	site, _ := c.siteOf(node) // startProcess reports the error
	if site != nil {
		moveToSite(config, site)
	}
	if c.Net != nil {
		config["output_files"].(map[string]any)["node_to_node_address_file"] = peerFile
		if address, err := c.openProxy(node, site); err == nil {
			network := config["network"].(map[string]any)
			network["node_to_node_interface"].(map[string]any)["published_address"] = address
		}
	}
	if c.opts.Adjust != nil {
		c.opts.Adjust(node, config)
	}
}

// openProxy returns the address that a node publishes. Its site may be nil.
func (c *Cluster) openProxy(node int, site *wan.Site) (string, error) {
	dir := filepath.Join(c.opts.Dir, fmt.Sprintf("sandbox_%d", node))
	target := func() (string, error) { return peerAddress(dir) }
	if site != nil {
		return c.Net.ListenAt(node, target, site)
	}
	return c.Net.Listen(node, target, func() int { return c.nodePID(node) })
}

func peerAddress(dir string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, peerFile))
	if err != nil {
		return "", err
	}
	var addresses map[string]string
	if err := json.Unmarshal(b, &addresses); err != nil {
		return "", err
	}
	for _, a := range addresses {
		return a, nil
	}
	return "", errors.New("the node wrote no address")
}

func (c *Cluster) startProcess(node int, cmd *exec.Cmd) error {
	site, err := c.siteOf(node)
	if err != nil {
		return err
	}
	if site != nil {
		return site.Run(func() error { return c.startHere(node, cmd) })
	}
	return c.startHere(node, cmd)
}

func (c *Cluster) startHere(node int, cmd *exec.Cmd) error {
	if c.opts.JoinerBinary != "" && node >= c.opts.Nodes {
		cmd.Path = c.opts.JoinerBinary
	}
	var d *disk.Disk
	var err error
	if c.opts.Hosts != nil {
		err = startOnHost(c.opts.Hosts[node], cmd)
	} else if c.opts.Bare {
		err = cmd.Start()
	} else if d, err = disk.Start(cmd); err != nil {
		err = fmt.Errorf("a node on a supervised disk: %w", err)
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pids[node], c.disks[node] = cmd.Process.Pid, d
	return nil
}

func (c *Cluster) nodePID(node int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pids[node]
}

// addLiveNode makes a node known to clients.
func (c *Cluster) addLiveNode(n *sandbox.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.live = append(c.live, n)
}

// Deploy deploys the current content of the app's folder by vote.
func (c *Cluster) Deploy(ctx context.Context) error {
	b, err := asWritten.Read(ctx, c.opts.App)
	if err != nil {
		return err
	}
	return c.box.Deploy(ctx, b)
}

// Nodes returns the nodes that clients may send requests to, in the order of their numbers. They
// were not killed or replaced, but may be paused or cut off.
func (c *Cluster) Nodes() []*sandbox.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []*sandbox.Node
	for _, n := range c.live {
		if n.Alive() {
			list = append(list, n)
		}
	}
	return list
}

// All returns all nodes that ever ran.
func (c *Cluster) All() []*sandbox.Node { return c.box.Nodes() }

// EnableErasure lets members vote for set_erasure, and waits until the nodes can seal.
func (c *Cluster) EnableErasure(ctx context.Context) error { return c.box.EnableErasure(ctx) }

// unpausedNodes returns the nodes that can answer.
func (c *Cluster) unpausedNodes() []*sandbox.Node {
	var list []*sandbox.Node
	for _, n := range c.Nodes() {
		c.mu.Lock()
		paused := c.paused[n.Index]
		c.mu.Unlock()
		if !paused {
			list = append(list, n)
		}
	}
	return list
}

// Disk returns a node's disk.
func (c *Cluster) Disk(n *sandbox.Node) *disk.Disk {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.disks[n.Index]
}

// File returns the path of a file of the consortium, for example service_cert.pem.
func (c *Cluster) File(name string) string {
	return filepath.Join(c.opts.Dir, "sandbox_common", name)
}

// LedgerDir returns the folder of a node's ledger.
func LedgerDir(n *sandbox.Node) string { return filepath.Join(n.Dir, "ledger") }

// ElectionTimeout returns the election timeout of the nodes.
func (c *Cluster) ElectionTimeout() time.Duration { return c.opts.ElectionTimeout }

// Kill ends a node as a power cut does.
func (c *Cluster) Kill(n *sandbox.Node) {
	_ = syscall.Kill(n.PID(), syscall.SIGKILL)
	<-n.Exited()
	c.setVacant(n.Index, true)
}

// Pause stops a node's process at any point of its work.
func (c *Cluster) Pause(n *sandbox.Node) error { return c.signalNode(n, syscall.SIGSTOP, true) }

// Resume lets it continue.
func (c *Cluster) Resume(n *sandbox.Node) error { return c.signalNode(n, syscall.SIGCONT, false) }

func (c *Cluster) signalNode(n *sandbox.Node, s syscall.Signal, paused bool) error {
	c.mu.Lock()
	c.paused[n.Index] = paused
	c.mu.Unlock()
	c.setVacant(n.Index, paused)
	return syscall.Kill(n.PID(), s)
}

// requestTimeout bounds one request to a node that may be paused or cut off.
const requestTimeout = 2 * time.Second

func (c *Cluster) getJSON(ctx context.Context, n *sandbox.Node, path string, v any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	k, err := c.box.ClientAt(n)
	if err != nil {
		return err
	}
	defer k.Close()
	return k.GetJSON(ctx, path, v)
}

// NetworkStatus is a node's report about the service.
type NetworkStatus struct {
	View    uint64 `json:"current_view"`
	Primary string `json:"primary_id"`
}

// Network returns what one node reports.
func (c *Cluster) Network(ctx context.Context, n *sandbox.Node) (s NetworkStatus, err error) {
	err = c.getJSON(ctx, n, "/node/network", &s)
	return s, err
}

// Leader returns the primary of the newest view that any node knows of, if there is one.
func (c *Cluster) Leader(ctx context.Context) (*sandbox.Node, error) {
	return c.leaderAmong(ctx, c.unpausedNodes())
}

func (c *Cluster) leaderAmong(ctx context.Context, nodes []*sandbox.Node) (*sandbox.Node, error) {
	var best NetworkStatus
	for _, n := range nodes {
		if s, err := c.Network(ctx, n); err == nil && s.Primary != "" && s.View > best.View {
			best = s
		}
	}
	for _, n := range nodes {
		if n.ID == best.Primary {
			return n, nil
		}
	}
	return nil, errors.New("no node knows a primary")
}

// healthTimeout bounds the time in which a service must recover after a fault has ended. It is
// generous, because it is for services that do not recover at all.
const healthTimeout = 90 * time.Second

// WaitHealthy waits until all nodes follow one primary and have committed a transaction in its
// view.
func (c *Cluster) WaitHealthy(ctx context.Context) (*sandbox.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	var lastErr error
	for {
		leader, err := c.checkHealthy(ctx)
		if err == nil {
			return leader, nil
		}
		if lastErr == nil || ctx.Err() == nil { // the end of the time would hide the reason
			lastErr = err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("the service did not become healthy: %w", lastErr)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (c *Cluster) checkHealthy(ctx context.Context) (*sandbox.Node, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	var first NetworkStatus
	for i, n := range c.unpausedNodes() {
		s, err := c.Network(ctx, n)
		if err != nil {
			return nil, fmt.Errorf("node %d: %w", n.Index, err)
		}
		if i == 0 {
			first = s
		}
		if s != first || s.Primary != leader.ID {
			return nil, fmt.Errorf("node %d sees %+v, another %+v", n.Index, s, first)
		}
		var commit struct {
			ID string `json:"transaction_id"`
		}
		if err := c.getJSON(ctx, n, "/node/commit", &commit); err != nil {
			return nil, fmt.Errorf("node %d: %w", n.Index, err)
		}
		var view, seqno uint64
		if _, err := fmt.Sscanf(commit.ID, "%d.%d", &view, &seqno); err != nil || view != s.View {
			return nil, fmt.Errorf("node %d committed %s in view %d", n.Index, commit.ID, s.View)
		}
	}
	return leader, nil
}

// Client returns a client of a node for a user.
func (c *Cluster) Client(n *sandbox.Node) (*client.Client, error) {
	var files [3][]byte
	for i, name := range []string{"service_cert.pem", "user0_cert.pem", "user0_privk.pem"} {
		var err error
		if files[i], err = os.ReadFile(c.File(name)); err != nil {
			return nil, err
		}
	}
	id, err := client.Identity(files[1], files[2])
	if err != nil {
		return nil, err
	}
	return client.New(client.Options{URL: n.URL, ServiceCert: files[0], Identity: id})
}

// Stop ends all nodes in order, paused ones too, and then the network.
func (c *Cluster) Stop() error {
	for _, n := range c.Nodes() {
		_ = c.Resume(n)
		if d := c.Disk(n); d != nil {
			d.Repair()
		}
	}
	if c.Net != nil {
		c.Net.HealAll()
	}
	return errors.Join(c.box.Stop(), c.closeNetwork())
}

// asWritten reads apps without the defaults of the tools, so that tests choose what a node does.
var asWritten = &appfolder.Reader{Form: appdefaults.AsWritten}
