package backup

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/snapshotfile"
)

// testLedger is a test ledger that is consistent in itself, by an unknown service. Each signature
// ends a chunk.
type testLedger struct {
	testing.TB
	service, node         *keys.PrivateKey
	serviceCert, nodeCert []byte
	window                keys.Validity
	secret                *secret.Secret
	id                    ledger.TxID
	tree, peaks           merkle.Frontier // over everything, and up to the last signature
	leaves                []ledger.Digest // after the last signature
	from                  ledger.Seqno
	files                 *chunk.Writer
	keepsOpen             bool   // signatures end no chunk
	dir                   string // with the folders ledger and snapshots
}

// newTestLedger is a service without an entry. newTestLedgerOn chooses the curve of its keys.
func newTestLedger(t testing.TB) *testLedger { return newTestLedgerOn(t, elliptic.P384()) }

func newTestLedgerOn(t testing.TB, curve elliptic.Curve) *testLedger {
	w := &testLedger{
		TB: t, window: keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365),
		secret: fixture.Must(secret.Generate(rand.Reader))(t),
		id:     ledger.TxID{View: 2}, tree: merkle.New(),
		leaves: []ledger.Digest{{}}, dir: t.TempDir(),
	}
	w.service, w.node = fixture.Must(keys.Generate(curve, rand.Reader))(t),
		fixture.Must(keys.Generate(curve, rand.Reader))(t)
	w.serviceCert = fixture.Must(keys.ServiceCert(rand.Reader, w.service, "CN=S", w.window))(t)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, w.node, "CN=N", nil))(t)
	w.nodeCert = fixture.Must(keys.EndorseNode(rand.Reader, csr,
		keys.Issuer{Key: w.service, Cert: fixture.Must(keys.ParseCertPEM(w.serviceCert))(t)},
		w.window))(t)
	w.files = fixture.Must(chunk.Open(filepath.Join(w.dir, ledgerFolder),
		chunk.Options{NoSync: true}))(t)
	t.Cleanup(func() { _ = w.files.Close() })
	return w
}

// startedTestLedger is a service with its first entry.
func startedTestLedger(t testing.TB) *testLedger { return newTestLedger(t).begin() }

func (w *testLedger) begin() *testLedger {
	w.Helper()
	w.add(0, ledger.Digest{}, row(serviceInfo, ledger.SingleKey,
		w.info(w.serviceCert, "Opening", "2.1", 0)),
		row(nodesInfo, w.node.ID(), `{"status":"Trusted"}`),
		row("public:ccf.gov.nodes.endorsed_certificates", w.node.ID(), string(w.nodeCert)),
		row("public:ccf.gov.service.config", ledger.SingleKey, `{"recovery_threshold":1}`))
	return w
}

// Tables in which a service describes itself.
const (
	serviceInfo = "public:ccf.gov.service.info"
	nodesInfo   = "public:ccf.gov.nodes.info"
)

func (w *testLedger) info(cert []byte, status, create string, recoveries int) string {
	return string(fixture.Must(json.Marshal(map[string]any{
		"cert": string(cert), "status": status, "current_service_create_txid": create,
		"recovery_count": recoveries,
	}))(w))
}

func row(table, key, value string) ledger.MapWrites {
	return ledger.MapWrites{Name: table, Writes: []ledger.Write{{
		Key: []byte(key), Value: []byte(value),
	}}}
}

func (w *testLedger) add(flags ledger.Flags, claims ledger.Digest, maps ...ledger.MapWrites) {
	w.Helper()
	slices.SortFunc(maps, func(a, b ledger.MapWrites) int {
		return strings.Compare(a.Name, b.Name)
	})
	w.id.Seqno++
	raw, _, leaf, err := ledger.AppendEntry(nil, w.id, flags, claims, maps, w.secret)
	if err == nil {
		err = w.files.Append(raw)
	}
	fixture.Check(w, err)
	w.tree.Append(leaf)
	w.leaves = append(w.leaves, leaf)
}

func (w *testLedger) data() { w.add(0, ledger.Digest{}, row("public:records", "k", "v")) }

// sign appends a signature by the node and, if service is set, by the service.
func (w *testLedger) sign(service bool) {
	w.Helper()
	before, peaks, leaves, from := w.tree, w.peaks, w.leaves, w.from
	id, root := ledger.TxID{View: w.id.View, Seqno: w.id.Seqno + 1}, w.tree.Root()
	own := &receipt.NodeSignature{
		Cert: string(w.nodeCert), NodeID: w.node.ID(), Root: root, TxID: id,
		Signature: fixture.Must(w.node.SignDigestDER(rand.Reader, root[:]))(w),
	}
	maps := []ledger.MapWrites{
		row(receipt.SignaturesTable, ledger.SingleKey, string(own.Marshal())),
		row(receipt.TreeTable, ledger.SingleKey, string(merkle.MarshalTable(from, peaks, leaves))),
	}
	if service {
		signed := fixture.Must(cose.SignRoot(rand.Reader, w.service,
			cose.RootHeader{TxID: id, IssuedAt: 1}, root))(w)
		maps = append(maps, row(receipt.COSESignaturesTable, ledger.SingleKey,
			string(receipt.MarshalCOSERow(signed))))
	}
	w.leaves = nil
	flags := ledger.FlagChunkAfter
	if w.keepsOpen {
		flags = 0
	}
	w.add(flags, ledger.Digest{}, maps...)
	w.peaks, w.from = before, id.Seqno
	fixture.Check(w, w.files.Commit(id.Seqno))
}

// snapshot makes a snapshot file at the last signature, with a receipt that claims that the next
// entry proves it. Anybody with a node's key can make such a file.
func (w *testLedger) snapshot(content string) (name snapshot.Name, digest ledger.Digest,
	file []byte) {
	w.Helper()
	name = snapshot.Name{Seqno: w.id.Seqno, Evidence: w.id.Seqno + 1, Committed: true}
	sealed := fixture.Must(snapshotfile.Seal(&snapshot.State{
		Seqno: name.Seqno, Views: []ledger.Seqno{1, 1},
		Maps: []snapshot.Map{{
			Name: "public:records", Version: 1,
			Items: []snapshot.Item{{Key: []byte("k"), Value: []byte(content), Version: 1}},
		}},
	}, nil, w.secret))(w)
	digest = fixture.Must(snapshot.Parse(sealed))(w).Digest()
	r := &receipt.Receipt{Cert: string(w.nodeCert), NodeID: w.node.ID(),
		Components: &receipt.Components{
			CommitEvidence: "ce:" + ledger.TxID{View: w.id.View, Seqno: name.Evidence}.String() +
				":" +
				strings.Repeat("0", 64), Claims: &digest,
		}}
	root := r.Root()
	r.Signature = fixture.Must(w.node.SignDigestDER(rand.Reader, root[:]))(w)
	return name, digest, append(sealed, r.Marshal()...)
}

// asRecorded returns the ledger in the form of a recorded service, with the certificate that an
// auditor trusts.
func (w *testLedger) asRecorded(cert []byte) recordedService {
	return recordedService{
		"written", filepath.Join(w.dir, ledgerFolder), filepath.Join(w.dir, snapshotFolder), cert,
	}
}
