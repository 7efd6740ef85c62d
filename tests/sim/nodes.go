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
	pending = string(tables.NodePending)
	trusted = string(tables.NodeTrusted)
	retired = string(tables.NodeRetired)
	gone    = "Gone" // retired, and a group without it has committed that
)

func statusOf(row *tables.NodeInfo) string {
	if row.Status == tables.NodeRetired && row.RetiredCommitted {
		return gone
	}
	return string(row.Status)
}

// nodeRows calls f for each row of the table of nodes in a write set.
func nodeRows(ws ledger.WriteSet, f func(id uint64, status string)) {
	m, _ := ws.Map(tables.NodesInfo)
	for _, x := range m.Writes {
		var row tables.NodeInfo
		if err := jsondoc.Unmarshal(x.Value, &row); err != nil {
			panic(err)
		}
		id, _ := membership.RaftID(string(x.Key))
		f(id, statusOf(&row))
	}
}

// changes returns the changes of voters in a write set.
func changes(ws ledger.WriteSet) (list []core.NodeChange) {
	for _, c := range membership.Changes(ws) {
		list = append(list, core.NodeChange{ID: c.RaftID, Voter: c.Voter()})
	}
	return list
}

// voters returns the trusted nodes in a node's newest state.
func (n *node) voters() (ids []uint64) {
	tx := n.store.Begin()
	defer tx.Release()
	tables.Nodes.Readable(tx, func(key string, row tables.NodeInfo) {
		if row.Status == tables.NodeTrusted {
			id, _ := membership.RaftID(key)
			ids = append(ids, id)
		}
	})
	return ids
}

// identity is the key of a process, and what the tables say about that process.
type identity struct {
	cert *x509.Certificate // only the key in it
	key  string            // id in the tables
	host string            // that it publishes
	code string            // its measurement
}

// newIdentity makes a key from a random number. Go's own functions ignore the source of randomness.
func newIdentity(random uint64) identity {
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
	return identity{
		cert: &x509.Certificate{PublicKey: &key.PublicKey, RawSubjectPublicKeyInfo: spki},
		key:  keys.NodeID(spki), code: tables.VirtualMeasurement,
	}
}

// hostData is the same on all machines.
var hostData = strings.Repeat("0", 64)

// evidence accepts that of virtual nodes.
var evidence = attest.Registry{attest.FormatVirtual: virtual.Verifier{}}

// row returns the node's row, as it asks for it.
func (i *identity) row(status tables.NodeStatus) tables.NodeInfo {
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
		row = n.row(status)
	}
	row.Status = status
	if err == nil {
		err = tables.Nodes.Put(tx, n.key, row)
	}
	if err != nil {
		w.finding("the row of %s: %v", n, err)
	}
}

// seat is what the code of package node needs of a node that takes part.
type seat struct{ *node }

// CanReplicate implements membership.Sequencer. The first transaction is the operator's.
func (s seat) CanReplicate() bool {
	return s.core.Role().Serving && s.core.Last() != s.w.origin
}

// Committed implements membership.Sequencer.
func (s seat) Committed() ledger.TxID { return s.core.Committed() }

// Begin implements membership.Sequencer.
func (s seat) Begin() *kv.Tx { return s.store.Begin() }

func (s seat) group() membership.Group { return s.core.Group() }

// submit sequences a transaction and releases it.
func (s seat) submit(tx *kv.Tx) (ledger.TxID, error) {
	defer tx.Release()
	return s.w.sequence(s.node, tx, core.Request{Caught: s.w.caughtUp})
}

// takeOff marks nodes that are retired for good as removable: the group that committed their
// retirement does not need them (I16).
func (w *world) takeOff(l *node) bool {
	if w.strand != nil || !w.group.has(retired) {
		return false
	}
	s, before := seat{l}, l.core.Last()
	_, err := membership.NewRetirer(membership.Retirer{
		Ledger: s, Submit: s.submit, Group: s.group, Log: slog.New(slog.DiscardHandler),
	}).Complete()
	return err == nil && l.core.Last() != before
}
