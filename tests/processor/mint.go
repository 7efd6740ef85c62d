// Package processor makes evidence for tests. It acts as Intel, AMD and a machine of each, under
// roots that only tests trust.
package processor

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math/big"
	"slices"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/tests/fixture"
)

// Authority is a certificate with its key.
type Authority struct {
	Cert *x509.Certificate
	key  *keys.PrivateKey
}

// FakeIntel simulates a platform and Intel. Tests change its fields before they ask for evidence.
type FakeIntel struct {
	Root, Platform, Processor, Signing  *Authority
	PCK                                 *Authority
	Version                             uint16 // of quotes
	TEE                                 dcap.TEE
	Body                                []byte // the report, see enclaveReport and tdReport
	QE                                  []byte // the quoting enclave's report
	Info, Identity                      map[string]any
	RevokedPCK, RevokedRoot             []*x509.Certificate
	InfoSigner, IdentitySigner, CRLFrom *Authority
	CRLUntil                            time.Time
	CRLMore                             []pkix.Extension

	t     testing.TB
	today time.Time
}

// NewIntel makes an up-to-date platform, with documents that Intel signed the day before today.
func NewIntel(t testing.TB, tee dcap.TEE, today time.Time) *FakeIntel {
	t.Helper()
	m := &FakeIntel{t: t, today: today, TEE: tee, Version: 3, CRLUntil: today.AddDate(0, 1, 0)}
	m.Root = m.Issue("Intel SGX Root CA", nil, nil, true)
	m.Platform = m.Issue("Intel SGX PCK Platform CA", m.Root, nil, true)
	m.Processor = m.Issue("Intel SGX PCK Processor CA", m.Root, nil, true)
	m.Signing = m.Issue("Intel SGX TCB Signing", m.Root, nil, false)
	m.PCK = m.Certify(m.Platform)
	m.InfoSigner, m.IdentitySigner, m.CRLFrom = m.Signing, m.Signing, m.Platform
	m.QE = enclaveReport(0x15, "quoting enclave's author", 1, 8)
	m.Identity = m.addValidity(map[string]any{
		"id": "QE", "version": 2, "miscselect": "00000000", "miscselectMask": "FFFFFFFF",
		"attributes":     "11000000000000000000000000000000",
		"attributesMask": "FBFFFFFFFFFFFFFF0000000000000000",
		"mrsigner":       hex.EncodeToString(m.QE[128:160]), "isvprodid": 1,
		"tcbLevels": []any{
			tcbLevel("UpToDate", map[string]any{"isvsvn": 8}),
			tcbLevel("OutOfDate", map[string]any{"isvsvn": 5}, "INTEL-SA-00477"),
			tcbLevel("Revoked", map[string]any{"isvsvn": 1}),
		},
	})
	m.Info = m.addValidity(map[string]any{
		"id": "SGX", "version": 3, "fmspc": "00906ED50000", "pceId": "0000", "tcbType": 0,
	})
	m.SetTCBLevel("UpToDate")
	m.Body = enclaveReport(5, "author", 7, 2)
	if tee == dcap.TDX {
		m.Version, m.Identity["id"], m.Info["id"] = 4, "TD_QE", "TDX"
		m.Info["tdxModule"] = moduleIdentity("")
		m.Info["tdxModuleIdentities"] = []any{moduleIdentity("TDX_01")}
		m.Body = tdReport()
	}
	return m
}

// SetTCBLevel sets the only TCB level of the platform.
func (m *FakeIntel) SetTCBLevel(status string, advisories ...string) {
	svn := func(n int) []any {
		out := make([]any, 16)
		for i := range out {
			out[i] = map[string]any{"svn": n}
		}
		return out
	}
	least := map[string]any{"sgxtcbcomponents": svn(3), "pcesvn": 11}
	if m.TEE == dcap.TDX {
		least["tdxtcbcomponents"] = svn(0)
	}
	m.Info["tcbLevels"] = []any{tcbLevel(status, least, advisories...)}
}

func tcbLevel(status string, least map[string]any, advisories ...string) map[string]any {
	return map[string]any{
		"tcb": least, "tcbDate": "2030-01-01T00:00:00Z", "tcbStatus": status,
		"advisoryIDs": advisories,
	}
}

func (m *FakeIntel) addValidity(d map[string]any) map[string]any {
	d["issueDate"], d["nextUpdate"] = m.today.AddDate(0, 0, -1), m.today.AddDate(0, 0, 29)
	d["tcbEvaluationDataNumber"] = 30
	return d
}

func moduleIdentity(id string) map[string]any {
	return map[string]any{
		"id": id, "mrsigner": hex.EncodeToString(make([]byte, 48)),
		"attributes": "0000000000000000", "attributesMask": "FFFFFFFFFFFFFFFF",
		"tcbLevels": []any{
			tcbLevel("UpToDate", map[string]any{"isvsvn": 5}),
			tcbLevel("OutOfDate", map[string]any{"isvsvn": 2}, "INTEL-SA-01314"),
		},
	}
}

// Issue makes a key and its certificate; without a parent the certificate is self-signed.
func (m *FakeIntel) Issue(name string, parent *Authority, extension []byte, ca bool) *Authority {
	m.t.Helper()
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(m.t)
	serial := fixture.Must(rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 150)))(m.t)
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name},
		NotBefore: m.today.AddDate(-3, 0, 0), NotAfter: m.today.AddDate(3, 0, 0),
		IsCA: ca, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
	}
	if ca {
		template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	}
	if extension != nil {
		template.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{
			1, 2, 840, 113741, 1, 13, 1,
		}, Value: extension}}
	}
	if parent == nil {
		parent = &Authority{Cert: template, key: key}
	}
	der := fixture.Must(x509.CreateCertificate(rand.Reader, template, parent.Cert, key.Public(),
		parent.key.ECDSA()))(m.t)
	cert := fixture.Must(x509.ParseCertificate(der))(m.t)
	return &Authority{Cert: cert, key: key}
}

// Certify issues the certificate of the processor.
func (m *FakeIntel) Certify(by *Authority) *Authority {
	m.t.Helper()
	return m.Issue("Intel SGX PCK Certificate", by, sgxExtension(m.t), false)
}

// sgxExtension returns that of a processor 00906ed50000 with all components at 4 and PCESVN 11.
func sgxExtension(t testing.TB) []byte {
	t.Helper()
	type integerField struct {
		ID asn1.ObjectIdentifier
		N  int
	}
	type octetsField struct {
		ID asn1.ObjectIdentifier
		B  []byte
	}
	type sequenceField struct {
		ID asn1.ObjectIdentifier
		S  []asn1.RawValue
	}
	raw := func(v any) asn1.RawValue {
		der := fixture.Must(asn1.Marshal(v))(t)
		return asn1.RawValue{FullBytes: der}
	}
	id := func(more ...int) asn1.ObjectIdentifier {
		return append(asn1.ObjectIdentifier{1, 2, 840, 113741, 1, 13, 1}, more...)
	}
	var versions []asn1.RawValue
	for i := range 16 {
		versions = append(versions, raw(integerField{id(2, i+1), 4}))
	}
	versions = append(versions, raw(integerField{id(2, 17), 11}),
		raw(octetsField{id(2, 18), bytes.Repeat([]byte{4}, 16)}))
	return raw([]asn1.RawValue{
		raw(octetsField{id(1), make([]byte, 16)}), raw(sequenceField{id(2), versions}),
		raw(octetsField{id(3), []byte{0, 0}}),
		raw(octetsField{id(4), []byte{0x00, 0x90, 0x6e, 0xd5, 0, 0}}),
	}).FullBytes
}

func enclaveReport(attributes byte, author string, product, svn uint16) []byte {
	b := make([]byte, 384)
	b[48] = attributes
	copy(b[64:], Digest("code of "+author))
	copy(b[128:], Digest(author))
	binary.LittleEndian.PutUint16(b[256:], product)
	binary.LittleEndian.PutUint16(b[258:], svn)
	copy(b[320:], Digest("report data"))
	return b
}

// Offsets in a TDX report.
const (
	TDSVN        = 0
	TDModule     = 64
	TDAttributes = 120
	TDMRTD       = 136
	TDRTMR1      = 376
	TDReportData = 520
	TDSVNNow     = 584
	TDServiceTD  = 600
)

// tdReport returns that of a machine under version 1.5 of the TDX module.
func tdReport() []byte {
	b := make([]byte, 584)
	b[TDSVN], b[TDSVN+1] = 5, 1
	copy(b[TDMRTD:], Digest("firmware"))
	copy(b[TDRTMR1:], Digest("kernel"))
	copy(b[TDReportData:], Digest("report data"))
	return b
}

// Digest returns a digest to use as a measurement.
func Digest(s string) []byte {
	d := sha256.Sum256([]byte(s))
	return d[:]
}

func signSHA256(key *keys.PrivateKey, message []byte) ([]byte, error) {
	d := sha256.Sum256(message)
	return key.SignRaw(rand.Reader, d[:])
}

// Quote returns a quote of the chosen version with the report, and with all signatures. Any
// goroutine may call it.
func (m *FakeIntel) Quote() ([]byte, error) {
	key, err := keys.Generate(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	point, err := key.Public().Bytes()
	if err != nil {
		return nil, err
	}
	auth := []byte("data of the quoting enclave")
	copy(m.QE[320:], Digest(string(point[1:])+string(auth)))

	le := binary.LittleEndian
	signed := le.AppendUint16(le.AppendUint16(nil, m.Version), 2)
	if m.Version == 3 {
		signed = le.AppendUint32(signed, 0)
	} else {
		signed = le.AppendUint32(signed, uint32(m.TEE))
	}
	signed = append(signed, 0, 0, 0, 0, 0x93, 0x9a, 0x72, 0x33, 0xf7, 0x9c, 0x4c, 0xa9, 0x94, 0x0a,
		0x0d, 0xb3, 0x95, 0x7f, 0x06, 0x07)
	signed = append(signed, make([]byte, 20)...)
	if m.Version == 5 {
		kind := map[int]uint16{384: 1, 584: 2, 648: 3, 885: 4}[len(m.Body)]
		signed = le.AppendUint32(le.AppendUint16(signed, kind), uint32(len(m.Body)))
	}
	signed = append(signed, m.Body...)

	byKey, err := signSHA256(key, signed)
	if err != nil {
		return nil, err
	}
	byPCK, err := signSHA256(m.PCK.key, m.QE)
	if err != nil {
		return nil, err
	}
	inner := append(bytes.Clone(m.QE), byPCK...)
	inner = append(le.AppendUint16(inner, uint16(len(auth))), auth...)
	chain := m.Chain(m.PCK)
	inner = append(le.AppendUint32(le.AppendUint16(inner, 5), uint32(len(chain))), chain...)
	if m.Version > 3 {
		inner = append(le.AppendUint32(le.AppendUint16(nil, 6), uint32(len(inner))), inner...)
	}
	section := slices.Concat(byKey, point[1:], inner)
	return append(le.AppendUint32(signed, uint32(len(section))), section...), nil
}

// Chain returns the PEM from a certificate to the root.
func (m *FakeIntel) Chain(leaf *Authority) []byte {
	out := keys.CertPEM(leaf.Cert.Raw)
	for _, a := range []*Authority{m.Platform, m.Processor, m.Root} {
		if a != leaf && bytes.Equal(leaf.Cert.RawIssuer, a.Cert.RawSubject) {
			return append(out, m.Chain(a)...)
		}
	}
	return out
}

func (m *FakeIntel) signDocument(name string, by *Authority, doc map[string]any) []byte {
	m.t.Helper()
	inner := fixture.Must(json.Marshal(doc))(m.t)
	signature := fixture.Must(signSHA256(by.key, inner))(m.t)
	return []byte(`{"` + name + `":` + string(inner) + `,"signature":"` +
		hex.EncodeToString(signature) + `"}`)
}

func (m *FakeIntel) issueCRL(by *Authority, revoked []*x509.Certificate) []byte {
	m.t.Helper()
	list := &x509.RevocationList{
		Number: big.NewInt(1), ThisUpdate: m.today.AddDate(0, 0, -1), NextUpdate: m.CRLUntil,
		ExtraExtensions: m.CRLMore,
	}
	for _, c := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{
				SerialNumber: c.SerialNumber, RevocationTime: m.today.AddDate(0, 0, -2),
			})
	}
	der := fixture.Must(x509.CreateRevocationList(rand.Reader, list, by.Cert, by.key.ECDSA()))(m.t)
	return der
}

// Collateral returns the collateral for the platform.
func (m *FakeIntel) Collateral() *dcap.Collateral {
	m.t.Helper()
	return &dcap.Collateral{
		TCBInfo:         m.signDocument("tcbInfo", m.InfoSigner, m.Info),
		TCBInfoChain:    m.Chain(m.InfoSigner),
		QEIdentity:      m.signDocument("enclaveIdentity", m.IdentitySigner, m.Identity),
		QEIdentityChain: m.Chain(m.IdentitySigner),
		PCKCRL:          m.issueCRL(m.CRLFrom, m.RevokedPCK), PCKCRLChain: m.Chain(m.CRLFrom),
		RootCRL: m.issueCRL(m.Root, m.RevokedRoot),
	}
}

// Evidence returns a quote with its collateral.
func (m *FakeIntel) Evidence() *attest.Evidence {
	m.t.Helper()
	format := attest.FormatSGX
	if m.TEE == dcap.TDX {
		format = attest.FormatTDX
	}
	q := fixture.Must(m.Quote())(m.t)
	return &attest.Evidence{Format: format, Quote: q, Endorsements: m.Collateral().Marshal(m.TEE)}
}

// TrustedRoot returns the root that a verifier must trust.
func (m *FakeIntel) TrustedRoot() dcap.Root {
	return sha256.Sum256(m.Root.Cert.RawSubjectPublicKeyInfo)
}
