package keys

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"concordat/tests/fixture"
)

var start = time.Date(2026, 11, 23, 17, 24, 50, 123, time.UTC)

var curves = []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()}

func newKey(t testing.TB, c elliptic.Curve) *PrivateKey {
	t.Helper()
	return fixture.Must(Generate(c, rand.Reader))(t)
}

func mustCert(t testing.TB, text []byte, err error) *x509.Certificate {
	t.Helper()
	fixture.Check(t, err)
	return fixture.Must(ParseCertPEM(text))(t)
}

func TestSignaturesOfEveryCurve(t *testing.T) {
	for _, c := range curves {
		k := newKey(t, c)
		root := sha256.Sum256([]byte("root"))
		der := fixture.Must(k.SignDigestDER(rand.Reader, root[:]))(t)
		if !VerifyDigestDER(k.Public(), root[:], der) {
			t.Fatal("a DER signature over a bare digest does not verify")
		}
		raw := fixture.Must(k.SignRaw(rand.Reader, root[:]))(t)
		if !VerifyRaw(k.Public(), root[:], raw) {
			t.Fatal("a raw signature does not verify")
		}
		back, err := DERFromRaw(c, raw)
		if err != nil || !VerifyDigestDER(k.Public(), root[:], back) {
			t.Fatalf("raw to DER: %v", err)
		}
		if VerifyRaw(k.Public(), root[:], raw[1:]) ||
			VerifyRaw(k.Public(), root[:], append(raw, 0)) {
			t.Fatal("a raw signature of the wrong length verifies")
		}
		raw[3] ^= 1
		if VerifyRaw(k.Public(), root[:], raw) {
			t.Fatal("an altered signature verifies")
		}
	}
}

func TestKeysRoundTripThroughPEM(t *testing.T) {
	for _, c := range curves {
		k := newKey(t, c)
		text := fixture.Must(k.PEM())(t)
		back, err := ParsePrivateKeyPEM(text)
		if err != nil || !back.Equal(k) || back.ID() != k.ID() {
			t.Fatalf("%v: private key: %v", c.Params().Name, err)
		}
		pub, err := ParsePublicPEM(k.PublicPEM())
		if err != nil || !SamePublicKey(pub, k.Public()) {
			t.Fatalf("%v: public key: %v", c.Params().Name, err)
		}
	}
}

func TestSEC1KeysAreRead(t *testing.T) {
	k := newKey(t, elliptic.P384())
	der := fixture.Must(x509.MarshalECPrivateKey(k.ECDSA()))(t)
	back, err := ParsePrivateKeyPEM(encodePEM("EC PRIVATE KEY", der))
	if err != nil || !back.Equal(k) {
		t.Fatal(err)
	}
}

func TestSecretsDoNotPrint(t *testing.T) {
	m := fixture.Must(NewMember(rand.Reader, "m", ValidForDays(start, 365)))(t)
	k := fixture.Must(ParsePrivateKeyPEM(m.Key))(t)
	e := fixture.Must(ParseEncryptionKeyPEM(m.EncryptionKey))(t)
	for _, secret := range []any{k, e, struct{ K any }{k}, []any{e}} {
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%d", "%x", "%q"} {
			if got := fmt.Sprintf(verb, secret); !strings.Contains(got, Redacted) || len(got) > 60 {
				t.Errorf("%s of %T prints %q", verb, secret, got)
			}
		}
		if js, err := json.Marshal(secret); err != nil || !bytes.Contains(js, []byte(Redacted)) {
			t.Errorf("JSON of %T: %s %v", secret, js, err)
		}
	}
}

// extensionLayout returns what must be the same in CCF's certificates: the extensions, their order,
// their critical bits, and the fixed values.
func extensionLayout(c *x509.Certificate) string {
	var b strings.Builder
	fmt.Fprintf(&b, "v%d %v %v\n", c.Version, c.SignatureAlgorithm,
		c.NotAfter.Sub(c.NotBefore)%(24*time.Hour))
	for _, e := range c.Extensions {
		value := fmt.Sprintf("%x", e.Value)
		if e.Id.Equal(oidSubjectKeyID) || e.Id.Equal(oidAuthorityKeyID) {
			value = value[:len(value)-40]
		}
		fmt.Fprintf(&b, "%v %v %s\n", e.Id, e.Critical, value)
	}
	return b.String()
}

func readCert(t *testing.T, path ...string) *x509.Certificate {
	t.Helper()
	text, err := os.ReadFile(fixture.Dir(t, path...))
	return mustCert(t, text, err)
}

func TestServiceCertHasTheShapeOfCCFs(t *testing.T) {
	for name, curve := range map[string]elliptic.Curve{
		"solo_js": elliptic.P384(), "owner_p256": elliptic.P256(),
	} {
		theirs := readCert(t, "ccf-services", name, "common", "service_cert.pem")
		key := newKey(t, curve)
		text, err := ServiceCert(rand.Reader, key, "CN="+theirs.Subject.CommonName,
			ValidForDays(start, 90))
		ours := mustCert(t, text, err)
		fixture.Equal(t, extensionLayout(ours), extensionLayout(theirs), name)
		if !bytes.Equal(ours.RawSubject, theirs.RawSubject) ||
			!bytes.Equal(ours.RawIssuer, ours.RawSubject) {
			t.Errorf("%s: names differ: %x and %x", name, ours.RawSubject, theirs.RawSubject)
		}
		if want := start.Truncate(time.Second).Add(90*24*time.Hour -
			time.Second); !ours.NotAfter.Equal(want) {
			t.Errorf("ends %v, want %v", ours.NotAfter, want)
		}
		if ours.SerialNumber.Sign() <= 0 || ours.SerialNumber.BitLen() > 8*serialSize {
			t.Errorf("serial %x", ours.SerialNumber)
		}
		fixture.SlicesEqual(t, keyID(theirs.RawSubjectPublicKeyInfo), theirs.SubjectKeyId,
			"the key identifier is not made as CCF makes it")
	}
}

func TestNodeCertsHaveTheShapeOfCCFs(t *testing.T) {
	text := fixture.Read(t, "ccf-services", "solo_js", "receipts", "2.15.json")
	var receipt struct{ Cert string }
	fixture.Decode(t, text, &receipt)
	theirs := mustCert(t, []byte(receipt.Cert), nil)
	service, cert := newService(t, elliptic.P384())
	node := newKey(t, elliptic.P384())
	sans := []SAN{{IP: netip.MustParseAddr("127.0.0.1")}, {DNS: "localhost"}}
	csr := fixture.Must(NodeCSR(rand.Reader, node, "CN=CCF Node", sans))(t)
	endorsed, err := EndorseNode(rand.Reader, csr, Issuer{service, cert}, ValidForDays(start, 90))
	ours := mustCert(t, endorsed, err)
	fixture.Equal(t, extensionLayout(ours), extensionLayout(theirs), "endorsed")
	if CertKeyID(ours) != node.ID() || ours.CheckSignatureFrom(cert) != nil {
		t.Error("endorsed: wrong key or signature")
	}
	self, err := NodeSelfCert(rand.Reader, node, "CN=CCF Node", sans, ValidForDays(start, 1))
	own := mustCert(t, self, err)
	fixture.Equal(t, extensionLayout(own),
		extensionLayout(cert)+"2.5.29.17 false 301187047f00000182096c6f63616c686f7374\n",
		"self-signed")
}

func newService(t testing.TB, c elliptic.Curve) (*PrivateKey, *x509.Certificate) {
	key := newKey(t, c)
	text, err := ServiceCert(rand.Reader, key, "CN=Test Service", ValidForDays(start, 365))
	return key, mustCert(t, text, err)
}

func TestRenewalKeepsKeyAndName(t *testing.T) {
	key, old := newService(t, elliptic.P384())
	text, err := RenewServiceCert(rand.Reader, key, old, ValidForDays(start.AddDate(0, 1, 0), 30))
	renewed := mustCert(t, text, err)
	if !bytes.Equal(renewed.RawSubject, old.RawSubject) || CertKeyID(renewed) != CertKeyID(old) ||
		renewed.SerialNumber.Cmp(old.SerialNumber) == 0 {
		t.Fatal("a renewed certificate must keep name and key and change its serial")
	}
	if _, err := RenewServiceCert(rand.Reader, newKey(t, elliptic.P384()), old,
		ValidForDays(start, 30)); err == nil {
		t.Fatal("renewed with another key")
	}
}

func TestEndorsedIdentityKeepsTheOldKey(t *testing.T) {
	_, old := newService(t, elliptic.P256())
	key, current := newService(t, elliptic.P384())
	text, err := EndorseIdentity(rand.Reader, old, Issuer{key, current})
	endorsed := mustCert(t, text, err)
	if CertKeyID(endorsed) != CertKeyID(old) || endorsed.CheckSignatureFrom(current) != nil ||
		CertValidity(endorsed) != CertValidity(current) {
		t.Fatal("an endorsement has the old key and name, the new signature, and the new window")
	}
}

func TestRefusedRequests(t *testing.T) {
	csr := fixture.Must(NodeCSR(rand.Reader, newKey(t, elliptic.P384()), "CN=n", nil))(t)
	block := fixture.Must(decodePEM(csr, pemRequest))(t)
	block.Bytes[len(block.Bytes)-1] ^= 1
	if _, err := ParseCSR(encodePEM(pemRequest, block.Bytes)); err == nil {
		t.Error("a request with a broken signature is accepted")
	}
	for _, bad := range []string{"", "CN", "CN=", "XX=1", "CN=a,,"} {
		if _, err := ParseSubject(bad); err == nil {
			t.Errorf("subject %q is accepted", bad)
		}
	}
	for _, bad := range []string{
		"", "localhost", "dNSName:", "iPAddress:localhost", "dNSName:a b", "iPAddress:fe80::1%eth0",
	} {
		if _, err := ParseSAN(bad); err == nil {
			t.Errorf("alternative name %q is accepted", bad)
		}
	}
}

func TestRecordedRequestIsEndorsed(t *testing.T) {
	text := fixture.Read(t, "ccf-services", "join_wire", "wire_real_joiner", "2_post.json")
	var rec struct {
		Body string `json:"body_text"`
	}
	var body struct {
		CSR string `json:"certificate_signing_request"`
	}
	fixture.Decode(t, text, &rec)
	fixture.Decode(t, []byte(rec.Body), &body)
	key, cert := newService(t, elliptic.P384())
	out, err := EndorseNode(rand.Reader, []byte(body.CSR), Issuer{key, cert},
		ValidForDays(start, 30))
	got := mustCert(t, out, err)
	if len(got.IPAddresses) != 1 || len(got.DNSNames) != 1 || got.Subject.CommonName != "CCF Node" {
		t.Fatalf("names %v %v %v", got.Subject, got.IPAddresses, got.DNSNames)
	}
}

func TestMemberKeysWrapAndUnwrap(t *testing.T) {
	m := fixture.Must(NewMember(rand.Reader, "alice", ValidForDays(start, 365)))(t)
	sealed := fixture.Must(EncryptTo(rand.Reader, m.EncryptionPublic, []byte("share")))(t)
	key := fixture.Must(ParseEncryptionKeyPEM(m.EncryptionKey))(t)
	plain, err := key.Decrypt(sealed)
	if err != nil || string(plain) != "share" {
		t.Fatalf("%q %v", plain, err)
	}
	sealed[0] ^= 1
	if _, err := key.Decrypt(sealed); err != ErrDecrypt {
		t.Fatalf("altered ciphertext: %v", err)
	}
	if id, err := m.ID(); err != nil || len(id) != 64 {
		t.Fatalf("id %q %v", id, err)
	}
}

// New keys are larger than those of CCF's tools, which members may keep. A smaller one is refused
// with a reason.
func TestSizesOfEncryptionKeys(t *testing.T) {
	for bits, want := range map[int]string{
		1024: "2048 to 16384 bits, and this one has 1024", 2048: "", 4096: "",
		16392: "and this one has 16392",
	} {
		n := new(big.Int).Lsh(big.NewInt(1), uint(bits-1))
		der, err := x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: n.SetBit(n, 0, 1), E: 65537})
		fixture.Check(t, err)
		_, err = ParseEncryptionPublicPEM(encodePEM(pemPublicKey, der))
		if want == "" && err != nil || want != "" &&
			(!errors.Is(err, ErrRSA) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%d bits: %v, want %q", bits, err, want)
		}
	}
	key := fixture.Must(GenerateEncryptionKey(rand.Reader))(t)
	if bits := key.rsa.N.BitLen(); bits < 3072 {
		t.Errorf("a new key has %d bits", bits)
	}
}

func TestTrailingNULIsTolerated(t *testing.T) {
	_, cert := newService(t, elliptic.P384())
	fixture.Must(ParseCertPEM(append(CertPEM(cert.Raw), 0)))(t)
	if _, err := ParseCertPEM(bytes.Repeat([]byte("-"), MaxPEM+1)); err == nil {
		t.Fatal("read past the limit")
	}
}

func TestRecordedIDs(t *testing.T) {
	text := fixture.Read(t, "ccf-services", "solo_js", "facts.json")
	var facts struct {
		Members map[string]struct{ ID string }
	}
	fixture.Decode(t, text, &facts)
	for name, m := range facts.Members {
		cert := readCert(t, "ccf-services", "solo_js", "common", name+"_cert.pem")
		fixture.Equal(t, CertID(cert.Raw), m.ID, name, "id")
	}
}

func FuzzParseCertPEM(f *testing.F) {
	_, cert := newService(f, elliptic.P256())
	f.Add(CertPEM(cert.Raw))
	f.Fuzz(func(_ *testing.T, b []byte) {
		if c, err := ParseCertPEM(b); err == nil {
			_ = CertKeyID(c)
		}
	})
}

func FuzzSignatureForms(f *testing.F) {
	f.Add([]byte{0x30, 6, 2, 1, 1, 2, 1, 1})
	f.Fuzz(func(t *testing.T, der []byte) {
		for _, c := range curves {
			raw, err := RawFromDER(c, der)
			if err != nil {
				continue
			}
			back, err := DERFromRaw(c, raw)
			if err != nil || !bytes.Equal(back, der) {
				t.Fatalf("%x became %x: %v", der, back, err)
			}
		}
	})
}

func TestCertificatesCarryEvidence(t *testing.T) {
	key := fixture.Must(Generate(elliptic.P384(), rand.Reader))(t)
	evidence := bytes.Repeat([]byte("evidence"), 10<<10) // longer than MaxPEM
	der := fixture.Must(NodeEvidenceCert(rand.Reader, key, "CN=node", evidence,
		ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 1)))(t)
	cert := fixture.Must(x509.ParseCertificate(der))(t)
	if !bytes.Equal(CertEvidence(cert), evidence) || CertKeyID(cert) != key.ID() ||
		cert.CheckSignatureFrom(cert) != nil {
		t.Error("the certificate is not self-signed by the key, or its evidence is another")
	}
	for _, e := range cert.Extensions {
		if e.Id.String() == "2.23.133.5.4.9" && e.Critical {
			t.Error("the evidence is critical: tools that do not know it cannot read the certificate")
		}
	}
	plain, err := NodeSelfCert(rand.Reader, key, "CN=node", nil,
		ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 1))
	fixture.Check(t, err)
	if cert, err = ParseCertPEM(plain); err != nil || CertEvidence(cert) != nil {
		t.Errorf("a plain certificate has evidence, or does not parse: %v", err)
	}
}

// Checks the statement in the package comment, with a reader that always fails.
func TestGoMakesKeysFromItsOwnSource(t *testing.T) {
	none := iotest.ErrReader(errors.New("read"))
	key := fixture.Must(Generate(elliptic.P384(), none))(t)
	if _, err := key.SignDigestDER(none, make([]byte, 32)); err != nil {
		t.Error(err)
	}
	encryption := fixture.Must(GenerateEncryptionKey(none))(t)
	public := fixture.Must(encryption.PublicPEM())(t)
	if _, err := EncryptTo(none, public, []byte("secret")); err == nil {
		t.Error("a sealed text is not made from the reader")
	}
	if _, err := ServiceCert(none, key, "CN=Service", ValidForDays(time.Now(), 1)); err == nil {
		t.Error("a serial number is not made from the reader")
	}
}
