// Package readers decides who may fetch the files and metrics of a service that members have closed
// to strangers (docs/spec/confidential.md). The package is pure.
package readers

import (
	"crypto/x509"

	"concordat/governance/followerkey"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// IsClosed reports whether members voted set_closed_service.
func IsClosed(tx *kv.Tx) bool { return tx.Map(tables.ClosedServiceTable).Has(tables.Z8) }

// Admits reports whether a certificate is an operator's, or has the key of a member, a follower or
// a voted reader. A follower has no certificate until it has read the ledger, so the key counts.
// The caller asks the list of revoked keys.
func Admits(tx *kv.Tx, cert *x509.Certificate) bool {
	if OrganisationOf(tx, cert) != "" {
		return true
	}
	isVoted := tables.NamesOperator(tx, keys.CertID(cert.Raw))
	tables.Readers.EachReadable(tx, func(_ string, r tables.Reader) {
		isVoted = isVoted || hasKeyOf(r.Cert, cert)
	})
	return isVoted
}

// MemberOf returns the member whose own key, or whose follower's, a certificate has. It returns ""
// if there is none, or no certificate. A member's own key comes first, since another member may
// have named it for its follower before the admission.
func MemberOf(tx *kv.Tx, cert *x509.Certificate) (found string) {
	if cert == nil {
		return ""
	}
	for _, member := range tables.MemberCerts.Keys(tx) {
		if own, _ := tables.MemberCerts.PEM(tx, member); hasKeyOf(own, cert) {
			return member
		}
		if follower, _ := followerkey.InForce(tx, member); hasKeyOf(follower.Cert, cert) {
			found = member
		}
	}
	return found
}

func hasKeyOf(knownPEM string, cert *x509.Certificate) bool {
	known, err := keys.ParseCertPEM([]byte(knownPEM))
	return err == nil && keys.CertKeyID(known) == keys.CertKeyID(cert)
}

// OrganisationOf is MemberOf that also knows the certificate of a member's operator. That comes
// first, since another member may have named its key for a follower.
func OrganisationOf(tx *kv.Tx, cert *x509.Certificate) (found string) {
	if cert == nil {
		return ""
	}
	tables.Members.EachReadable(tx, func(member string, m tables.MemberInfo) {
		if organisation.FromMember(member, m.MemberData).OperatorID == keys.CertID(cert.Raw) {
			found = member
		}
	})
	if found == "" {
		return MemberOf(tx, cert)
	}
	return found
}
