package doctor

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"

	"concordat/node/host/config"
)

// checkAddresses compares where the node listens with where others look for it. Its findings are
// warnings, because a tunnel or NAT may connect the two.
func checkAddresses(ctx context.Context, m *Machine, c *config.Node, report reportFunc) {
	all := map[string]config.Address{"network.node_to_node_interface": c.Network.NodeToNode}
	for name, i := range c.Network.RPC {
		all["network.rpc_interfaces."+name] = config.Address{Bind: i.Bind, Published: i.Published}
	}
	good := true
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if problem := findAddressProblem(ctx, m, all[key]); problem != "" {
			good = false
			report(Warning, "%s: %s: set the host of its bind_address to 0.0.0.0", key, problem)
		}
	}
	for _, warning := range c.NameWarnings() {
		good = false
		report(Warning, "%s", warning)
	}
	if good {
		peer := c.Network.NodeToNode
		report(OK, "firewalls and NAT were not checked: a node that joins stays Pending until the primary reaches it at %s",
			cmp.Or(peer.Published, peer.Bind))
	}
}

// findAddressProblem returns "" for an interface that has none.
func findAddressProblem(ctx context.Context, m *Machine, a config.Address) string {
	published := cmp.Or(a.Published, a.Bind)
	bindHost, _, _ := net.SplitHostPort(a.Bind) // the configuration has been validated
	publishedHost, _, _ := net.SplitHostPort(published)
	bound := resolveHost(ctx, m, bindHost)
	isLocal := config.IsLocalhost(publishedHost) || config.IsWildcardAddress(published) ||
		publishedHost == bound.String()
	switch {
	case bound.IsLoopback() && !isLocal:
		return "others look for the node at " + published + ", but it listens only on loopback, at " + bound.String()
	case config.NeedsDNS(bindHost):
		return "the node cannot start while DNS does not know " + bindHost
	}
	return ""
}

// resolveHost returns an address of a host, the zero value if it has none.
func resolveHost(ctx context.Context, m *Machine, host string) netip.Addr {
	if config.IsLocalhost(host) {
		host = "127.0.0.1"
	}
	if !config.NeedsDNS(host) {
		ip, _ := netip.ParseAddr(host)
		return ip
	}
	found, err := m.Resolve(ctx, host)
	if err != nil || len(found) == 0 {
		return netip.Addr{}
	}
	return found[0].Unmap()
}
