package cluster

import (
	"cmp"
	"crypto/rand"
	"math/big"
	"net"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

// Nodes knows the nodes of the service and the primary, as this node sees them.
type Nodes struct {
	cfg    *Config
	state  *kv.Store // set before the first call of a method that reads it
	roster membership.Roster

	retirement ownRetirement
}

func (n *Nodes) selfID() string { return n.cfg.Key.ID() }

// RaftID returns this node's id in consensus.
func (n *Nodes) RaftID() uint64 { return peer.RaftID(n.selfID()) }

// MembersAt returns the nodes that a transaction reads.
func (n *Nodes) MembersAt(tx *kv.Tx) *membership.List { return n.roster.At(tx) }

// Members returns the nodes in the newest state.
func (n *Nodes) Members() *membership.List {
	tx := n.state.Begin()
	defer tx.Release()
	return n.roster.At(tx)
}

// Peers returns the other nodes that vote, in the newest state. A retiring node votes until its
// retirement is complete.
func (n *Nodes) Peers() (list []peer.Address) {
	if n.cfg.Recovery.Unproven() {
		return nil // see admitPeer
	}
	members := n.Members()
	if _, known := members.ByID(n.selfID()); !known && n.cfg.Recovery.Creates() {
		return nil // these are the nodes of the old service
	}
	for _, m := range members.Peers(n.selfID()) {
		if _, _, err := net.SplitHostPort(m.Address); err == nil && m.RaftID != 0 {
			list = append(list, peerAddress(m))
		}
	}
	return list
}

func peerAddress(m *membership.Member) peer.Address {
	return peer.Address{NodeID: m.ID, RaftID: m.RaftID, Address: m.Address}
}

// maxRetiredSources is how many retired nodes are asked for the old part of the ledger. There may
// be rows of many more, long gone.
const maxRetiredSources = 8

// retiredAddresses returns the nodes that left the group, the last one first.
func (n *Nodes) retiredAddresses() (list []peer.Address) {
	var retired []membership.Member
	for _, m := range n.Members().Members {
		if m.Row.Status == tables.NodeRetired && !m.Retiring() &&
			m.Address != "" && m.ID != n.selfID() {
			retired = append(retired, m)
		}
	}
	slices.SortFunc(retired, func(a, b membership.Member) int {
		return cmp.Compare(b.Written, a.Written)
	})
	for _, m := range retired[:min(len(retired), maxRetiredSources)] {
		list = append(list, peerAddress(&m))
	}
	return list
}

// Group implements operator.Node.
func (n *Nodes) Group() membership.Group { return n.cfg.Ledger().Group() }

// Voters returns the voting nodes of the present group and, during a change, those of the old
// group. On a node that is not the primary, ok is false.
func (n *Nodes) Voters() (voters, outgoing []string, ok bool) {
	r := n.cfg.Ledger()
	if !r.CanReplicate() {
		return nil, nil, false
	}
	g, list := r.Group(), n.Members()
	return toNodeIDs(list, g.Voters), toNodeIDs(list, g.Outgoing), true
}

// toNodeIDs returns the ids of the nodes with these raft ids, in the same order.
func toNodeIDs(l *membership.List, raft []uint64) (ids []string) {
	for _, id := range raft {
		if name := l.NodeID(id); name != "" {
			ids = append(ids, name)
		}
	}
	return ids
}

// PrimaryID implements frontend.Topology. Consensus on a retired node names its last primary for
// ever, and others would take that for a running service.
func (n *Nodes) PrimaryID() (string, bool) {
	r := n.cfg.Ledger()
	if r == nil || n.IsRetired() {
		return "", false
	}
	switch leader := r.Leader(); leader {
	case 0:
		return "", false
	case n.RaftID():
		return n.selfID(), true
	default:
		id := n.Members().NodeID(leader)
		return id, id != ""
	}
}

// Primary implements frontend.Topology.
func (n *Nodes) Primary(iface string) (string, bool) {
	id, ok := n.PrimaryID()
	if !ok {
		return "", false
	}
	m, ok := n.Members().ByID(id)
	if !ok {
		return "", false
	}
	return m.Interface(iface)
}

// Backup implements frontend.Topology. As in CCF, it may return a retired node until its retirement
// is complete. If that node has stopped already, the client's connection fails.
func (n *Nodes) Backup(iface string) (string, bool) {
	primary, ok := n.PrimaryID()
	if !ok {
		return "", false
	}
	var found []string
	for _, m := range n.Members().Peers(primary) {
		if address, ok := m.Interface(iface); ok {
			found = append(found, address)
		}
	}
	if len(found) == 0 {
		return "", false
	}
	i, err := rand.Int(n.cfg.Random, big.NewInt(int64(len(found))))
	if err != nil {
		return "", false
	}
	return found[i.Int64()], true
}
