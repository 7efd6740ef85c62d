package receipt

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/tests/fixture"
)

// capturedSignature is a signature that a forger gets without a key: the signed digest, and a
// certificate for it.
type capturedSignature struct {
	digest, signature []byte
	cert              string
}

// messageDigest returns the digest of a message as a key signs it.
func messageDigest(key *keys.PrivateKey, message []byte) []byte {
	h := keys.Hash(key.Public().Curve).New()
	h.Write(message)
	return h.Sum(nil)
}

// publicSignatures returns everything but roots that a service and its node sign in public.
func (s *service) publicSignatures(t testing.TB) map[string]capturedSignature {
	cert, old := fixture.Must(keys.ParseCertPEM(s.cert))(t), newServiceOn(t, s.key.Public().Curve)
	oldCert := fixture.Must(keys.ParseCertPEM(old.cert))(t)
	endorsed := fixture.Must(keys.EndorseIdentity(rand.Reader, oldCert,
		keys.Issuer{Key: s.key, Cert: cert}))(t)
	csr := fixture.Must(keys.ParseCSR(fixture.Must(keys.NodeCSR(rand.Reader, s.node,
		"CN=N", nil))(t)))(t)
	self := fixture.Must(keys.ParseCertPEM(fixture.Must(keys.NodeSelfCert(rand.Reader, s.node,
		"CN=N", nil, s.days))(t)))(t)
	statement := &cosign.Statement{
		Nodes: []string{s.node.ID()}, Roots: []cosign.Root{{
			ID: ledger.TxID{View: 2, Seqno: 8}, Root: s.json.Root(),
		}},
	}
	cosigned := fixture.Must(cosign.Sign(rand.Reader, s.node, statement))(t)
	return map[string]capturedSignature{
		"certificate of the service":    {messageDigest(s.key, cert.RawTBSCertificate), cert.Signature, string(s.cert)},
		"certificate of an old service": {messageDigest(s.key, oldCert.RawTBSCertificate), oldCert.Signature, string(endorsed)},
		"certificate by the node":       {messageDigest(s.node, self.RawTBSCertificate), self.Signature, s.json.Cert},
		"request for a certificate":     {messageDigest(s.node, csr.RawTBSCertificateRequest), csr.Signature, s.json.Cert},
		"co-signature": {
			messageDigest(s.node, fixture.Must(statement.Message())(t)),
			fixture.Must(keys.DERFromRaw(s.node.Public().Curve, cosigned.Signature))(t),
			s.json.Cert,
		},
		"TLS 1.3": s.handshake(t, tls.VersionTLS13),
	}
}

// recordingSigner records what a node signs in a handshake, as its client sees it.
type recordingSigner struct {
	*ecdsa.PrivateKey
	capturedSignature
}

func (w *recordingSigner) Sign(random io.Reader, digest []byte,
	o crypto.SignerOpts) (sig []byte, err error) {
	sig, err = w.PrivateKey.Sign(random, digest, o)
	w.digest, w.signature = digest, sig
	return sig, err
}

// handshake returns what anybody gets who connects to the node.
func (s *service) handshake(t testing.TB, version uint16) capturedSignature {
	t.Helper()
	w := &recordingSigner{PrivateKey: s.node.ECDSA(), capturedSignature: capturedSignature{
		cert: s.json.Cert,
	}}
	cert := fixture.Must(keys.ParseCertPEM([]byte(s.json.Cert)))(t)
	near, far := net.Pipe()
	server := tls.Server(far,
		&tls.Config{Certificates: []tls.Certificate{{
			Certificate: [][]byte{cert.Raw}, PrivateKey: w,
		}}, MaxVersion: version, SessionTicketsDisabled: true})
	done := make(chan error, 1)
	go func() { done <- server.Handshake() }()
	client := tls.Client(near, &tls.Config{
		InsecureSkipVerify: true, MinVersion: version, MaxVersion: version,
	})
	fixture.Check(t, errors.Join(client.Handshake(), <-done))
	return w.capturedSignature
}

const alone = "digest alone"

// forgedReceipts returns the receipts that can be made from a signature: of a digest alone, and
// each of the others with the same digest where it fits.
func (f *capturedSignature) forgedReceipts(t testing.TB) map[string]*Receipt {
	t.Helper()
	node := fixture.Must(keys.ParseCertPEM([]byte(f.cert)))(t)
	leaf := ledger.Digest(f.digest[:len(ledger.Digest{})])
	of := func(r Receipt) *Receipt {
		r.Cert, r.NodeID, r.Signature = f.cert, keys.CertKeyID(node), f.signature
		return &r
	}
	step := []merkle.Step{{Hash: leaf}}
	return map[string]*Receipt{
		alone:             of(Receipt{Leaf: &leaf}),
		"digest and path": of(Receipt{Leaf: &leaf, Proof: step}),
		"parts": of(Receipt{Components: &Components{
			WriteSetDigest: leaf, CommitEvidence: "ce:2.7:00", Claims: &leaf,
		}, Proof: step}),
		"parts of old": of(Receipt{Components: &Components{
			WriteSetDigest: leaf, CommitEvidence: "ce:2.7:00",
		}}),
	}
}

// Nothing else that a service signs in public passes as a signed root, in any form of receipt,
// whatever was verified before.
func TestOtherSignaturesAreNoRoots(t *testing.T) {
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384()} {
		s := newServiceOn(t, curve)
		known := &Memory{}
		fixture.Must(verifyVector(t, curve.Params().Name+", genuine", s.json.Marshal(), s.cert,
			Options{Memory: known}))(t)
		for name, f := range s.publicSignatures(t) {
			key := fixture.Must(keys.CertKey(fixture.Must(keys.ParseCertPEM([]byte(f.cert)))(t)))(t)
			if !keys.VerifyDigestDER(key, f.digest, f.signature) {
				t.Fatalf("%s: not signed by the key shown, which proves nothing", name)
			}
			for form, r := range f.forgedReceipts(t) {
				want := "does not fit the root"
				if r.Cert != s.json.Cert {
					want = "is that of a service, and only nodes sign roots"
				} else if curve == elliptic.P256() && form == alone {
					want = "a digest without a path, signed by a key on P-256"
				}
				for _, m := range []*Memory{nil, known} {
					v, err := verifyVector(t, curve.Params().Name+", "+name+", "+form, r.Marshal(),
						s.cert, Options{Memory: m})
					if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
						t.Errorf("%s, %s, %s: %+v, %v, want %q", curve.Params().Name, name,
							form, v, err, want)
					}
				}
			}
		}
	}
}

// The co-signatures of an honest root prove nothing about another digest.
func TestCosignaturesProveOnlyTheirRoot(t *testing.T) {
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384()} {
		q := withCosigners(t, newServiceOn(t, curve))
		majority, honest := Options{Majority: true, Anchors: q.anchors}, q.json.Cosignatures
		fixture.Must(q.verify(t, curve.Params().Name+", genuine", majority))(t)
		for name, f := range q.publicSignatures(t) {
			for form, r := range f.forgedReceipts(t) {
				what := curve.Params().Name + ", " + name + ", " + form
				q.json, r.Cosignatures = r, honest
				fixture.Fails(t, fixture.Err(q.verify(t, what, majority)), ErrInvalid, what)
				_, err := Verify(r.Marshal(), q.cert, Options{Quantum: true, Anchors: q.anchors})
				fixture.Fails(t, err, ErrInvalid, what)
			}
		}
	}
}

// The verdict claims no more than is true of every receipt of that form that passes. A client of
// TLS 1.2 can get a digest signed that looks like a root.
func TestVerdictClaimsOnlyWhatIsProven(t *testing.T) {
	s := newService(t)
	leaf, root := s.json.Components.leafDigest(), s.json.Root()
	digest, signature := *s.json, *s.json
	digest.Leaf, digest.Components = &leaf, nil
	signature.Leaf, signature.Components, signature.Proof = &root, nil, nil
	connection := s.handshake(t, tls.VersionTLS12)
	for name, c := range map[string]struct {
		receipt []byte
		want    Verdict
	}{
		"JSON":           {s.json.Marshal(), Verdict{Proves: ProvesTransaction, TxID: ledger.TxID{View: 2, Seqno: 7}, Root: root}},
		"COSE":           {s.cose, Verdict{Proves: ProvesTransaction, TxID: ledger.TxID{View: 2, Seqno: 7}, Root: root}},
		"leaf and path":  {digest.Marshal(), Verdict{Proves: ProvesDigest, Digest: leaf, Root: root}},
		"of a signature": {signature.Marshal(), Verdict{Proves: ProvesSignature, Digest: root, Root: root}},
		"TLS 1.2":        {connection.forgedReceipts(t)[alone].Marshal(), Verdict{Proves: ProvesSignature, Digest: ledger.Digest(connection.digest), Root: ledger.Digest(connection.digest)}},
	} {
		v, err := verifyVector(t, name, c.receipt, s.cert, Options{})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if v.Proves != c.want.Proves || v.TxID != c.want.TxID || v.Digest != c.want.Digest ||
			v.Root != c.want.Root {
			t.Errorf("%s: %+v, want %+v", name, v, c.want)
		}
	}
}

// A co-signature shows that a signed digest is a root.
func TestCosignedSignatureOnP256(t *testing.T) {
	q := withCosigners(t, newServiceOn(t, elliptic.P256()))
	root := q.json.Root()
	q.json.Leaf, q.json.Components, q.json.Proof = &root, nil, nil
	for _, m := range []*Memory{nil, {}} {
		if _, err := q.verify(t, "demanded",
			Options{Majority: true, Anchors: q.anchors, Memory: m}); err != nil {
			t.Errorf("co-signed: %v", err)
		}
		if _, err := q.verify(t, "not demanded",
			Options{Memory: m}); !errors.Is(err, ErrInvalid) {
			t.Errorf("without asking for co-signatures: %v", err)
		}
	}
}

// TestForgedCOSE: only the service's key counts, over a root, and for the stretch of the ledger
// that it signed.
func TestForgedCOSE(t *testing.T) {
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P384()} {
		s := newServiceOn(t, curve)
		genuine := fixture.Must(cose.ParseReceipt(s.cose))(t)
		proof, root := genuine.Proofs[0].Marshal(), genuine.Proofs[0].Root()
		signed := func(key *keys.PrivateKey, root ledger.Digest, id ledger.TxID) []byte {
			message := fixture.Must(cose.SignRoot(rand.Reader, key,
				cose.RootHeader{TxID: id}, root))(t)
			return fixture.Must(cose.BuildReceipt(message, proof))(t)
		}
		expectVector(t, curve.Params().Name+", genuine", signed(s.key, root, genuine.TxID), s.cert, true)
		old := newKeyOn(t, curve)
		at := func(seqno ledger.Seqno) ledger.TxID { return ledger.TxID{View: 2, Seqno: seqno} }
		identity := fixture.Must(cose.SignIdentity(rand.Reader, s.key,
			cose.Identity{Start: at(1), End: at(9), Key: old.SPKI()}))(t)
		endorsement := fixture.Must(cose.ParseSign1(identity))(t)
		endorsement.Unprotected = fixture.Must(cose.ParseSign1(s.cose))(t).Unprotected
		for name, c := range map[string]struct {
			receipt []byte
			o       Options
			want    string
		}{
			"signed by a node":         {signed(s.node, root, at(8)), Options{}, "not by the service key"},
			"by the node as a service": {[]byte(strings.Replace(string(signed(s.node, root, at(8))), s.node.ID(), s.key.ID(), 1)), Options{}, "does not verify"},
			"another root":             {signed(s.key, ledger.Digest{1}, at(8)), Options{}, "does not verify"},
			"an identity's signature":  {endorsement.Marshal(), Options{}, "malformed"},
			"older key, no identity": {
				signed(old, root, at(8)), Options{}, "not by the service key",
			},
			"older key, after its end": {
				signed(old, root, at(10)), Options{Identities: [][]byte{identity}},
				"which does not hold 2.10",
			},
		} {
			v, err := verifyVector(t, curve.Params().Name+", "+name, c.receipt, s.cert, c.o)
			if !fixture.ErrorContains(err, c.want) {
				t.Errorf("%s, %s: %+v, %v, want %q", curve.Params().Name, name, v, err, c.want)
			}
		}
		if _, err := verifyVector(t, curve.Params().Name+", older key", signed(old, root, at(8)), s.cert,
			Options{Identities: [][]byte{identity}}); err != nil {
			t.Errorf("%s: a receipt of an older service: %v", curve.Params().Name, err)
		}
	}
}

// TestNamesAreLiteral: the verified claims are those that other tools see in the file.
func TestNamesAreLiteral(t *testing.T) {
	s := newService(t)
	good, seen := string(s.json.Marshal()), strings.Repeat("00", 32)
	expectVector(t, "genuine", []byte(good), s.cert, true)
	parts := `"leaf_components":{"commit_evidence":"ce:2.7:00","write_set_digest":"` +
		s.json.Components.WriteSetDigest.Hex() + `"`
	for name, bad := range map[string]string{
		"another case": strings.Replace(good,
			`"claims_digest":`, `"claims_digest":"`+seen+`","Claims_Digest":`, 1),
		"twice": strings.Replace(good,
			`"node_id":`, parts+`,"claims_digest":"`+seen+`"},"node_id":`, 1),
		"in two parts": strings.Replace(good, `"node_id":`, parts+`},"node_id":`, 1),
	} {
		if bad == good {
			t.Fatalf("%s changes nothing", name)
		}
		v, err := verifyVector(t, name, []byte(bad), s.cert, Options{})
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %+v, %v", name, v, err)
		}
	}
}
