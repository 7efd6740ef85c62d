package testbed

import (
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"

	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// OrgCaller returns the holder of a new certificate from an organisation's authority.
func (s *Service) OrgCaller(organisation, commonName string) (*Caller, error) {
	authority, err := s.ensureAuthority(organisation)
	if err != nil {
		return nil, fmt.Errorf("the organisation %q: %w", organisation, err)
	}
	holder := organisation + "/" + commonName
	s.issued[holder]++
	client, err := remember(s.keys, fmt.Sprint("issued/", holder, "/", s.issued[holder]),
		func() (*keys.Issuer, error) {
			return issue(&x509.Certificate{
				Subject:     pkix.Name{CommonName: commonName},
				ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
			}, authority)
		})
	if err != nil {
		return nil, err
	}
	c := &Caller{
		ID:      keys.CertID(client.Cert.Raw),
		Account: orgcert.Account(organisation, client.Cert.Subject),
		key:     client.Key, certDER: client.Cert.Raw, organisation: organisation,
	}
	s.trace.noteCaller(c, organisation, commonName)
	return c, nil
}

func (s *Service) ensureAuthority(name string) (*keys.Issuer, error) {
	root, err := remember(s.keys, "authority/"+name, func() (*keys.Issuer, error) {
		return issue(&x509.Certificate{
			Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		}, nil)
	})
	if err != nil {
		return nil, err
	}
	return root, s.Update(func(tx *kv.Tx) error {
		if tx.Map(tables.OrgAuthoritiesTable).Has([]byte(name)) {
			return nil
		}
		text := string(keys.CertPEM(root.Cert.Raw))
		if err := tables.OrgAuthorities.Put(tx, name, text); err != nil {
			return err
		}
		orgcert.RecordNaming(tx)
		return orgcert.CheckVote(tx, name, s.Now())
	})
}

// issue makes a key and its certificate, which is self-signed without an issuer.
func issue(template *x509.Certificate, by *keys.Issuer) (*keys.Issuer, error) {
	key, err := keys.Generate(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if by == nil {
		by = &keys.Issuer{Key: key, Cert: template}
	}
	template.NotBefore, template.NotAfter = always.NotBefore, always.NotAfter
	der, err := x509.CreateCertificate(rand.Reader, template, by.Cert, key.Public(), by.Key.ECDSA())
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &keys.Issuer{Key: key, Cert: cert}, err
}
