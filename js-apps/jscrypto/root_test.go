package jscrypto

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestRootCertificates(t *testing.T) {
	root := pki.Authority(t, "root")
	issue := func(name string, ca bool, by *pki.Identity) string {
		return encodePEM("CERTIFICATE", pki.Issue(t, x509.Certificate{
			Subject: pkix.Name{CommonName: name}, IsCA: ca, BasicConstraintsValid: true,
		}, by).Cert.Raw)
	}
	good := issue("other", true, nil)
	fixture.Equal(t, IsValidX509RootCACert(good), true)
	for name, text := range map[string]string{
		"intermediate": issue("middle", true, root), "leaf": issue("leaf", false, root),
		"self-signed leaf":              issue("leaf", false, nil),
		"intermediate with root's name": issue("root", true, root),
		"two roots":                     good + good, "nothing": "",
	} {
		fixture.Equal(t, IsValidX509RootCACert(text), false, name)
	}
}
