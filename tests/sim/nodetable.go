package sim

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"log/slog"
	"strings"

	"concordat/consensus/core"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/node/cluster/membership"
)

// The statuses in the table of nodes, which names the voters.
const (
	pending          = string(tables.NodePending)
	trusted          = string(tables.NodeTrusted)
	retired          = string(tables.NodeRetired)
	retiredCommitted = "Gone" // retired, and a group without it has committed that
)

func rowStatus(row *tables.NodeInfo) string {
	if row.Status == tables.NodeRetired && row.RetiredCommitted {
		return retiredCommitted
	}
	return string(row.Status)
}

// forEachNodeRow calls f for each row of the table of nodes in a write set.
func forEachNodeRow(ws ledger.WriteSet, f func(id uint64, status string)) {
	m, _ := ws.Map(tables.NodesInfo)
	for _, x := range m.Writes {
		var row tables.NodeInfo
		if err := jsondoc.Unmarshal(x.Value, &row); err != nil {
			panic(err)
		}
		id, _ := membership.RaftID(string(x.Key))
		f(id, rowStatus(&row))
	}
}

// voterChanges returns the changes of voters in a write set.
func voterChanges(ws ledger.WriteSet) (list []core.NodeChange) {
	for _, c := range membership.Changes(ws) {
		list = append(list, core.NodeChange{ID: c.RaftID, Voter: c.Voter()})
	}
	return list
}

// trustedNodes returns the trusted nodes in a node's newest state.
func (n *node) trustedNodes() (ids []uint64) {
	tx := n.store.Begin()
	defer tx.Release()
	tables.Nodes.EachReadable(tx, func(key string, row tables.NodeInfo) {
		if row.Status == tables.NodeTrusted {
			id, _ := membership.RaftID(key)
			ids = append(ids, id)
		}
	})
	return ids
}

// nodeIdentity is the key of a process, and what the tables say about that process.
type nodeIdentity struct {
	cert *x509.Certificate // only the key in it
	key  string            // id in the tables
	host string            // that it publishes
	code string            // its measurement
}

// newIdentity makes a key from a random number. Go's own functions ignore the source of randomness.
func newIdentity(random uint64) nodeIdentity {
	number := sha256.Sum256(binary.BigEndian.AppendUint64(nil, random))
	number[0] = 0 // it is now less than the order of the curve
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), number[:])
	if err != nil {
		panic(err)
	}
	spki, err := keys.MarshalSPKI(&key.PublicKey)
	if err != nil {
		panic(err)
	}
	return nodeIdentity{
		cert: &x509.Certificate{PublicKey: &key.PublicKey, RawSubjectPublicKeyInfo: spki},
		key:  keys.NodeID(spki), code: tables.VirtualMeasurement,
	}
}

// hostData is the same on all machines.
var hostData = strings.Repeat("0", 64)

// evidence accepts that of virtual nodes.
var evidence = attest.Registry{attest.FormatVirtual: virtual.Verifier{}}

// nodeRow returns the node's row, as it asks for it.
func (i *nodeIdentity) nodeRow(status tables.NodeStatus) tables.NodeInfo {
	data := attest.BindKey(i.cert.RawSubjectPublicKeyInfo)
	quote, err := jsondoc.Marshal(tables.VirtualQuote{
		HostData: hostData, Measurement: i.code, ReportData: data[:],
	})
	if err != nil {
		panic(err)
	}
	return tables.NodeInfo{
		Status: status, PublicKey: string(keys.PublicPEM(i.cert.RawSubjectPublicKeyInfo)),
		CodeDigest: membership.CodeDigest(&attest.Claims{
			Format: attest.FormatVirtual, Measurement: i.code,
		}),
		NodeToNodeInterface: fmt.Appendf(nil, `{"bind_address":"%s:1"}`, i.host),
		QuoteInfo:           tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: quote},
	}
}

// setStatus gives a node a status. It adds the node's row if there is none.
func (w *world) setStatus(tx *kv.Tx, id uint64, status tables.NodeStatus) {
	n := w.byID[id]
	row, ok, err := tables.Nodes.Get(tx, n.key)
	if !ok {
		row = n.nodeRow(status)
	}
	row.Status = status
	if err == nil {
		err = tables.Nodes.Put(tx, n.key, row)
	}
	if err != nil {
		w.failf("the row of %s: %v", n, err)
	}
}

// membershipAdapter gives package membership what it needs of a running node.
type membershipAdapter struct{ *node }

// CanReplicate implements membership.Sequencer. The first transaction is the operator's.
func (s membershipAdapter) CanReplicate() bool {
	return s.core.Role().Serving && s.core.Last() != s.w.origin
}

// Committed implements membership.Sequencer.
func (s membershipAdapter) Committed() ledger.TxID { return s.core.Committed() }

// Begin implements membership.Sequencer.
func (s membershipAdapter) Begin() *kv.Tx { return s.store.Begin() }

func (s membershipAdapter) appliedGroup() membership.Group { return s.core.Group() }

// submitTx sequences a transaction and releases it.
func (s membershipAdapter) submitTx(tx *kv.Tx) (ledger.TxID, error) {
	defer tx.Release()
	return s.w.sequenceTx(s.node, tx, core.Request{CaughtUp: s.w.caughtUp})
}

// completeRetirements marks nodes that are retired permanently as removable: the group that
// committed their retirement does not need them (I16).
func (w *world) completeRetirements(l *node) bool {
	if w.stranding != nil || !w.operator.anyHasStatus(retired) {
		return false
	}
	s, before := membershipAdapter{l}, l.core.Last()
	_, err := membership.NewRetirer(membership.Retirer{
		Ledger: s, Submit: s.submitTx, Group: s.appliedGroup, Log: slog.New(slog.DiscardHandler),
	}).Complete()
	return err == nil && l.core.Last() != before
}
