package membership

import (
	"strings"
	"sync"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// Member is a node as its row describes it, with values that are often needed.
type Member struct {
	ID      string
	RaftID  uint64
	Row     tables.NodeInfo
	Written ledger.Seqno
	// Address is its address for other nodes, "" if the row has none.
	Address string
}

// Retiring reports whether the node is retired but still has to vote and to replicate, because the
// service may not know of the retirement yet.
func (m *Member) Retiring() bool {
	return m.Row.Status == tables.NodeRetired && !m.Row.RetiredCommitted
}

// Interface returns the published address of one of its RPC interfaces.
func (m *Member) Interface(name string) (string, bool) {
	raw, ok := m.Row.RPCInterfaces[name]
	if !ok {
		return "", false
	}
	return publishedAddress(raw)
}

// Published returns the published addresses of all its RPC interfaces.
func (m *Member) Published() (list []string) {
	for name := range m.Row.RPCInterfaces {
		if address, ok := m.Interface(name); ok {
			list = append(list, address)
		}
	}
	return list
}

// AddressOf returns the address of a node for other nodes, "" if its row has none.
func AddressOf(row *tables.NodeInfo) string {
	address, _ := publishedAddress(row.NodeToNodeInterface)
	return address
}

// publishedAddress reads the published address of an interface. The default is the bound address.
func publishedAddress(raw jsondoc.Opaque) (string, bool) {
	var i tables.Interface
	if len(raw) == 0 || jsondoc.Unmarshal(raw, &i) != nil {
		return "", false
	}
	if i.PublishedAddress == "" {
		i.PublishedAddress = i.BindAddress
	}
	return i.PublishedAddress, strings.Contains(i.PublishedAddress, ":")
}

// List has the rows of nodes.info at one state, in byte order of id. It is shared and must not be
// changed.
type List struct {
	Members []Member
	byID    map[string]*Member
	byRaft  map[uint64]*Member
	// Since is the seqno of the newest write to the row of a voting node, the same on all nodes.
	Since ledger.Seqno
	// ServiceStart is the entry with which the current service begins, 0 if the state does not
	// tell.
	ServiceStart ledger.Seqno
}

// ByID finds a node.
func (l *List) ByID(id string) (*Member, bool) {
	m, ok := l.byID[id]
	return m, ok
}

// NodeID returns the id of the node with a Raft identity, "" if it has no row.
func (l *List) NodeID(raft uint64) string {
	if m, ok := l.byRaft[raft]; ok {
		return m.ID
	}
	return ""
}

// Peers returns the nodes to which a node connects: those that vote, and retired ones that still
// have to, without itself. It leaves out the nodes of a service that was recovered, because their
// addresses may belong to others now.
func (l *List) Peers(self string) []*Member {
	var peers []*Member
	for i := range l.Members {
		m := &l.Members[i]
		if m.ID != self && m.Address != "" &&
			(m.Row.Status == tables.NodeTrusted || m.Retiring() && m.Written > l.ServiceStart) {
			peers = append(peers, m)
		}
	}
	return peers
}

// Roster reads nodes.info, and caches the result as long as the table does not change. It is safe
// for concurrent use. The zero value is ready.
type Roster struct {
	mu   sync.Mutex
	at   ledger.TxID // the state of list
	list *List
}

// At returns the list at the transaction's snapshot. The transaction must not have written the
// table itself, and depends on the whole table afterwards.
func (r *Roster) At(tx *kv.Tx) *List {
	seqno, known := tx.Map(tables.NodesInfo).Modified()
	// With the view, because a seqno can occur again after a rollback.
	at := ledger.TxID{View: tx.SnapshotID().View, Seqno: seqno}
	r.mu.Lock()
	defer r.mu.Unlock()
	if known && r.list != nil && r.at == at {
		return r.list
	}
	l := readNodeList(tx)
	l.Since = lastVoterWrite(l)
	if known {
		r.at, r.list = at, l
	}
	return l
}

// lastVoterWrite returns the newest write to the row of a voting node. It depends only on the rows,
// so that a node that joined by a snapshot agrees with those that saw every change.
func lastVoterWrite(l *List) (newest ledger.Seqno) {
	for i := range l.Members {
		if m := &l.Members[i]; m.Row.Status == tables.NodeTrusted || m.Retiring() {
			newest = max(newest, m.Written)
		}
	}
	return newest
}

// readServiceStart reads where the service begins. Rows of old releases do not tell.
func readServiceStart(tx *kv.Tx) ledger.Seqno {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return 0
	}
	id, _ := ledger.ParseTxID(service.CurrentServiceCreateTxID)
	return id.Seqno
}

// readNodeList leaves out rows that cannot be read, so that a fault in one node's row does not hide
// the others.
func readNodeList(tx *kv.Tx) *List {
	l := &List{
		byID: map[string]*Member{}, byRaft: map[uint64]*Member{},
		ServiceStart: readServiceStart(tx),
	}
	table := tx.Map(tables.NodesInfo)
	tables.Bytes{Name: tables.NodesInfo}.Each(tx, func(id string, value []byte) bool {
		m := Member{ID: id}
		if jsondoc.Unmarshal(value, &m.Row) != nil {
			return true
		}
		m.RaftID, _ = RaftID(id)
		m.Written, _ = table.Version([]byte(id))
		m.Address = AddressOf(&m.Row)
		l.Members = append(l.Members, m)
		return true
	})
	for i := range l.Members {
		m := &l.Members[i]
		l.byID[m.ID] = m
		if m.RaftID != 0 {
			l.byRaft[m.RaftID] = m
		}
	}
	return l
}
