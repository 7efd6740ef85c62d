package keys

import (
	"bytes"
	"crypto/x509"
	"io"
	"time"
)

// The profiles of a certificate authority. No certificate that a service or a node makes has one of
// them, whatever its name: a service signs the keys of earlier services, and must not pass for
// their authority.
var (
	// authorityProfile signs only certificates, of services.
	authorityProfile = &caProfile{caPathLen1, []byte{0x03, 0x02, 0x02, 0x04}}
	// certifiedProfile signs roots, and certificates of nodes.
	certifiedProfile = &caProfile{
		[]byte{0x30, 0x06, 0x01, 0x01, 0xff, 0x02, 0x01, 0x00}, caKeyUsage,
	}
)

// AuthorityCert makes the self-signed certificate of a certificate authority. Its name has a part
// of the key's id, so that it differs from that of every service and of every unrelated authority.
func AuthorityCert(random io.Reader, key *PrivateKey, w Validity) ([]byte, error) {
	name, err := ParseSubject("CN=Concordat Authority " + key.ID()[:16])
	if err != nil {
		return nil, err
	}
	return issueCertPEM(random, certTemplate{
		subject: name, issuer: name, key: key.Public(), signer: key, ca: authorityProfile,
		window: w,
	})
}

// SuccessorCerts makes the certificate of an authority that takes over from a former one, and its
// link: a certificate for the former key, by the new one. Both have the former name, as in RFC
// 4210, section 4.4, so the link does not count towards the length of a path.
func SuccessorCerts(random io.Reader, key *PrivateKey, w Validity, former *x509.Certificate,
	linkEnd time.Time) (cert, link []byte, err error) {
	formerKey, err := CertKey(former)
	if err != nil {
		return nil, nil, err
	}
	template := certTemplate{
		subject: former.RawSubject, issuer: former.RawSubject, key: key.Public(), signer: key,
		ca: authorityProfile, window: w,
	}
	if cert, err = issueCertPEM(random, template); err != nil {
		return nil, nil, err
	}
	template.key, template.window.NotAfter = formerKey, linkEnd
	link, err = issueCertPEM(random, template)
	return cert, link, err
}

// CertifyService signs the key and name of a service with the key of its authority. The certificate
// lasts as long as the authority's, and verifies all that the service's own verifies.
func CertifyService(random io.Reader, service *x509.Certificate, authority Issuer) ([]byte, error) {
	pub, err := CertKey(service)
	if err != nil {
		return nil, err
	}
	return issueCertPEM(random, certTemplate{
		subject: service.RawSubject, issuer: authority.Cert.RawSubject, key: pub,
		signer: authority.Key, issuerCert: authority.Cert, ca: certifiedProfile,
		window: CertValidity(authority.Cert),
	})
}

// IsAuthority reports whether a certificate is that of a certificate authority, and not that of a
// service. It may be nil.
func IsAuthority(cert *x509.Certificate) bool {
	return cert != nil && cert.IsCA && cert.MaxPathLen == 1 &&
		cert.KeyUsage == x509.KeyUsageCertSign
}

// IsCertifiedBy reports whether cert is what an authority gives to the key of a service. It does
// not look at dates.
func IsCertifiedBy(cert, authority *x509.Certificate) bool {
	return IsAuthority(authority) && cert.IsCA && cert.MaxPathLenZero &&
		cert.KeyUsage == x509.KeyUsageCertSign|x509.KeyUsageDigitalSignature &&
		certPublicKey(cert) != nil && bytes.Equal(cert.RawIssuer, authority.RawSubject) &&
		cert.CheckSignatureFrom(authority) == nil
}

// CertifiedService returns the first certificate in a PEM text for which IsCertifiedBy holds, and
// otherwise nil.
func CertifiedService(text []byte, authority *x509.Certificate) *x509.Certificate {
	for _, one := range SplitCertsPEM(text) {
		if cert, err := ParseCertPEM(one); err == nil && IsCertifiedBy(cert, authority) {
			return cert
		}
	}
	return nil
}
