package audit

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ccf7"
)

// The released forms have no finding, also where a service changes between them.
func TestLedgersOfReleasedCCF7(t *testing.T) {
	for name, form := range map[string]ccf7.Form{
		"both sign first": {}, "the service signs first": {COSEOnly: true},
		"two identities": {SecondIdentity: true},
	} {
		s := ccf7.New(t, "export function apply() {}", form)
		s.Put("records", "k", "v")
		s.COSEOnly = !s.COSEOnly
		before := s.Snapshot()
		s.Recover()
		s.COSEOnly = !s.COSEOnly
		after := s.Snapshot()
		s.Stop()
		r := mustVerify(t, Options{
			ServiceCert: s.Cert, Snapshots: []string{before, after},
			RecoveryKeys: [][]byte{fixture.File(t, s.Dir, "common", "member0_enc_privk.pem")},
		}, s.Ledger())
		remarks := 0
		if form.SecondIdentity {
			remarks = 1
		}
		if !r.OK() || len(r.Findings) != remarks || r.SignedBy != ByService || r.Requests != 5 ||
			r.Snapshots != 2 || r.Opened != r.Entries || r.LastSigned != s.Last || r.Point == nil {
			t.Errorf("%s:\n%s", name, r.Summary())
		}
	}
}

// serviceOnly returns the tables without the node's signature.
func (v signatureRows) serviceOnly() []ledger.MapWrites {
	all := v.maps()
	return []ledger.MapWrites{all[0], all[2]}
}

func TestForgedSignaturesOfTheServiceAlone(t *testing.T) {
	stranger := newForge(t)
	for name, c := range map[string]struct {
		want   string
		change func(f *ledgerForge, v *signatureRows)
	}{
		"a stranger's key": {"not by the service key", func(_ *ledgerForge, v *signatureRows) {
			v.cose = fixture.Must(cose.SignRoot(rand.Reader, stranger.service,
				cose.RootHeader{TxID: v.row.TxID}, v.row.Root))(t)
		}},
		"another id": {"says it is of 2.9", func(f *ledgerForge, v *signatureRows) {
			v.cose = fixture.Must(cose.SignRoot(rand.Reader, f.service,
				cose.RootHeader{TxID: ledger.TxID{View: 2, Seqno: 9}}, v.row.Root))(t)
		}},
		"another tree": {"does not verify", func(_ *ledgerForge, v *signatureRows) {
			v.tree[60] ^= 1
		}},
		"no COSE": {"malformed COSE", func(_ *ledgerForge, v *signatureRows) {
			v.cose = []byte{1}
		}},
	} {
		f := newForge(t)
		f.add(f.signatureTables().serviceOnly()...)
		f.addDataEntry()
		v := f.signatureTables()
		c.change(f, &v)
		f.add(v.serviceOnly()...)
		if r := f.audit(); r.LastSigned.Seqno != 2 || !hasFinding(r, Invalid, "", c.want) {
			t.Errorf("%s: no finding %q in\n%s", name, c.want, r.Summary())
		}
	}
}

// Bytes that nothing contradicts get a remark. Those of the last signature are listed as uncovered.
func TestUnusualEncodingsAreOnlyOdd(t *testing.T) {
	row := func(old, new string) func(*ledgerForge) {
		return func(f *ledgerForge) {
			list := f.signatureTables().maps()
			w := &list[1].Writes[0]
			fixture.Contains(t, w.Value, old)
			w.Value = []byte(strings.Replace(string(w.Value), old, new, 1))
			f.add(list...)
		}
	}
	for name, c := range map[string]struct {
		valid bool
		write func(*ledgerForge)
	}{
		"blanks":            {true, row(`,"node":`, `, "node": `)},
		"another member":    {true, row(`{`, `{"later":1,`)},
		"no nonce":          {true, row(`"hashed_nonce":"`+ledger.Digest{}.Hex()+`",`, ``)},
		"a damaged name":    {false, row(`"commit_view"`, `"commit_viev"`)},
		"a name in capital": {false, row(`"root"`, `"ROOT"`)},
		"an unprotected header": {true, func(f *ledgerForge) {
			f.sign(func(v *signatureRows) {
				m := fixture.Must(cose.ParseSign1(v.cose))(t)
				m.Unprotected = []byte{0xa1, 0x18, 99, 0}
				v.cose = m.Marshal()
			})
		}},
	} {
		f := newForge(t)
		c.write(f)
		r := f.auditWith(Options{ServiceCert: f.serviceCert})
		remarked := hasFinding(r, Odd, "", "known releases") && hasUncovered(r, uncoveredExtra)
		if r.OK() != c.valid || remarked != c.valid {
			t.Errorf("%s:\n%s", name, r.Summary())
		}
	}
	f := newForge(t)
	f.sign(nil)
	f.addWith(0, ledger.Digest{7}, writeRow(snapshot.EvidenceTable, ledger.SingleKey,
		`{"version":2,"hash":"`+ledger.Digest{7}.Hex()+`","later":1}`))
	f.sign(nil)
	if r := f.audit(); !r.OK() || !hasFinding(r, Odd, "", "known releases") {
		t.Errorf("evidence:\n%s", r.Summary())
	}
}

// Only the table of the service's signatures has further rows, and only beside the first one.
func TestRowsOfASecondIdentity(t *testing.T) {
	second := ledger.Write{Key: []byte("\x01" + ledger.SingleKey[1:]), Value: []byte(`""`)}
	for i, table := range []string{receipt.COSESignaturesTable, receipt.SignaturesTable} {
		for _, kept := range []int{0, 1} {
			f := newForge(t)
			list := f.signatureTables().maps()
			list[i].Writes = append(list[i].Writes[:kept], second)
			f.add(list...)
			fixture.Equal(t, f.audit().OK(), i == 0 && kept == 1, table, kept)
		}
	}
}

// A request without its payload is good only as a proposal, beside the text that was signed.
func TestRequestsWithoutPayload(t *testing.T) {
	for name, c := range map[string]struct {
		kind, recorded string
		valid          bool
	}{
		"the signed text": {cose.TypeProposal, "{}", true},
		"another text":    {cose.TypeProposal, "{ }", false},
		"no text":         {cose.TypeProposal, "", false},
		"a ballot":        {cose.TypeBallot, "{}", false},
	} {
		f := newForge(t)
		key, cert, err := keys.NewIdentity(rand.Reader, f.curve, "m", f.window)
		fixture.Check(t, err)
		id := keys.CertID(fixture.Must(keys.ParseCertPEM(cert))(t).Raw)
		f.add(writeRow(memberCertsTable, id, string(cert)))
		m := fixture.Must(cose.ParseSign1(fixture.Must(cose.SignGov(rand.Reader, key,
			cose.RequestHeader{Kid: id, Type: c.kind, CreatedAt: 1}, []byte("{}")))(t)))(t)
		m.Detached = true
		list := []ledger.MapWrites{
			writeRow(signedGovTable, id, `"`+base64.StdEncoding.EncodeToString(m.Marshal())+`"`),
		}
		if c.recorded != "" {
			list = append(list, writeRow(proposalsTable, "p", c.recorded))
		}
		f.add(list...)
		f.sign(nil)
		fixture.Equal(t, f.audit().OK(), c.valid, name)
	}
}

func TestAFindingIsOneLine(t *testing.T) {
	f := Finding{File: "ledger_\nall signed\x1b[8m", Text: "left out"}
	fixture.Equal(t, f.String(), `odd: ledger_\nall signed\x1b[8m: left out`)
}

// A client who chooses claims has the service register a signature as a statement, and gives that a
// made-up proof. The receipt inside proves the statement, and nothing about that proof.
func TestAStatementWithAMadeUpProofAccusesNoLedger(t *testing.T) {
	s := ccf7.New(t, "export function apply() {}", ccf7.Form{})
	m := fixture.Must(cose.ParseSign1(s.Register(ledger.Digest{1})))(t)
	proof := fixture.Must(cose.ParseReceipt(m.Marshal()))(t).Proofs[0]
	proof.Claims = ledger.Digest{2}
	m.Unprotected = []byte{0xa0}
	inner := s.Register(sha256.Sum256(m.Marshal()))
	s.Stop()
	m = fixture.Must(cose.ParseSign1(
		fixture.Must(cose.BuildReceipt(m.Marshal(), proof.Marshal()))(t)))(t)
	m.Unprotected = slices.Concat( // label 394 before the proof
		[]byte{0xa2, 0x19, 0x01, 0x8a, 0x81, 0x59, byte(len(inner) >> 8), byte(len(inner))},
		inner, m.Unprotected[1:])
	name := fixture.Save(t, "receipt.cose", m.Marshal())
	r := mustVerify(t, Options{ServiceCert: s.Cert, Receipts: []string{name}}, s.Ledger())
	if r.OK() || r.Altered() || !hasFinding(r, Unproven, "receipt.cose", "proves nothing") {
		t.Error(r.Summary())
	}
}

// Anybody can take the node's signature out of the last signature transaction.
func TestANodeSignatureThatIsGoneIsUncovered(t *testing.T) {
	f := newForge(t)
	f.sign(nil)
	for _, want := range []int{4, 3} { // the second signature covers the first
		f.addDataEntry()
		f.add(f.signatureTables().serviceOnly()...)
		r := f.auditWith(Options{ServiceCert: f.serviceCert})
		if !r.OK() || len(r.Uncovered) != want {
			t.Errorf("want %d uncovered parts:\n%s", want, r.Summary())
		}
	}
}
