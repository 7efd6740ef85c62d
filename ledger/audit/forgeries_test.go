package audit

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
)

var update = flag.Bool("update", false, "write the forged ledgers of tests/vectors again")

// forgery is a ledger without a fault, written without the keys of the service whose certificate
// comes with it.
type forgery struct {
	name, cause string
	// node: the writer had the key of one node of the service.
	node bool
	// write returns the ledger and the certificate that the auditor trusts.
	write func(t *testing.T) (*ledgerForge, []byte)
}

var forgeries = []forgery{
	{"node-of-ccf-1", "nothing shows that the node which signed last is one of the service", false,
		func(t *testing.T) (*ledgerForge, []byte) {
			f := newImpostor(t)
			f.signByNode()
			f.addDataEntry()
			f.signByNode()
			return f, f.serviceCert
		}},
	{"cose-by-a-stranger", "not by the service key", false, func(t *testing.T) (*ledgerForge, []byte) {
		f := newImpostor(t)
		f.addDataEntry()
		f.sign(nil) // with a service key of the forger's own
		return f, f.serviceCert
	}},
	{"recovered-as-the-service", "has signed nothing yet", false,
		func(t *testing.T) (*ledgerForge, []byte) {
			f := newForge(t)
			f.addDataEntry()
			f.sign(nil)
			f.pretendRecovery(newForge(t).serviceCert)
			return f, f.serviceCert
		}},
	{"recovered-as-the-service-and-signed", "whose certificate is not by the service in force",
		false, func(t *testing.T) (*ledgerForge, []byte) {
			f := newForge(t)
			f.addDataEntry()
			f.sign(nil)
			f.pretendRecovery(newForge(t).serviceCert)
			f.addDataEntry()
			f.signByNode()
			return f, f.serviceCert
		}},
	{"recovered-with-a-node-of-ccf-1",
		"nothing shows that the node which signed last is one of the service", false,
		func(t *testing.T) (*ledgerForge, []byte) {
			f := newForge(t)
			f.sign(nil)
			f.node = fixture.Must(keys.Generate(f.curve, rand.Reader))(t)
			f.pretendRecovery(newForge(t).serviceCert, f.selfSigned())
			f.addDataEntry()
			f.signByNode()
			return f, f.serviceCert
		}},
	{"recovered-by-a-stranger", "the certificate given is of service", false,
		func(t *testing.T) (*ledgerForge, []byte) {
			f := newForge(t)
			f.addDataEntry()
			f.sign(nil)
			trusted := f.serviceCert
			f.recoverService(nil)
			f.sign(nil)
			return f, trusted
		}},
	{"key-of-one-node", "a node alone signed last, and not the service itself", true,
		func(t *testing.T) (*ledgerForge, []byte) {
			f := newForge(t)
			f.signByNode()
			f.addDataEntry()
			f.signByNode()
			return f, f.serviceCert
		}},
	{"key-of-one-node-after-true-entries", "the service itself signed up to 2.3 only", true,
		func(t *testing.T) (*ledgerForge, []byte) {
			f := newForge(t)
			f.addDataEntry()
			f.sign(nil)
			f.addDataEntry()
			f.signByNode()
			return f, f.serviceCert
		}},
	{"old-signature-of-the-service", "its COSE signature says it is of 2.2", true,
		func(t *testing.T) (*ledgerForge, []byte) {
			f := newForge(t)
			var old []byte
			f.sign(func(v *signatureRows) { old = v.cose })
			f.addDataEntry()
			f.sign(func(v *signatureRows) { v.cose = old })
			return f, f.serviceCert
		}},
	{"signature-of-another-root", "does not verify", true, func(t *testing.T) (*ledgerForge, []byte) {
		f := newForge(t)
		f.addDataEntry()
		f.sign(func(v *signatureRows) {
			v.cose = fixture.Must(cose.SignRoot(rand.Reader, f.service,
				cose.RootHeader{TxID: v.row.TxID}, ledger.Digest{1}))(t)
		})
		return f, f.serviceCert
	}},
}

// TestForgeries: an audit never takes a forged ledger for that of the service, whole or in part,
// and it names the cause. What the key of one node can forge passes only if the auditor accepts
// signatures of nodes, and then the report says so.
func TestForgeries(t *testing.T) {
	for _, c := range forgeries {
		f, trusted := c.write(t)
		dir := f.writeDir()
		o := Options{ServiceCert: trusted}
		r := mustVerify(t, o, dir)
		if r.OK() || !hasFinding(r, Invalid, "", c.cause) && !hasFinding(r, Unproven, "", c.cause) {
			t.Errorf("%s: no finding %q in\n%s", c.name, c.cause, r.Summary())
		}
		o.NodeSignatures = true
		if nodes := mustVerify(t, o, dir); nodes.OK() && (!c.node || nodes.SignedBy != ByNode) {
			t.Errorf("%s passes where nodes suffice:\n%s", c.name, nodes.Summary())
		}
		o = Options{ServiceCert: trusted, Partial: true}
		if part := mustVerify(t, o, f.writeDirWithoutFirst()); part.OK() {
			t.Errorf("%s passes without its first entry:\n%s", c.name, part.Summary())
		}
		if r.Altered() {
			continue
		}
		if p := mustVerify(t, Options{}, dir).Point; p != nil &&
			roundTripPoint(t, p).Belongs(trusted, false) == nil {
			t.Errorf("%s: a backup would take it for the service's", c.name)
		}
	}
}

// TestForgeriesAreVectors keeps the same ledgers in a file, to test every command that judges a
// ledger.
func TestForgeriesAreVectors(t *testing.T) {
	if *update {
		writeForgeries(t)
	}
	kept := fixture.ForgedLedgers(t)
	if len(kept) != len(forgeries) {
		t.Fatalf("%d forgeries are kept, %d are known: run this test with -update",
			len(kept), len(forgeries))
	}
	for i, k := range kept {
		dir, _ := k.Folders(t)
		r := mustVerify(t, Options{ServiceCert: k.ServiceCert}, dir)
		if k.Name != forgeries[i].name || k.Cause != forgeries[i].cause || r.OK() ||
			!hasFinding(r, Invalid, "", k.Cause) && !hasFinding(r, Unproven, "", k.Cause) {
			t.Errorf("%s: no finding %q in\n%s", k.Name, k.Cause, r.Summary())
		}
	}
}

func writeForgeries(t *testing.T) {
	var list []fixture.Forged
	for _, c := range forgeries {
		f, trusted := c.write(t)
		k := fixture.Forged{
			Name: c.name, Cause: c.cause, ServiceCert: trusted, Files: map[string][]byte{},
		}
		for _, path := range glob(t, f.writeDir(), "*") {
			k.Files[filepath.Base(path)] = fixture.File(t, path)
		}
		list = append(list, k)
	}
	writeFile(t, fixture.ForgedFile(t), append(fixture.Must(json.MarshalIndent(list, "", " "))(t),
		'\n'))
}

// newImpostor begins a ledger that names a service without having its keys. Its node has a
// certificate of its own, as nodes of CCF 1 had.
func newImpostor(t *testing.T) *ledgerForge {
	f := newForge(t)
	f.out, f.starts, f.leaves, f.id.Seqno, f.tree = nil, nil, []ledger.Digest{{}}, 0, merkle.New()
	f.serviceCert = newForge(t).serviceCert
	f.add(writeRow(serviceInfoTable, ledger.SingleKey, f.serviceInfoRow(statusOpening)),
		f.selfSigned(),
		writeRow(serviceConfigTable, ledger.SingleKey, `{"recovery_threshold":1}`))
	return f
}

// selfSigned returns the row of the forger's node, with its own certificate.
func (f *ledgerForge) selfSigned() ledger.MapWrites {
	f.nodeCert = fixture.Must(keys.NodeSelfCert(rand.Reader, f.node, "CN=N", nil, f.window))(f.t)
	info := fixture.Must(json.Marshal(map[string]string{
		"status": "Trusted", "cert": string(f.nodeCert),
	}))(f.t)
	return writeRow(nodesInfoTable, f.node.ID(), string(info))
}

// pretendRecovery adds the service of another certificate as the next one, without its key.
func (f *ledgerForge) pretendRecovery(cert []byte, more ...ledger.MapWrites) {
	old := fixture.Must(json.Marshal(string(f.serviceCert)))(f.t)
	f.id.View += 2
	f.create, f.recoveries, f.serviceCert = fmt.Sprintf("%d.%d", f.id.View, f.id.Seqno+1),
		f.recoveries+1, cert
	f.add(append(more, writeRow(serviceInfoTable, ledger.SingleKey,
		f.serviceInfoRow(statusRecovering)),
		writeRow(previousIdentityTable, ledger.SingleKey, string(old)),
		writeRow(lastSignedRootTable, ledger.SingleKey, `"`+f.root.Hex()+`"`))...)
}

// signByNode appends a signature transaction without the service's own signature.
func (f *ledgerForge) signByNode() {
	v := f.signatureTables()
	f.root, f.ends = f.tree.Root(), f.id.Seqno+1
	f.add(writeRow(receipt.SignaturesTable, ledger.SingleKey, string(v.row.Marshal())),
		writeRow(receipt.TreeTable, ledger.SingleKey, string(v.tree)))
}

// writeDir returns the ledger as a node leaves it: a committed chunk up to the last signature, and
// an open one with the entries after it.
func (f *ledgerForge) writeDir() string { return f.writeChunks(0) }

// writeDirWithoutFirst returns the same, with the first entry archived elsewhere.
func (f *ledgerForge) writeDirWithoutFirst() string { return f.writeChunks(1) }

func (f *ledgerForge) writeChunks(skip int) string {
	dir, signed := f.t.TempDir(), int(f.ends)
	end := uint32(fileHeaderSize + len(f.out))
	if signed < len(f.starts) {
		end = f.starts[signed]
		writeFile(f.t, filepath.Join(dir, fmt.Sprintf("ledger_%d", signed+1)),
			append(make([]byte, fileHeaderSize), f.out[end-fileHeaderSize:]...))
	}
	from := f.starts[skip]
	b := binary.LittleEndian.AppendUint64(nil, uint64(fileHeaderSize+end-from))
	b = append(b, f.out[from-fileHeaderSize:end-fileHeaderSize]...)
	for _, start := range f.starts[skip:signed] {
		b = binary.LittleEndian.AppendUint32(b, fileHeaderSize+start-from)
	}
	writeFile(f.t, filepath.Join(dir, fmt.Sprintf("ledger_%d-%d.committed", skip+1, signed)), b)
	return dir
}
