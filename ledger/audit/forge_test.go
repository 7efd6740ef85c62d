package audit

import (
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// ledgerForge writes ledgers for tests, honest or not.
type ledgerForge struct {
	curve         elliptic.Curve // of the service and its nodes
	t             testing.TB
	service, node *keys.PrivateKey
	serviceCert   []byte
	nodeCert      []byte
	window        keys.Validity
	secret        *secret.Secret
	id            ledger.TxID
	tree          merkle.Frontier
	leaves        []ledger.Digest
	from          uint64
	peaks         merkle.Frontier
	out           []byte
	starts        []uint32
	root          ledger.Digest // the root signed last
	ends          ledger.Seqno  // the seqno of that signature
	create        string
	recoveries    int
}

func newForge(t testing.TB) *ledgerForge { return newForgeOn(t, elliptic.P256()) }

func newForgeOn(t testing.TB, curve elliptic.Curve) *ledgerForge {
	f := &ledgerForge{
		t: t, curve: curve, id: ledger.TxID{View: 2}, tree: merkle.New(),
		window: keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 365),
	}
	f.secret = fixture.Must(secret.Generate(rand.Reader))(t)
	f.newService()
	f.node = fixture.Must(keys.Generate(f.curve, rand.Reader))(t)
	f.nodeCert = f.endorse(f.node)
	f.leaves = []ledger.Digest{{}}
	f.peaks = merkle.Frontier{}
	f.create = "2.1"
	f.add(writeRow(serviceInfoTable, ledger.SingleKey, f.serviceInfoRow(statusOpening)),
		writeRow(nodesInfoTable, f.node.ID(), `{"status":"Trusted"}`),
		writeRow(endorsedCertsTable, f.node.ID(), string(f.nodeCert)),
		writeRow(serviceConfigTable, ledger.SingleKey, `{"recovery_threshold":1}`))
	return f
}

func (f *ledgerForge) newService() {
	f.service = fixture.Must(keys.Generate(f.curve, rand.Reader))(f.t)
	f.serviceCert = fixture.Must(keys.ServiceCert(rand.Reader, f.service, "CN=S", f.window))(f.t)
}

func (f *ledgerForge) endorse(node *keys.PrivateKey) []byte {
	csr := fixture.Must(keys.NodeCSR(rand.Reader, node, "CN=N", nil))(f.t)
	cert := fixture.Must(keys.ParseCertPEM(f.serviceCert))(f.t)
	return fixture.Must(keys.EndorseNode(rand.Reader, csr,
		keys.Issuer{Key: f.service, Cert: cert}, f.window))(f.t)
}

func (f *ledgerForge) serviceInfoRow(status string) string {
	b := fixture.Must(json.Marshal(map[string]any{
		"cert": string(f.serviceCert), "status": status, "current_service_create_txid": f.create,
		"recovery_count": f.recoveries,
	}))(f.t)
	return string(b)
}

func writeRow(table, key, value string) ledger.MapWrites {
	return ledger.MapWrites{Name: table, Writes: []ledger.Write{{
		Key: []byte(key), Value: []byte(value),
	}}}
}

func removeRow(table, key string) ledger.MapWrites {
	return ledger.MapWrites{Name: table, Removes: [][]byte{[]byte(key)}}
}

func (f *ledgerForge) add(maps ...ledger.MapWrites) { f.addWith(0, ledger.Digest{}, maps...) }

func (f *ledgerForge) addWith(flags ledger.Flags, claims ledger.Digest, maps ...ledger.MapWrites) {
	f.t.Helper()
	slices.SortFunc(maps, func(a, b ledger.MapWrites) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
	f.id.Seqno++
	start := len(f.out)
	out, _, leaf, err := ledger.AppendEntry(f.out, f.id, flags, claims, maps, f.secret)
	if err != nil {
		f.t.Fatal(err)
	}
	f.out, f.starts = out, append(f.starts, uint32(fileHeaderSize+start))
	f.tree.Append(leaf)
	f.leaves = append(f.leaves, leaf)
}

// signatureRows are the three values of a signature transaction.
type signatureRows struct {
	row  *receipt.NodeSignature
	cose []byte
	tree []byte
}

// signatureTables makes honest ones for the next entry.
func (f *ledgerForge) signatureTables() signatureRows {
	id := ledger.TxID{View: f.id.View, Seqno: f.id.Seqno + 1}
	root := f.tree.Root()
	sig := fixture.Must(f.node.SignDigestDER(rand.Reader, root[:]))(f.t)
	signed := fixture.Must(cose.SignRoot(rand.Reader, f.service,
		cose.RootHeader{TxID: id, IssuedAt: 1}, root))(f.t)
	return signatureRows{
		row: &receipt.NodeSignature{
			Cert: string(f.nodeCert), NodeID: f.node.ID(), Root: root, TxID: id, Signature: sig,
		},
		cose: signed, tree: merkle.MarshalTable(f.from, f.peaks, f.leaves[f.from:]),
	}
}

// sign appends a signature transaction. change, if given, spoils it first.
func (f *ledgerForge) sign(change func(*signatureRows)) {
	v := f.signatureTables()
	if change != nil {
		change(&v)
	}
	f.root, f.ends = f.tree.Root(), f.id.Seqno+1
	f.add(v.maps()...)
}

func (v signatureRows) maps() []ledger.MapWrites {
	list := []ledger.MapWrites{
		writeRow(receipt.COSESignaturesTable, ledger.SingleKey,
			string(receipt.MarshalCOSERow(v.cose))),
		writeRow(receipt.SignaturesTable, ledger.SingleKey, string(v.row.Marshal())),
		writeRow(receipt.TreeTable, ledger.SingleKey, string(v.tree)),
	}
	if v.cose == nil {
		return list[1:]
	}
	return list
}

// addDataEntry appends an ordinary transaction.
func (f *ledgerForge) addDataEntry() {
	f.add(writeRow("records", "k", "v"), writeRow("public:records", "k", "v"))
}

// audit writes the forged entries into one open file, and audits it with everything that an auditor
// may know.
func (f *ledgerForge) audit() *Report {
	f.t.Helper()
	return f.auditWith(Options{
		ServiceCert: f.serviceCert, Secrets: map[ledger.Seqno]*secret.Secret{1: f.secret},
	})
}

func (f *ledgerForge) auditWith(o Options) *Report {
	f.t.Helper()
	dir := f.t.TempDir()
	writeFile(f.t, filepath.Join(dir, "ledger_1"), append(make([]byte, fileHeaderSize), f.out...))
	return mustVerify(f.t, o, dir)
}

func TestHonestLedgerIsAccepted(t *testing.T) {
	f := newForge(t)
	f.sign(nil)
	f.addDataEntry()
	f.sign(nil)
	if r := f.audit(); !r.OK() || r.Signatures != 2 || r.Opened != 4 || len(r.Findings) != 0 {
		t.Fatalf("%s", r.Summary())
	}
	f.addDataEntry()
	if r := f.audit(); !r.OK() || r.Unsigned == nil || r.Unsigned.First.Seqno != 5 {
		t.Fatalf("%s", r.Summary())
	}
}

// TestSignaturesOfCCF2: these name the transaction that was committed at the time, which can be any
// earlier one. They also occur on entries of today's type. In a ledger that ends there no signature
// covers that field.
func TestSignaturesOfCCF2(t *testing.T) {
	for _, c := range []struct {
		view, seqno uint64
		want        bool
	}{
		{2, 1, true}, {2, 3, true}, {1, 3, true}, {3, 3, false}, {2, 4, false}, {0, 3, false}, {2, 0, false},
	} {
		f := newForge(t)
		f.addDataEntry()
		f.addDataEntry()
		f.sign(func(v *signatureRows) {
			v.cose, v.row.CommitView, v.row.CommitSeqno = nil, c.view, c.seqno
		})
		r := f.auditWith(Options{ServiceCert: f.serviceCert})
		if got := !hasFinding(r, Invalid, "", "committed transaction"); got != c.want ||
			c.want && !hasUncovered(r, uncoveredCommit) {
			t.Errorf("%d.%d: taken: %v\n%s", c.view, c.seqno, got, r.Summary())
		}
	}
}

func hasUncovered(r *Report, what string) bool {
	return slices.ContainsFunc(r.Uncovered, func(u Uncovered) bool { return u.What == what })
}

// TestForgedSignatures has one line for each forgery in a signature transaction.
func TestForgedSignatures(t *testing.T) {
	const notGiven = "not one that the ledger gave"
	stranger := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	for name, c := range map[string]struct {
		want   string
		change func(f *ledgerForge, v *signatureRows)
	}{
		"root": {"does not verify", func(_ *ledgerForge, v *signatureRows) { v.row.Root[0] ^= 1 }},
		"other root, signed": {"its tree leads to root", func(f *ledgerForge, v *signatureRows) {
			v.row.Root[0] ^= 1
			v.row.Signature = fixture.Must(f.node.SignDigestDER(rand.Reader, v.row.Root[:]))(t)
		}},
		"node": {"not part of the service", func(_ *ledgerForge, v *signatureRows) { v.row.NodeID = stranger.ID() }},
		"node key": {"does not verify", func(f *ledgerForge, v *signatureRows) {
			v.row.Signature = fixture.Must(stranger.SignDigestDER(rand.Reader, v.row.Root[:]))(t)
		}},
		"certificate of another node": {notGiven, func(f *ledgerForge, v *signatureRows) {
			v.row.Cert = string(f.endorse(stranger))
			v.row.Signature = fixture.Must(stranger.SignDigestDER(rand.Reader, v.row.Root[:]))(t)
		}},
		"certificate by another service": {notGiven, func(f *ledgerForge, v *signatureRows) {
			v.row.Cert = string(newForge(t).endorse(f.node))
		}},
		"certificate in other bytes": {notGiven, func(_ *ledgerForge, v *signatureRows) {
			v.row.Cert += "\n"
		}},
		"no certificate": {notGiven, func(_ *ledgerForge, v *signatureRows) { v.row.Cert = "x" }},
		"signature's id": {"its signature says it is of 2.9",
			func(_ *ledgerForge, v *signatureRows) {
				v.row.TxID.Seqno = 9
			}},
		"unused field": {"that are zero", func(_ *ledgerForge, v *signatureRows) {
			v.row.CommitSeqno = 1
		}},
		"COSE key": {"not by the service key", func(f *ledgerForge, v *signatureRows) {
			v.cose = fixture.Must(cose.SignRoot(rand.Reader, stranger,
				cose.RootHeader{TxID: v.row.TxID}, v.row.Root))(t)
		}},
		"COSE id": {"COSE signature says it is of 2.9", func(f *ledgerForge, v *signatureRows) {
			v.cose = fixture.Must(cose.SignRoot(rand.Reader, f.service,
				cose.RootHeader{TxID: ledger.TxID{View: 2, Seqno: 9}}, v.row.Root))(t)
		}},
		"COSE root": {"does not verify", func(f *ledgerForge, v *signatureRows) {
			v.cose = fixture.Must(cose.SignRoot(rand.Reader, f.service,
				cose.RootHeader{TxID: v.row.TxID}, ledger.Digest{1}))(t)
		}},
		"COSE with a receipt in it": {"not written as a service writes it",
			func(_ *ledgerForge, v *signatureRows) {
				p := cose.Proof{CommitEvidence: "ce:2.1:0", Path: []merkle.Step{{}}}
				v.cose = fixture.Must(cose.BuildReceipt(v.cose, p.Marshal()))(t)
			}},
		"tree too short": {"its tree reaches to entry", func(f *ledgerForge, v *signatureRows) {
			v.tree = merkle.MarshalTable(0, merkle.Frontier{}, f.leaves[:len(f.leaves)-1])
		}},
		"tree leaf": {"its tree leads to root", func(_ *ledgerForge, v *signatureRows) {
			v.tree[20] ^= 1
		}},
		"no tree": {"malformed Merkle", func(_ *ledgerForge, v *signatureRows) { v.tree = nil }},
	} {
		f := newForge(t)
		f.addDataEntry()
		f.sign(func(v *signatureRows) { c.change(f, v) })
		if r := f.audit(); r.OK() || !hasFinding(r, Invalid, "", c.want) {
			t.Errorf("%s: no finding %q in\n%s", name, c.want, r.Summary())
		}
	}
}

// TestForgedHistories has one line for each false history that a faulty signer could sign.
func TestForgedHistories(t *testing.T) {
	stranger := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	node := stranger.ID()
	for name, c := range map[string]struct {
		severity Severity
		want     string
		lie      func(f *ledgerForge)
	}{
		"claims on a signature": {Invalid, "application claims", func(f *ledgerForge) { f.addWith(0, ledger.Digest{1}, f.signatureTables().maps()...) }},
		"private part in a signature": {Invalid, "private part", func(f *ledgerForge) {
			f.add(append(f.signatureTables().maps(), writeRow("records", "k", "v"))...)
		}},
		"more in a signature": {Invalid, "also changes public:records", func(f *ledgerForge) {
			f.add(append(f.signatureTables().maps(), writeRow("public:records", "k", "v"))...)
		}},
		"half a signature": {Invalid, "a part of a signature", func(f *ledgerForge) { f.add(f.signatureTables().maps()[0]) }},
		"chunk end":        {Invalid, "is not a signature transaction", func(f *ledgerForge) { f.addWith(ledger.FlagChunkAfter, ledger.Digest{}, writeRow("r", "k", "v")) }},
		"chunk goes on": {Invalid, "the file goes on", func(f *ledgerForge) {
			f.addWith(ledger.FlagChunkAfter, ledger.Digest{}, f.signatureTables().maps()...)
			f.addDataEntry()
		}},
		"chunk begin": {Invalid, "not the first of its file", func(f *ledgerForge) { f.addWith(ledger.FlagChunkBefore, ledger.Digest{}, writeRow("r", "k", "v")) }},
		"view back": {Invalid, "is below the view", func(f *ledgerForge) {
			f.id.View = 1
			f.addDataEntry()
		}},
		"view by data": {Odd, "first entry of view 3", func(f *ledgerForge) {
			f.id.View = 3
			f.addDataEntry()
		}},
		"seqno":  {Invalid, "its place is that of entry", func(f *ledgerForge) { f.id.Seqno++; f.addDataEntry() }},
		"status": {Invalid, "the service goes from Opening to", func(f *ledgerForge) { f.add(writeRow(serviceInfoTable, ledger.SingleKey, f.serviceInfoRow("Closed"))) }},
		"key": {Invalid, "changes its key without a recovery", func(f *ledgerForge) {
			f.newService()
			f.add(writeRow(serviceInfoTable, ledger.SingleKey, f.serviceInfoRow(statusOpening)))
		}},
		"another start": {Invalid, "another start of the same service", func(f *ledgerForge) {
			f.create = "2.9"
			f.add(writeRow(serviceInfoTable, ledger.SingleKey, f.serviceInfoRow(statusOpening)))
		}},
		"no certificate": {Invalid, "certificate in " + serviceInfoTable, func(f *ledgerForge) {
			f.add(writeRow(serviceInfoTable, ledger.SingleKey, `{"cert":"x","status":"Open"}`))
		}},
		"no JSON":        {Invalid, "does not hold the JSON", func(f *ledgerForge) { f.add(writeRow(serviceInfoTable, ledger.SingleKey, `{`)) }},
		"node status":    {Invalid, "has status", func(f *ledgerForge) { f.add(writeRow(nodesInfoTable, node, `{"status":"Chief"}`)) }},
		"node row":       {Invalid, "is not the JSON it should be", func(f *ledgerForge) { f.add(writeRow(nodesInfoTable, node, `[`)) }},
		"node removed":   {Invalid, "which is still trusted", func(f *ledgerForge) { f.add(removeRow(nodesInfoTable, f.node.ID())) }},
		"node not there": {Odd, "which is not there", func(f *ledgerForge) { f.add(removeRow(nodesInfoTable, node)) }},
		"foreign node certificate": {Invalid, "not signed by the service", func(f *ledgerForge) {
			f.add(writeRow(endorsedCertsTable, node, string(newForge(t).endorse(stranger))))
		}},
		"certificate of another node": {Invalid, "is of node", func(f *ledgerForge) { f.add(writeRow(endorsedCertsTable, f.node.ID(), string(f.endorse(stranger)))) }},
		"pending node signs": {Invalid, "which is Pending", func(f *ledgerForge) {
			f.add(writeRow(nodesInfoTable, node, `{"status":"Pending"}`),
				writeRow(endorsedCertsTable, node, string(f.endorse(stranger))))
			f.node, f.nodeCert = stranger, f.endorse(stranger)
			f.sign(nil)
		}},
		"evidence of nothing": {Invalid, "no signature transaction before it",
			func(f *ledgerForge) {
				d := ledger.Digest{7}
				f.addWith(0, d, writeRow(snapshot.EvidenceTable, ledger.SingleKey,
					string(snapshot.Evidence{Hash: d, Version: 1}.Marshal())))
			}},
		"evidence without claim": {Invalid, "but claims", func(f *ledgerForge) {
			f.add(writeRow(snapshot.EvidenceTable, ledger.SingleKey,
				string(snapshot.Evidence{Hash: ledger.Digest{7}, Version: 2}.Marshal())))
		}},
		"secret of nowhere": {Invalid, "where none began", func(f *ledgerForge) { f.add(writeRow(historicalSecretsTable, ledger.SingleKey, `{"next_version":77}`)) }},
		"no secret":         {Invalid, "holds nothing", func(f *ledgerForge) { f.add(writeRow(historicalSecretsTable, ledger.SingleKey, `{}`)) }},
		"short secret": {Invalid, "is not 60 bytes", func(f *ledgerForge) {
			f.add(writeRow(historicalSecretsTable, ledger.SingleKey,
				`{"previous_ledger_secret":{"encrypted_data":"AAAA","version":1}}`))
		}},
		"short wrapped secret": {Invalid, "is not 60 bytes", func(f *ledgerForge) {
			f.add(writeRow(recoverySharesTable, ledger.SingleKey,
				`{"encrypted_shares":{},"wrapped_latest_ledger_secret":"AAAA"}`))
		}},
		"secret to a stranger": {Odd, "never trusted", func(f *ledgerForge) {
			f.add(writeRow(encryptedSecretsTable, ledger.SingleKey,
				`{"`+node+`":[{"encrypted_secret":"AA==","version":null}]}`))
		}},
	} {
		f := newForge(t)
		f.sign(nil)
		c.lie(f)
		f.sign(nil)
		r := f.audit()
		if (c.severity == Invalid) == r.OK() || !hasFinding(r, c.severity, "", c.want) {
			t.Errorf("%s: no finding %q in\n%s", name, c.want, r.Summary())
		}
	}
}

// TestForgedGovernance has one line for each forgery of what members signed.
func TestForgedGovernance(t *testing.T) {
	member := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(),
		"other", keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 9))
	if err != nil {
		t.Fatal(err)
	}
	signed := func(key *keys.PrivateKey, kid string) string {
		b := fixture.Must(cose.SignGov(rand.Reader, key,
			cose.RequestHeader{Kid: kid, Type: cose.TypeProposal, CreatedAt: 1}, []byte("{}")))(t)
		return base64.StdEncoding.EncodeToString(b)
	}
	for name, c := range map[string]struct {
		want string
		act  func(f *ledgerForge, id string, key *keys.PrivateKey)
	}{
		"honest": {"", func(f *ledgerForge, id string, key *keys.PrivateKey) {
			f.add(writeRow(signedGovTable, id, `"`+signed(key, id)+`"`),
				writeRow(proposalsTable, "p", "{}"))
			f.add(writeRow(memberAcksTable, id, `{"state_digest":"","cose_sign1_req":"`+signed(key,
				id)+`"}`))
		}},
		"other signer": {"does not verify", func(f *ledgerForge, id string, _ *keys.PrivateKey) {
			f.add(writeRow(signedGovTable, id, `"`+signed(member, id)+`"`))
		}},
		"other kid": {"is by", func(f *ledgerForge, id string, key *keys.PrivateKey) {
			f.add(writeRow(signedGovTable, id, `"`+signed(key, "x")+`"`))
		}},
		"stranger": {"does not have", func(f *ledgerForge, _ string, key *keys.PrivateKey) {
			f.add(writeRow(signedGovTable, "x", `"`+signed(key, "x")+`"`))
		}},
		"other proposal": {"not the one member",
			func(f *ledgerForge, id string, key *keys.PrivateKey) {
				f.add(writeRow(signedGovTable, id, `"`+signed(key, id)+`"`),
					writeRow(proposalsTable, "p", "{ }"))
			}},
		"not COSE":   {"outer array", func(f *ledgerForge, id string, _ *keys.PrivateKey) { f.add(writeRow(signedGovTable, id, `"AAAA"`)) }},
		"not base64": {"not base64", func(f *ledgerForge, id string, _ *keys.PrivateKey) { f.add(writeRow(signedGovTable, id, `"!"`)) }},
		"not JSON":   {"not a JSON string", func(f *ledgerForge, id string, _ *keys.PrivateKey) { f.add(writeRow(signedGovTable, id, `{`)) }},
		"forged ack": {"does not verify", func(f *ledgerForge, id string, _ *keys.PrivateKey) {
			f.add(writeRow(memberAcksTable, id, `{"cose_sign1_req":"`+signed(member, id)+`"}`))
		}},
		"other's cert": {"is that of", func(f *ledgerForge, id string, _ *keys.PrivateKey) {
			f.add(writeRow(memberCertsTable, id, string(cert)))
		}},
		"no cert": {"the certificate of member", func(f *ledgerForge, id string, _ *keys.PrivateKey) { f.add(writeRow(memberCertsTable, id, "x")) }},
	} {
		f := newForge(t)
		key, text, err := keys.NewIdentity(rand.Reader, elliptic.P256(), "m", f.window)
		if err != nil {
			t.Fatal(err)
		}
		id := keys.CertID(fixture.Must(keys.ParseCertPEM(text))(t).Raw)
		f.add(writeRow(memberCertsTable, id, string(text)))
		c.act(f, id, key)
		f.sign(nil)
		if r := f.audit(); (c.want == "") != r.OK() ||
			c.want != "" && !hasFinding(r, Invalid, "", c.want) {
			t.Errorf("%s: no finding %q in\n%s", name, c.want, r.Summary())
		}
	}
}

// recoverService appends an honest start of a recovered service. change, if given, spoils its
// tables first.
func (f *ledgerForge) recoverService(change func(map[string]string)) {
	old := string(f.serviceCert)
	f.id.View += 2
	f.create, f.recoveries = fmt.Sprintf("%d.%d", f.id.View, f.id.Seqno+1), f.recoveries+1
	f.newService()
	f.node = fixture.Must(keys.Generate(f.curve, rand.Reader))(f.t)
	f.nodeCert = f.endorse(f.node)
	quoted := fixture.Must(json.Marshal(old))(f.t)
	rows := map[string]string{
		serviceInfoTable: f.serviceInfoRow(statusRecovering), previousIdentityTable: string(quoted),
		lastSignedRootTable: `"` + f.root.Hex() + `"`,
	}
	if change != nil {
		change(rows)
	}
	maps := []ledger.MapWrites{
		writeRow(nodesInfoTable, f.node.ID(), `{"status":"Trusted"}`),
		writeRow(endorsedCertsTable, f.node.ID(), string(f.nodeCert)),
	}
	for table, row := range rows {
		maps = append(maps, writeRow(table, ledger.SingleKey, row))
	}
	f.add(maps...)
}

// addEndorsement appends an honest identity endorsement. change, if given, spoils it first.
func (f *ledgerForge) addEndorsement(id cose.Identity, previous *uint64,
	change func(map[string]any)) {
	message := fixture.Must(cose.SignIdentity(rand.Reader, f.service, id))(f.t)
	row := map[string]any{
		"endorsement":             base64.StdEncoding.EncodeToString(message),
		"endorsement_epoch_begin": id.Start.String(),
		"endorsing_key":           base64.StdEncoding.EncodeToString(f.service.SPKI()),
	}
	if !id.End.IsZero() {
		row["endorsement_epoch_end"] = id.End.String()
	}
	if previous != nil {
		row["previous_version"] = *previous
	}
	if change != nil {
		change(row)
	}
	f.add(writeRow(identityTable, ledger.SingleKey, string(fixture.Must(json.Marshal(row))(f.t))))
}

func TestRecoveryTransactions(t *testing.T) {
	for name, c := range map[string]struct {
		want   string
		change func(map[string]string)
	}{
		"honest":             {"", nil},
		"other predecessor":  {"not the certificate of the service before", func(r map[string]string) { r[previousIdentityTable] = `"x"` }},
		"other root":         {"the service before last signed", func(r map[string]string) { r[lastSignedRootTable] = `"00"` }},
		"not a recovery yet": {"changes its key without a recovery", func(r map[string]string) { r[serviceInfoTable] = replaceStatus(r[serviceInfoTable], statusOpen) }},
	} {
		f := newForge(t)
		f.sign(nil)
		f.addDataEntry()
		f.sign(nil)
		f.recoverService(c.change)
		f.sign(nil)
		r := f.audit()
		r.Findings = slices.DeleteFunc(r.Findings, func(x Finding) bool {
			return x.Text == "its GCM tag does not verify with the ledger secret"
		})
		if c.want == "" && len(r.Findings) != 0 ||
			c.want != "" && !hasFinding(r, Invalid, "", c.want) {
			t.Errorf("%s: no finding %q in\n%s", name, c.want, r.Summary())
		}
	}
	f := newForge(t)
	f.sign(nil)
	f.addDataEntry()
	f.recoverService(nil)
	if r := f.audit(); !hasFinding(r, Invalid, "", "after an entry that is not a signature") {
		t.Errorf("a recovery that keeps unsigned entries:\n%s", r.Summary())
	}
}

func replaceStatus(row, status string) string {
	var v map[string]any
	_ = json.Unmarshal([]byte(row), &v)
	v["status"] = status
	b, _ := json.Marshal(v)
	return string(b)
}

func TestIdentityChains(t *testing.T) {
	stranger := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	for name, c := range map[string]struct {
		want   string
		change func(f *ledgerForge, id *cose.Identity, previous *uint64) func(map[string]any)
	}{
		"honest": {"", nil},
		"other key": {"is not of the key", func(_ *ledgerForge, id *cose.Identity,
			_ *uint64) func(map[string]any) {
			id.Key = stranger.SPKI()
			return nil
		}},
		"begin": {"begins at",
			func(_ *ledgerForge, id *cose.Identity, _ *uint64) func(map[string]any) {
				id.Start.Seqno = 2
				return nil
			}},
		"end": {"ends at", func(_ *ledgerForge, id *cose.Identity, _ *uint64) func(map[string]any) { id.End.Seqno--; return nil }},
		"root": {"ends with root",
			func(_ *ledgerForge, id *cose.Identity, _ *uint64) func(map[string]any) {
				id.EndRoot[0] ^= 1
				return nil
			}},
		"pointer": {"does not point to the one before",
			func(_ *ledgerForge, _ *cose.Identity, previous *uint64) func(map[string]any) {
				*previous = 1
				return nil
			}},
		"row": {"its row says", func(*ledgerForge, *cose.Identity, *uint64) func(map[string]any) {
			return func(row map[string]any) { row["endorsement_epoch_begin"] = "2.2" }
		}},
		"not by the service": {"is not by the service",
			func(*ledgerForge, *cose.Identity, *uint64) func(map[string]any) {
				return func(row map[string]any) {
					row["endorsing_key"] = base64.StdEncoding.EncodeToString(stranger.SPKI())
				}
			}},
		"not base64": {"not base64",
			func(*ledgerForge, *cose.Identity, *uint64) func(map[string]any) {
				return func(row map[string]any) { row["endorsement"] = "!" }
			}},
	} {
		f := newForge(t)
		f.sign(nil)
		first := f.service.SPKI()
		f.addEndorsement(cose.Identity{Start: ledger.TxID{View: 2, Seqno: 1}, Key: first}, nil, nil)
		at := f.id.Seqno
		f.sign(nil)
		end := ledger.TxID{View: 2, Seqno: f.id.Seqno}
		f.recoverService(nil)
		id := cose.Identity{
			Start: ledger.TxID{View: 2, Seqno: 1}, End: end, EndRoot: f.root, Key: first,
		}
		var spoil func(map[string]any)
		if c.change != nil {
			spoil = c.change(f, &id, &at)
		}
		f.addEndorsement(id, &at, spoil)
		f.sign(nil)
		r := f.audit()
		r.Findings = slices.DeleteFunc(r.Findings, func(x Finding) bool {
			return x.Text == "its GCM tag does not verify with the ledger secret"
		})
		if c.want == "" && len(r.Findings) != 0 ||
			c.want != "" && !hasFinding(r, Invalid, "", c.want) {
			t.Errorf("%s: no finding %q in\n%s", name, c.want, r.Summary())
		}
	}
}

// TestTornAndDamagedAreToldApart damages the size of an entry in the middle of an open file, so
// that the entry looks cut off.
func TestTornAndDamagedAreToldApart(t *testing.T) {
	f := newForge(t)
	f.sign(nil)
	middle := len(f.out)
	f.addDataEntry()
	f.sign(nil)
	whole := slices.Clone(f.out)
	f.out[middle+4] ^= 0x10
	if r := f.audit(); r.OK() || !hasFinding(r, Invalid, "", "yet the next one begins at") {
		t.Errorf("damaged:\n%s", r.Summary())
	}
	f.out = whole[:len(whole)-10]
	if r := f.audit(); !r.OK() || r.Torn == nil || r.LastSigned.Seqno != 2 {
		t.Errorf("torn:\n%s", r.Summary())
	}
}

// TestPositionsAreCompared writes complete files with wrong tables.
func TestPositionsAreCompared(t *testing.T) {
	for name, c := range map[string]struct {
		want   string
		change func(starts []uint32) []uint32
	}{
		"honest":  {"", func(s []uint32) []uint32 { return s }},
		"moved":   {"the positions table puts entry", func(s []uint32) []uint32 { s[1]++; return s }},
		"missing": {"the positions table has", func(s []uint32) []uint32 { return s[:1] }},
		"extra":   {"the positions table has", func(s []uint32) []uint32 { return append(s, s[0]) }},
	} {
		f := newForge(t)
		f.sign(nil)
		b := binary.LittleEndian.AppendUint64(nil, uint64(fileHeaderSize+len(f.out)))
		b = append(b, f.out...)
		for _, start := range c.change(slices.Clone(f.starts)) {
			b = binary.LittleEndian.AppendUint32(b, start)
		}
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, "ledger_1-2.committed"), b)
		r := mustVerify(t, Options{ServiceCert: f.serviceCert}, dir)
		if (c.want == "") != r.OK() || c.want != "" && !hasFinding(r, Invalid, "", c.want) {
			t.Errorf("%s: no finding %q in\n%s", name, c.want, r.Summary())
		}
	}
}

// TestEntriesOfAllSizes: entries are read in blocks, large ones one at a time.
func TestEntriesOfAllSizes(t *testing.T) {
	f := newForge(t)
	for _, size := range []int{
		1, blockBytes - 100, blockBytes, 3 * blockBytes, largeEntryBytes - 200, 1,
		largeEntryBytes + 1, 1,
	} {
		f.add(writeRow("records", "k", string(make([]byte, size))),
			writeRow("public:records", "k", string(make([]byte, size/2))))
	}
	f.sign(nil)
	if r := f.audit(); !r.OK() || r.Entries != 10 || r.Opened != 10 || r.LastSigned != r.Last {
		t.Fatalf("%s", r.Summary())
	}
}
