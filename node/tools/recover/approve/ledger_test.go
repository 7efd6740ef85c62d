package approve

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/witness"
	"concordat/node/attest"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// service is a ledger in memory, with the keys that sign it. Its methods return a changed copy.
type service struct {
	t           *testing.T
	id, node    *pki.Identity
	secret      *secret.Secret
	view        uint64
	raw         [][]byte        // the entries, from 1 on
	tree, peaks merkle.Frontier // over everything, and before the last signature
	leaves      []ledger.Digest // after peaks
}

// found returns a service whose members list one program.
func found(t *testing.T, listed *attest.Claims) service {
	s := service{t: t, tree: merkle.New(), leaves: []ledger.Digest{{}}}
	return s.withNewKeys().commit(
		row(tables.VirtualHosts.Name, listed.HostData, make([]byte, 8)),
		row(tables.VirtualMeasure.Name, listed.Measurement, []byte(`"`+tables.AllowedToJoin+`"`)))
}

func (s service) withNewKeys() service {
	s.id = pki.Service(s.t, keys.ValidForDays(time.Now().Add(-time.Hour), 1))
	s.node = s.id.Endorse(s.t, pki.Key(s.t), keys.CertValidity(s.id.Cert))
	s.secret, s.view = fixture.Must(secret.Generate(rand.Reader))(s.t), s.view+2
	return s
}

// recovered returns a successor, whose last transaction but one is its first.
func (s service) recovered() service { return s.withNewKeys().grown() }

// grown adds a transaction that no other ledger has.
func (s service) grown() service { return s.commit(row("public:notes", rand.Text(), []byte("1"))) }

func row(table, key string, value []byte) ledger.MapWrites {
	return ledger.MapWrites{Name: table, Writes: []ledger.Write{{Key: []byte(key), Value: value}}}
}

func (s service) next() ledger.TxID { return ledger.TxID{View: s.view, Seqno: s.tree.Size()} }

func (s service) add(ws ...ledger.MapWrites) service {
	raw, _, leaf, err := ledger.AppendEntry(nil, s.next(), 0, ledger.Digest{}, ws, s.secret)
	fixture.Check(s.t, err)
	s.tree.Append(leaf)
	s.raw, s.leaves = append(slices.Clip(s.raw), raw), append(slices.Clip(s.leaves), leaf)
	return s
}

// commit adds a transaction and its signature.
func (s service) commit(ws ...ledger.MapWrites) service {
	s = s.add(ws...)
	root := s.tree.Root()
	own := &receipt.NodeSignature{
		Cert: string(s.node.PEM), NodeID: s.node.Key.ID(), Root: root, TxID: s.next(),
		Signature: fixture.Must(s.node.Key.SignDigestDER(rand.Reader, root[:]))(s.t),
	}
	signed := fixture.Must(cose.SignRoot(rand.Reader, s.id.Key,
		cose.RootHeader{TxID: s.next()}, root))(s.t)
	table := merkle.MarshalTable(s.peaks.Size(), s.peaks, s.leaves)
	s.peaks, s.leaves = s.tree, nil
	return s.add(row(receipt.COSESignaturesTable, ledger.SingleKey, receipt.MarshalCOSERow(signed)),
		row(receipt.SignaturesTable, ledger.SingleKey, own.Marshal()),
		row(receipt.TreeTable, ledger.SingleKey, table))
}

// fromEnd returns the last signature for 0, and the transaction before it for 1.
func (s service) fromEnd(i int) *ledger.Entry {
	return fixture.Must(ledger.ParseEntry(s.raw[len(s.raw)-1-i]))(s.t)
}

func (s service) edges() merkle.Edges {
	return witness.LedgerEdges(func(from ledger.Seqno, f func(*ledger.Entry) error) (err error) {
		for i := len(s.raw) - int(from); i >= 0 && err == nil; i-- {
			err = f(s.fromEnd(i))
		}
		return err
	})
}

// receipt returns that of the transaction before the last signature.
func (s service) receipt() []byte {
	e := s.fromEnd(1)
	c := fixture.Must(receipt.ParseCovering(s.fromEnd(0).Public.Writes))(s.t)
	evidence := ledger.CommitEvidence(e.ID(), s.secret.CommitNonce(e.ID()))
	return fixture.Must(receipt.Build(e, evidence, c, nil))(s.t).Marshal()
}

// writeCopy gives a follower's folder this ledger.
func (s service) writeCopy(dir string) {
	dir = filepath.Join(dir, "ledger")
	fixture.Check(s.t, os.RemoveAll(dir))
	w := fixture.Must(chunk.Open(dir, chunk.Options{NoSync: true}))(s.t)
	for _, raw := range s.raw {
		fixture.Check(s.t, w.Append(raw))
	}
	fixture.Check(s.t, w.Close())
}

// writeFollower makes a folder that of a follower which has verified this ledger.
func (s service) writeFollower(dir string) {
	s.writeCopy(dir)
	root := fixture.Must(witness.New(s.fromEnd(0), string(s.id.PEM), s.edges()))(s.t)
	file := memdir.In(dir).File()
	fixture.Check(s.t, os.MkdirAll(filepath.Dir(file), 0o755))
	fixture.Write(s.t, file, fixture.Must(root.WithReceipt(s.receipt()))(s.t).Marshal())
}
