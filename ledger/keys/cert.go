package keys

import (
	"crypto/ecdsa"
	"crypto/sha1" // RFC 5280 4.2.1.2 identifies keys by SHA-1; no trust depends on it
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"math/big"
	"time"
)

// Validity is the validity of a certificate, both ends included.
type Validity struct{ NotBefore, NotAfter time.Time }

// ValidForDays returns the validity that CCF gives: it ends one second before that many days have
// passed.
func ValidForDays(notBefore time.Time, days int) Validity {
	from := notBefore.UTC().Truncate(time.Second)
	return Validity{NotBefore: from, NotAfter: from.Add(time.Duration(days)*24*time.Hour -
		time.Second)}
}

// CertValidity returns the validity of a certificate.
func CertValidity(cert *x509.Certificate) Validity {
	return Validity{NotBefore: cert.NotBefore, NotAfter: cert.NotAfter}
}

// Issuer signs certificates: its key and its own certificate.
type Issuer struct {
	Key  *PrivateKey
	Cert *x509.Certificate
}

// serialSize is the length of a serial number. With 128 random bits there is no need to record the
// used ones.
const serialSize = 16

// Object identifiers of the extensions, RFC 5280 section 4.2.1.
var (
	oidSubjectKeyID     = asn1.ObjectIdentifier{2, 5, 29, 14}
	oidKeyUsage         = asn1.ObjectIdentifier{2, 5, 29, 15}
	oidSubjectAltName   = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidBasicConstraints = asn1.ObjectIdentifier{2, 5, 29, 19}
	oidAuthorityKeyID   = asn1.ObjectIdentifier{2, 5, 29, 35}
)

// Fixed values of the extensions, with the same bytes as in CCF.
var (
	caPathLen1 = []byte{0x30, 0x06, 0x01, 0x01, 0xff, 0x02, 0x01, 0x01}
	notCA      = []byte{0x30, 0x00}
	caKeyUsage = []byte{0x03, 0x02, 0x02, 0x84} // digitalSignature, keyCertSign
)

// caProfile has the extensions that let a certificate sign others, as DER.
type caProfile struct{ constraints, usage []byte }

// serviceProfile is that of CCF, for services and for self-signed certificates of nodes.
var serviceProfile = &caProfile{caPathLen1, caKeyUsage}

// ServiceCert makes the self-signed certificate of a service, the root of trust for its clients.
// subject is a name as in "CN=CCF Service".
func ServiceCert(random io.Reader, key *PrivateKey, subject string, w Validity) ([]byte, error) {
	name, err := ParseSubject(subject)
	if err != nil {
		return nil, err
	}
	return issueCertPEM(random, certTemplate{
		subject: name, issuer: name, key: key.Public(), signer: key, ca: serviceProfile, window: w,
	})
}

// RenewServiceCert makes a new certificate for the same service key and name. Only serial number
// and validity differ.
func RenewServiceCert(random io.Reader, key *PrivateKey, old *x509.Certificate,
	w Validity) ([]byte, error) {
	if !SamePublicKey(key.Public(), certPublicKey(old)) {
		return nil, errors.New("renewing a service certificate: the key is not the key of the certificate")
	}
	return issueCertPEM(random, certTemplate{
		subject: old.RawSubject, issuer: old.RawSubject, key: key.Public(), signer: key,
		ca: serviceProfile, window: w,
	})
}

// NodeSelfCert makes a node's self-signed certificate, which it shows before, and beside, the one
// that the service endorses. It may sign, as CCF's does. Additional extensions, such as evidence in
// forms that clients know, are not critical.
func NodeSelfCert(random io.Reader, key *PrivateKey, subject string, sans []SAN, w Validity,
	add ...pkix.Extension) ([]byte, error) {
	name, alt, err := marshalNames(subject, sans)
	if err != nil {
		return nil, err
	}
	return issueCertPEM(random, certTemplate{
		subject: name, issuer: name, key: key.Public(), signer: key, ca: serviceProfile, san: alt,
		window: w, extraExtensions: add,
	})
}

// oidEvidence marks the evidence in a node's certificate: TCG DICE tagged evidence, as in the
// "interoperable RA-TLS" profile of the Confidential Computing Consortium.
var oidEvidence = asn1.ObjectIdentifier{2, 23, 133, 5, 4, 9}

// NodeEvidenceCert makes the self-signed certificate that a node shows to other nodes. It has
// evidence about the code that holds the key. The evidence is not critical, so that tools that do
// not know it can still read the certificate. Unlike the others it is returned as DER: no table or
// file stores it, and with its evidence it may exceed MaxPEM.
func NodeEvidenceCert(random io.Reader, key *PrivateKey, subject string, evidence []byte,
	w Validity) ([]byte, error) {
	name, err := ParseSubject(subject)
	if err != nil {
		return nil, err
	}
	return issueCertDER(random, certTemplate{
		subject: name, issuer: name, key: key.Public(), signer: key, ca: serviceProfile,
		evidence: evidence, window: w,
	})
}

// CertEvidence returns the evidence in a certificate; nil when there is none.
func CertEvidence(cert *x509.Certificate) []byte {
	for _, e := range cert.Extensions {
		if e.Id.Equal(oidEvidence) {
			return e.Value
		}
	}
	return nil
}

// EndorseNode signs the certificate request of a node with the service key. Name, key and
// alternative names come from the request. All other requested extensions are ignored.
func EndorseNode(random io.Reader, csrPEM []byte, service Issuer, w Validity) ([]byte, error) {
	csr, err := ParseCSR(csrPEM)
	if err != nil {
		return nil, err
	}
	pub, err := asEC(csr.PublicKey)
	if err != nil {
		return nil, err
	}
	return issueCertPEM(random, certTemplate{
		subject: csr.RawSubject, issuer: service.Cert.RawSubject, key: pub, signer: service.Key,
		issuerCert: service.Cert, san: requestedSAN(csr), window: w,
	})
}

// EndorseIdentity signs the key and name of an older service with the current service key. It is in
// the JSON receipts of transactions before a recovery.
func EndorseIdentity(random io.Reader, old *x509.Certificate, service Issuer) ([]byte, error) {
	pub, err := CertKey(old)
	if err != nil {
		return nil, err
	}
	return issueCertPEM(random, certTemplate{
		subject: old.RawSubject, issuer: service.Cert.RawSubject, key: pub, signer: service.Key,
		issuerCert: service.Cert, ca: serviceProfile, window: CertValidity(service.Cert),
	})
}

// certTemplate has the parts that differ between the certificates of a service.
type certTemplate struct {
	subject, issuer []byte // DER names
	key             *ecdsa.PublicKey
	signer          *PrivateKey
	issuerCert      *x509.Certificate // nil when self-signed
	ca              *caProfile        // nil if it may sign no certificates
	san             []byte            // DER GeneralNames, or none
	evidence        []byte            // of the code that holds the key, or none
	extraExtensions []pkix.Extension
	window          Validity
}

// issueCertPEM signs one certificate and returns its PEM text.
func issueCertPEM(random io.Reader, c certTemplate) ([]byte, error) {
	der, err := issueCertDER(random, c)
	if err != nil {
		return nil, err
	}
	return CertPEM(der), nil
}

// issueCertDER signs one certificate and returns it as DER. All extensions go through
// ExtraExtensions, because the standard library would use its own order, and another digest to
// identify keys.
func issueCertDER(random io.Reader, c certTemplate) ([]byte, error) {
	spki, err := MarshalSPKI(c.key)
	if err != nil {
		return nil, err
	}
	serial, err := newSerial(random)
	if err != nil {
		return nil, err
	}
	authority, err := c.authorityKeyID()
	if err != nil {
		return nil, err
	}
	extra := standardExtensions(c.ca, keyID(spki), authority, c.san)
	if len(c.evidence) > 0 {
		extra = append(extra, pkix.Extension{Id: oidEvidence, Value: c.evidence})
	}
	extra = append(extra, c.extraExtensions...)
	template := &x509.Certificate{
		SerialNumber: serial, RawSubject: c.subject,
		SignatureAlgorithm: signatureAlgorithm(c.signer),
		NotBefore:          c.window.NotBefore.UTC(), NotAfter: c.window.NotAfter.UTC(),
		ExtraExtensions: extra,
	}
	parent := &x509.Certificate{RawSubject: c.issuer, PublicKey: c.signer.Public()}
	der, err := x509.CreateCertificate(random, template, parent, c.key, c.signer.ec)
	if err != nil {
		return nil, fmt.Errorf("signing a certificate: %w", err)
	}
	return der, nil
}

func (c *certTemplate) authorityKeyID() ([]byte, error) {
	if c.issuerCert == nil {
		return keyID(c.signer.spki), nil
	}
	if !SamePublicKey(c.signer.Public(), certPublicKey(c.issuerCert)) {
		return nil, errors.New("signing a certificate: the issuer's key is not the key of its certificate")
	}
	if len(c.issuerCert.SubjectKeyId) > 0 {
		return c.issuerCert.SubjectKeyId, nil
	}
	return keyID(c.signer.spki), nil
}

func standardExtensions(ca *caProfile, subjectID, authorityID, san []byte) []pkix.Extension {
	constraints := pkix.Extension{Id: oidBasicConstraints, Critical: true, Value: notCA}
	out := make([]pkix.Extension, 0, 5)
	if ca != nil {
		constraints.Value = ca.constraints
		out = append(out, constraints, pkix.Extension{
			Id: oidKeyUsage, Critical: true, Value: ca.usage,
		})
	} else {
		out = append(out, constraints)
	}
	subject := append([]byte{asn1.TagOctetString, byte(len(subjectID))}, subjectID...)
	authority := append([]byte{0x30, byte(len(authorityID) + 2), 0x80, byte(len(authorityID))},
		authorityID...)
	out = append(out, pkix.Extension{Id: oidSubjectKeyID, Value: subject},
		pkix.Extension{Id: oidAuthorityKeyID, Value: authority})
	if len(san) > 0 {
		out = append(out, pkix.Extension{Id: oidSubjectAltName, Value: san})
	}
	return out
}

// keyID returns the id by RFC 5280's first method: SHA-1 of the bits of the public key.
func keyID(spki []byte) []byte {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Key       asn1.BitString
	}
	if _, err := asn1.Unmarshal(spki, &info); err != nil {
		return nil
	}
	sum := sha1.Sum(info.Key.RightAlign()) // see the import
	return sum[:]
}

func newSerial(random io.Reader) (*big.Int, error) {
	var b [serialSize]byte
	if _, err := io.ReadFull(random, b[:]); err != nil {
		return nil, fmt.Errorf("drawing a serial number: %w", err)
	}
	serial := new(big.Int).SetBytes(b[:])
	if serial.Sign() == 0 {
		serial.SetInt64(1)
	}
	return serial, nil
}

func signatureAlgorithm(key *PrivateKey) x509.SignatureAlgorithm {
	switch Hash(key.ec.Curve).Size() {
	case 32:
		return x509.ECDSAWithSHA256
	case 48:
		return x509.ECDSAWithSHA384
	}
	return x509.ECDSAWithSHA512
}

func certPublicKey(cert *x509.Certificate) *ecdsa.PublicKey {
	pub, _ := cert.PublicKey.(*ecdsa.PublicKey)
	return pub
}
