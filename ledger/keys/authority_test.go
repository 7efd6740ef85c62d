package keys_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// TestOnlyServicesAreCertified: of all that the keys of an authority and of a service can sign,
// one certificate passes.
func TestOnlyServicesAreCertified(t *testing.T) {
	w := keys.ValidForDays(time.Now(), 2)
	parse := func(text []byte, err error) *x509.Certificate {
		fixture.Check(t, err)
		return fixture.Must(keys.ParseCertPEM(text))(t)
	}
	newKey := func() *keys.PrivateKey {
		return fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	}
	authority, other, service := keys.Issuer{Key: newKey()}, keys.Issuer{Key: newKey()},
		keys.Issuer{Key: newKey()}
	authority.Cert = parse(keys.AuthorityCert(rand.Reader, authority.Key, w))
	other.Cert = parse(keys.AuthorityCert(rand.Reader, other.Key, w))
	service.Cert = parse(keys.ServiceCert(rand.Reader, service.Key, "CN=Service", w))
	csr := fixture.Must(keys.NodeCSR(rand.Reader, newKey(), "CN=Node", nil))(t)

	certified := parse(keys.CertifyService(rand.Reader, service.Cert, authority))
	fixture.Equal(t, keys.IsCertifiedBy(certified, authority.Cert), true, "the service")
	fixture.SlicesEqual(t, certified.RawSubject, service.Cert.RawSubject)
	fixture.SlicesEqual(t, certified.SubjectKeyId, service.Cert.SubjectKeyId)
	fixture.Equal(t, keys.CertValidity(certified), keys.CertValidity(authority.Cert))

	sameName := keys.Issuer{Key: other.Key, Cert: parse(keys.ServiceCert(rand.Reader, other.Key,
		"CN="+authority.Cert.Subject.CommonName, w))}
	for name, c := range map[string][2]*x509.Certificate{
		"another authority":    {certified, other.Cert},
		"the authority itself": {authority.Cert, authority.Cert},
		"a node":               {parse(keys.EndorseNode(rand.Reader, csr, authority, w)), authority.Cert},
		"an earlier identity": {
			parse(keys.EndorseIdentity(rand.Reader, service.Cert, authority)), authority.Cert,
		},
		"another key under the authority's name": {
			parse(keys.CertifyService(rand.Reader, service.Cert, sameName)), authority.Cert,
		},
		"a service as an authority": {
			parse(keys.CertifyService(rand.Reader, other.Cert, service)), service.Cert,
		},
	} {
		fixture.Equal(t, keys.IsCertifiedBy(c[0], c[1]), false, name)
	}
}
