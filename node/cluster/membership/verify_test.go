package membership

import (
	"crypto/elliptic"
	"crypto/rand"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// signed makes the tables of a signature transaction.
type signed struct {
	row  receipt.NodeSignature
	cose []byte
}

func sign(t testing.TB, w *testEnv, n *node, id ledger.TxID, root ledger.Digest) *signed {
	t.Helper()
	cert := w.identity.Endorse(t, n.key, keys.ValidForDays(now, 1)).PEM
	return &signed{
		row: receipt.NodeSignature{
			Cert: string(cert), NodeID: n.id, Root: root, TxID: id,
			Nonce:     strings.Repeat("0", 64),
			Signature: fixture.Must(n.key.SignDigestDER(rand.Reader, root[:]))(t),
		},
		cose: fixture.Must(cose.SignRoot(rand.Reader, w.give.Key,
			cose.RootHeader{TxID: id}, root))(t),
	}
}

func (s *signed) writes() ledger.WriteSet {
	key := []byte(ledger.SingleKey)
	return ledger.WriteSet{
		{Name: receipt.COSESignaturesTable, Writes: []ledger.Write{{Key: key, Value: receipt.MarshalCOSERow(s.cose)}}},
		{Name: receipt.SignaturesTable, Writes: []ledger.Write{{Key: key, Value: s.row.Marshal()}}},
	}
}

func TestSignaturesOfTheService(t *testing.T) {
	w, other := newTestEnv(t, tables.ServiceOpen), newTestEnv(t, tables.ServiceOpen)
	n, stranger := newNode(t, here), newNode(t, "127.0.0.1:2")
	id, root := ledger.TxID{View: 2, Seqno: 9}, ledger.Digest{1}
	v := &Signatures{Service: w.cert}
	good := sign(t, w, n, id, root)
	for range 20 { // the second from memory, and the later ones by the table of the key
		fixture.Check(t, v.Verify(id, root, good.writes()))
	}
	for name, spoil := range map[string]func(s *signed){
		"another root":        func(s *signed) { s.row.Root = ledger.Digest{2} },
		"another place":       func(s *signed) { s.row.TxID.View = 3 },
		"another node's name": func(s *signed) { s.row.NodeID = stranger.id },
		"another node's signature": func(s *signed) {
			s.row.Signature = sign(t, w, stranger, id, root).row.Signature
		},
		"a node of another service": func(s *signed) {
			*s = *sign(t, other, n, id, root)
			s.cose = good.cose
		},
		"another service": func(s *signed) { s.cose = sign(t, other, n, id, root).cose },
		"COSE of another root": func(s *signed) {
			s.cose = sign(t, w, n, id, ledger.Digest{2}).cose
		},
		"COSE of another place": func(s *signed) {
			s.cose = sign(t, w, n, ledger.TxID{View: 2, Seqno: 8}, root).cose
		},
		"no certificate": func(s *signed) { s.row.Cert = "" },
		"its own certificate": func(s *signed) {
			s.row.Cert = string(keys.CertPEM(n.cert.Raw))
		},
		"a long certificate": func(s *signed) {
			s.row.Cert = strings.Repeat(s.row.Cert, 100)
		},
		"no signature": func(s *signed) { s.row.Signature = nil },
		"no COSE":      func(s *signed) { s.cose = nil },
	} {
		bad := &signed{row: good.row, cose: good.cose}
		spoil(bad)
		fixture.Fails(t, v.Verify(id, root, bad.writes()), ErrSignature, name)
	}
	for i, all := 0, good.writes(); i < len(all); i++ {
		fixture.Fails(t, v.Verify(id, root, all[i:i+1]), ErrSignature, "only", all[i].Name)
	}
	fixture.Fails(t, v.Verify(id, ledger.Digest{3}, good.writes()), ErrSignature,
		"the root is not the one computed here")
}

func TestSignaturesSurviveARenewedServiceCertificate(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	n := newNode(t, here)
	renewed := pki.Parse(t, fixture.Must(keys.RenewServiceCert(rand.Reader, w.give.Key, w.cert,
		keys.ValidForDays(now, 300)))(t))
	id, root := ledger.TxID{View: 2, Seqno: 9}, ledger.Digest{1}
	fixture.Check(t, (&Signatures{Service: renewed}).Verify(id, root,
		sign(t, w, n, id, root).writes()))
}

func TestSignersAreBounded(t *testing.T) {
	w := newTestEnv(t, tables.ServiceOpen)
	v := &Signatures{Service: w.cert}
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)

	for range maxSigners + 3 {
		pem := w.identity.Endorse(t, key, keys.ValidForDays(now, 1)).PEM
		fixture.Must(v.verifyEndorsement(string(pem)))(t)
		if len(v.nodes) > maxSigners {
			t.Fatalf("%d certificates are remembered", len(v.nodes))
		}
	}
}

func BenchmarkVerifySignature(b *testing.B) {
	w := newTestEnv(b, tables.ServiceOpen)
	n := newNode(b, here)
	id, root := ledger.TxID{View: 2, Seqno: 9}, ledger.Digest{1}
	v, writes := &Signatures{Service: w.cert}, sign(b, w, n, id, root).writes()
	for b.Loop() {
		fixture.Check(b, v.Verify(id, root, writes))
	}
}
