package endpoints

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/node/host/config"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// Listener is one bound interface, before it serves.
type Listener struct {
	net.Listener
	Name       string
	Published  string         // the address for clients and other nodes
	ConfigJSON jsondoc.Opaque // as nodes.info stores it
	iface      *server.Interface
	rules      *frontend.InterfaceRules
	hosts      []string // the names by which clients connect, for certificates
}

// Listeners are the interfaces for clients.
type Listeners []*Listener

// Close closes all interfaces.
func (l Listeners) Close() {
	for _, i := range l {
		i.Close()
	}
}

// FitSessions lowers the caps of all interfaces, before they serve. The node's row keeps the
// configured ones, or the node would lose its seat.
func (l Listeners) FitSessions(fit func(soft, hard int) (int, int)) {
	for _, i := range l {
		caps := &i.iface.Limits
		caps.SoftCap, caps.HardCap = fit(caps.SoftCap, caps.HardCap)
	}
}

// Hosts returns the names by which clients connect to this node.
func (l Listeners) Hosts() (list []string) {
	for _, i := range l {
		list = append(list, i.hosts...)
	}
	return list
}

// Published returns the published address of an interface, "" if there is no such interface.
func (l Listeners) Published(name string) string {
	for _, i := range l {
		if i.Name == name {
			return i.Published
		}
	}
	return ""
}

// Rules returns the rules of each interface by its name.
func (l Listeners) Rules() map[string]*frontend.InterfaceRules {
	m := map[string]*frontend.InterfaceRules{}
	for _, i := range l {
		m[i.Name] = i.rules
	}
	return m
}

// Bind binds all interfaces. This comes before a service exists, so that a port in use is an error
// in time, and so that port 0 is replaced by a real number. The interfaces share requestBytes of
// memory, unless they have a limit of their own.
func Bind(c *config.Node, requestBytes int64) (rpc Listeners, peer *PeerListener, err error) {
	defer func() {
		if err != nil {
			rpc.Close()
		}
	}()
	machine := config.LocalMachine()
	if err := checkPublishable(c, machine); err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(c.Network.RPC)) {
		i := c.Network.RPC[name]
		ln, err := listenOn("network.rpc_interfaces."+name, i.Bind)
		if err != nil {
			return rpc, nil, err
		}
		l := &Listener{
			Listener: ln, Name: name, iface: newServerInterface(name, &i, c),
			rules: newInterfaceRules(&i),
		}
		setMemoryLimits(&l.iface.Limits, int(requestBytes)/len(c.Network.RPC))
		rpc = append(rpc, l)
		if err := l.setPublishedAddress(&i, machine); err != nil {
			return rpc, nil, err
		}
	}
	peer, err = bindPeer(c.Network.NodeToNode, machine)
	return rpc, peer, err
}

// setMemoryLimits gives an interface its memory for unanswered requests. A fourth is kept for
// clients that have little. A body of the largest size always fits, in either part.
func setMemoryLimits(l *server.Limits, share int) {
	if l.Unfinished == 0 {
		l.Unfinished, l.Reserve = max(share/4*3, 2*l.Body.Bytes), max(share/4, 2*l.Body.Bytes)
	}
	// A proposal that can never fit gets 413 at once, before it takes the memory of others.
	megabytes := (l.Unfinished - 1) >> 20
	fitting := server.Limit{Bytes: megabytes << 20, Text: fmt.Sprint(megabytes, "MB")}
	for path, limit := range l.BodyByPath {
		if limit.Bytes > fitting.Bytes {
			l.BodyByPath[path] = fitting
		}
	}
}

// ErrUnknownAddress: a node would have to publish the address of its machine, and cannot find it.
var ErrUnknownAddress = errors.New("this machine's addresses cannot be listed")

// checkPublishable refuses an interface that would publish loopback only because the system hides
// the machine's addresses.
func checkPublishable(c *config.Node, machine config.Machine) error {
	if machine.Err == nil {
		return nil
	}
	check := func(key, bind, published string) error {
		if !config.IsWildcardAddress(bind) || published != "" &&
			!config.IsWildcardAddress(published) {
			return nil
		}
		return fmt.Errorf("%s: %w (%w): set its published_address, or allow the node AF_NETLINK",
			key, ErrUnknownAddress, machine.Err)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Network.RPC)) {
		i := c.Network.RPC[name]
		if err := check("network.rpc_interfaces."+name, i.Bind, i.Published); err != nil {
			return err
		}
	}
	peer := c.Network.NodeToNode
	return check("network.node_to_node_interface", peer.Bind, peer.Published)
}

func listenOn(what, address string) (net.Listener, error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot listen on %s: %w: %s", what, address, err,
			config.ListenAdvice(err))
	}
	return ln, nil
}

// PeerListener is the interface for other nodes.
type PeerListener struct {
	net.Listener
	Bind, Published string
}

func bindPeer(a config.Address, machine config.Machine) (*PeerListener, error) {
	ln, err := listenOn("network.node_to_node_interface", a.Bind)
	if err != nil {
		return nil, err
	}
	bound := ln.Addr().String()
	return &PeerListener{
		Listener: ln, Bind: withBoundPort(a.Bind, bound),
		Published: publishedAddress(a.Bind, a.Published, bound, machine),
	}, nil
}

// withBoundPort replaces port 0 by the port that the system chose.
func withBoundPort(address, bound string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil || port != "0" {
		return address
	}
	_, actual, _ := net.SplitHostPort(bound)
	return net.JoinHostPort(host, actual)
}

// publishedAddress returns the address for clients and other nodes. It is the first one of
// published and bind that names a machine, or else this machine's own.
func publishedAddress(bind, published, bound string, machine config.Machine) string {
	address := published
	if address == "" || config.IsWildcardAddress(address) && !config.IsWildcardAddress(bind) {
		address = bind
	}
	address = withBoundPort(address, bound)
	if !config.IsWildcardAddress(address) {
		return address
	}
	_, port, _ := net.SplitHostPort(address)
	return net.JoinHostPort(machine.ReachableHost(), port)
}

// FillNodeInfo fills in the addresses of a node's row in nodes.info: these interfaces, and the
// address for other nodes.
func (l Listeners) FillNodeInfo(info *tables.NodeInfo, bind, published string) (err error) {
	info.NodeToNodeInterface, err = jsondoc.Marshal(map[string]string{
		"bind_address": bind, "published_address": published,
	})
	info.RPCInterfaces = map[string]jsondoc.Opaque{}
	for _, i := range l {
		info.RPCInterfaces[i.Name] = i.ConfigJSON
	}
	info.NodeHost, info.NodePort = splitHostPort(published)
	info.RPCHost, info.RPCPort = splitHostPort(l[0].Addr().String())
	info.PubHost, info.PubPort = splitHostPort(l[0].Published)
	return err
}

// splitHostPort splits an address into the two texts that nodes.info keeps.
func splitHostPort(address string) (host, port string) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address, strconv.Itoa(0)
	}
	return host, port
}

// certificateHosts returns the names by which clients connect to an interface.
func certificateHosts(bind, configured, published string, machine config.Machine) []string {
	if config.IsWildcardAddress(bind) &&
		(configured == "" || config.IsWildcardAddress(configured)) {
		return machine.Hosts()
	}
	host, _, err := net.SplitHostPort(published)
	if err != nil {
		return nil
	}
	return []string{host}
}

// setPublishedAddress sets the published address and the names of the interface.
func (l *Listener) setPublishedAddress(i *config.Interface, machine config.Machine) (err error) {
	bound := l.Addr().String()
	l.Published = publishedAddress(i.Bind, i.Published, bound, machine)
	l.hosts = certificateHosts(i.Bind, i.Published, l.Published, machine)
	echo := map[string]any{}
	for k, v := range i.Raw {
		echo[k] = v
	}
	echo["bind_address"] = withBoundPort(i.Bind, bound)
	echo["published_address"] = l.Published
	l.ConfigJSON, err = jsondoc.Marshal(echo)
	return err
}

var authorities = map[string]server.Authority{
	"": server.AuthorityService, "Service": server.AuthorityService, "Node": server.AuthorityNode,
	"Unsecured": server.AuthorityUnsecured, "ACME": server.AuthorityACME,
}

func newServerInterface(name string, i *config.Interface, c *config.Node) *server.Interface {
	h := i.HTTP.OrDefault()
	maxProposal := toServerLimit(i.HTTP.MaxProposal())
	maxList := maxProposal
	if maxList.Bytes > orgcert.MaxRequestBytes {
		maxList = server.Limit{Bytes: orgcert.MaxRequestBytes, Text: "16MB"}
	}
	out := &server.Interface{
		Name: name, Authority: authorities[i.Endorsement.Authority],
		HTTP2: i.AppProtocol == "HTTP2", Hybrid: i.HybridKeyExchange == nil || *i.HybridKeyExchange,
		Limits: server.Limits{
			Body: toServerLimit(h.MaxBody), Header: toServerLimit(h.MaxHeader),
			BodyByPath: map[string]server.Limit{
				"/gov/members/proposals:create":     maxProposal,
				"/gov/members/proposals:preview":    maxProposal,
				"/gov/service/authorities/*:revoke": maxList,
			},
			Headers: int(h.MaxHeaders),
			Target:  toServerLimit(h.MaxTarget),
			SoftCap: capOrDefault(i.SoftCap, config.DefaultSoftCap),
			HardCap: capOrDefault(i.HardCap, config.DefaultHardCap),
			// 0 for httpd's defaults
			PerAddress: capOrDefault(i.PerAddress, 0), Unfinished: int(h.Unfinished.Bytes),
			Streams: uint32(h.MaxStreams), WindowSize: uint32(h.Window.Bytes),
			FrameSize: uint32(h.MaxFrame.Bytes),
		},
	}
	if c.IdleTimeout != nil {
		out.Idle = c.IdleTimeout.Duration
	}
	if p := i.CORS; p != nil {
		out.CORS = &server.CORS{Origins: p.Origins, MaxAge: p.MaxAge.Duration}
	}
	return out
}

func toServerLimit(s config.Size) server.Limit {
	return server.Limit{Bytes: int(s.Bytes), Text: s.Text}
}

func capOrDefault(v *uint64, otherwise int) int {
	if v == nil {
		return otherwise
	}
	return int(*v)
}

func newInterfaceRules(i *config.Interface) *frontend.InterfaceRules {
	r := &frontend.InterfaceRules{
		Accepted: i.Accepted, Unsecured: i.Endorsement.Authority == "Unsecured",
		Features: i.Features,
	}
	if i.ForwardingTimeout != nil {
		r.ForwardingTimeout = time.Duration(*i.ForwardingTimeout) * time.Millisecond
	}
	if d, ok := i.Redirections["to_primary"]; ok {
		r.ToPrimary = newRedirection(d)
	}
	if d, ok := i.Redirections["to_backup"]; ok {
		r.ToBackup = newRedirection(d)
	}
	return r
}

func newRedirection(d config.Redirect) *frontend.Redirection {
	if d.Kind == "StaticAddress" {
		return &frontend.Redirection{Static: d.Target.Address}
	}
	return &frontend.Redirection{Interface: d.Target.Interface, Role: d.Target.Role}
}

// ServesSelfSigned reports whether some interface serves the node's self-signed certificate.
func (l Listeners) ServesSelfSigned() bool {
	return slices.ContainsFunc(l, func(i *Listener) bool {
		return i.iface.Authority == server.AuthorityNode
	})
}

// Serve serves all interfaces until the server closes them. If one ends for another reason, Serve
// calls failed.
func (l Listeners) Serve(s *server.Server, failed func(error)) {
	for _, i := range l {
		go func() { // ends when the server closes the listener
			if err := s.Serve(i.Listener, i.iface); err != nil {
				failed(fmt.Errorf("interface %s: %w", i.Name, err))
			}
		}()
	}
}
