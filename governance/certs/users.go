package certs

import (
	"crypto/x509"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// MaxUserWarnings bounds the warnings about users in each state. So those who expired long ago hide
// no user who is about to.
const MaxUserWarnings = 20

// parsedUsers spares each check the parsing of all users' certificates.
var parsedUsers keys.Memo[*Certificate]

// ParseUser returns the certificate of a user, false if it cannot be read.
func ParseUser(pem []byte) (Certificate, bool) {
	if c, ok := parsedUsers.Get(pem); ok {
		return *c, true
	}
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return Certificate{}, false
	}
	c := Certificate{
		Kind: User, Name: keys.CertID(cert.Raw), CommonName: cert.Subject.CommonName,
		Renewable: true, Window: keys.CertValidity(cert),
	}
	parsedUsers.Put(pem, &c)
	return c, true
}

// userCertificates returns those of all users, in the order of their expiry.
func userCertificates(tx *kv.Tx) (list []Certificate) {
	tx.Map(tables.UsersCerts).ForEach(func(_, pem []byte) bool {
		if c, ok := ParseUser(pem); ok {
			list = append(list, c)
		}
		return true
	})
	slices.SortStableFunc(list, func(a, b Certificate) int {
		return a.Window.NotAfter.Compare(b.Window.NotAfter)
	})
	return list
}

// organisationCertificates returns, for each organisation, the voted certificate that ends first.
// It does so beside a newer root too, since callers may still depend on the old one.
func organisationCertificates(tx *kv.Tx) (list []Certificate) {
	tables.OrgAuthorities.EachReadable(tx, func(name, text string) {
		voted, err := keys.ParseBegunCertsPEM([]byte(text))
		if err != nil {
			return
		}
		first := slices.MinFunc(voted,
			func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		list = append(list, Certificate{
			Kind: Organisation, Name: name, CommonName: first.Subject.CommonName, Renewable: true,
			Window: keys.CertValidity(first),
		})
	})
	return list
}
