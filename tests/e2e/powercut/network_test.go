//go:build integration

package powercut

import (
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/robustness/netproxy"
)

// network is a firewall in front of the ports of all nodes.
type network struct {
	mu        sync.Mutex
	pids      []int    // of the nodes that cannot connect
	addresses []string // to these
}

// newNetwork puts organisations behind NAT, before they found a service.
func newNetwork(t *testing.T, list []*orgs.Org) *network {
	n := &network{}
	for _, o := range list {
		rpc, peer := o.Address, o.PeerAddress()
		o.Bind = "127.0.0.1"
		o.Address = strings.Replace(rpc, o.Bind, "127.0.0.2", 1)
		orgs.Forward(t, o.Address, rpc, n.isDropped)
		orgs.Forward(t, o.PeerAddress(), peer, n.isDropped)
	}
	return n
}

// block holds back all connections while the nodes start, since it must know their processes.
func (n *network) block(from []*orgs.Org, to []string, start func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	start()
	n.addresses = to
	for _, o := range from {
		n.pids = append(n.pids, o.Node.PID())
	}
}

func (n *network) unblock() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pids, n.addresses = nil, nil
}

func (n *network) isDropped(c net.Conn) bool {
	n.mu.Lock()
	pids, isBlocked := n.pids, slices.Contains(n.addresses, c.LocalAddr().String())
	n.mu.Unlock()
	return isBlocked && netproxy.IsDialedBy(c, pids)
}
