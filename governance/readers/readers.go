// Package readers decides who may read the files, the metrics and the governance of a service that
// is closed to strangers (docs/spec/confidential.md). The package is pure.
package readers

import (
	"crypto/x509"

	"concordat/governance/features"
	"concordat/governance/followerkey"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// IsClosed reports whether the service was founded closed, or members voted set_closed_service.
func IsClosed(tx *kv.Tx) bool { return tx.Map(tables.ClosedServiceTable).Has(tables.Z8) }

// WatchFullyClosed returns a function that reports whether the newest state of a store is closed,
// and all seats run a program that closes more than files and metrics. A node that does not would
// serve strangers anyway, and the commands of its organisation present no key for the rest.
func WatchFullyClosed(begin func() *kv.Tx) func() bool {
	isLenient := features.Watch(begin, func(tx *kv.Tx) bool {
		return !IsClosed(tx) || !features.IsInAllSeats(tx, features.ClosedGovernance)
	})
	return func() bool { return !isLenient() }
}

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
