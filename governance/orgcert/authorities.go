// Package orgcert decides which client certificates speak for an organisation: those that chain to
// the authority that members voted for under its name, unless their issuer has revoked them
// (docs/spec/authorities.md). The name comes from the vote, and never from a certificate.
//
// The package is pure: callers bring the transaction and the time.
package orgcert

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// maxVotedCerts bounds the certificates of one authority.
const maxVotedCerts = 16

// Authorities are those of all organisations in one state. They never change, so any goroutine may
// use them.
type Authorities struct {
	voted                []votedCert
	roots, intermediates *x509.CertPool
}

type votedCert struct {
	*x509.Certificate
	owner  string
	isRoot bool
}

// Read returns the authorities of a state. A voted certificate that another one of its organisation
// has issued is no root, so that its issuer can revoke and constrain it.
func Read(tx *kv.Tx) *Authorities {
	a := &Authorities{roots: x509.NewCertPool(), intermediates: x509.NewCertPool()}
	tables.OrgAuthorities.EachReadable(tx, func(name, text string) {
		certs, _ := parseAuthority(name, text) // a row that CheckVote would refuse admits nobody
		for _, cert := range certs {
			isRoot := !slices.ContainsFunc(certs,
				func(c *x509.Certificate) bool { return isAbove(c, cert) })
			a.voted = append(a.voted, votedCert{cert, name, isRoot})
			if isRoot {
				a.roots.AddCert(cert)
			} else {
				a.intermediates.AddCert(cert)
			}
		}
	})
	return a
}

func parseAuthority(name, text string) ([]*x509.Certificate, error) {
	certs, err := keys.ParseBegunCertsPEM([]byte(text))
	switch {
	case !organisation.IsName(name):
		return nil, errors.New("a name has 1 to 40 letters, digits, dots, dashes and underscores")
	case err != nil:
		return nil, err
	case len(certs) > maxVotedCerts:
		return nil, fmt.Errorf("it has more than %d certificates: leave out the intermediate ones",
			maxVotedCerts)
	}
	for _, cert := range certs {
		if _, err := keys.ParseUntrustedCert(cert.Raw); err != nil {
			return nil, err
		}
		if !cert.IsCA || cert.KeyUsage != 0 && cert.KeyUsage&x509.KeyUsageCertSign == 0 {
			return nil, fmt.Errorf("%s may issue no certificates: it needs CA:TRUE and keyCertSign",
				describe(cert))
		}
		if err := checkEnforceable(cert); err != nil {
			return nil, err
		}
	}
	return certs, nil
}

// CheckVote returns the reason why an organisation cannot have the authority that tx has written.
func CheckVote(tx *kv.Tx, name string, now time.Time) error {
	text, _, err := tables.OrgAuthorities.Get(tx, name)
	if err != nil {
		return err
	}
	certs, err := parseAuthority(name, text)
	if err == nil {
		err = keys.CheckCertsBegun([]byte(text))
	}
	if err != nil {
		return err
	}
	all := Read(tx)
	for _, cert := range certs {
		if now.After(cert.NotAfter) {
			return fmt.Errorf("%s has expired: leave it out", describe(cert))
		}
		if err := all.checkUnrelated(name, cert); err != nil {
			return err
		}
	}
	if err := all.checkRootsUnrevoked(tx, name); err != nil {
		return err
	}
	return checkNameDistinct(tx, name)
}

// checkRootsUnrevoked refuses to make a root of an issuer that the former authority has revoked.
// No chain would pass that revocation any more.
func (a *Authorities) checkRootsUnrevoked(tx *kv.Tx, name string) error {
	var text string
	row, _ := tx.Map(tables.OrgAuthoritiesTable).Before([]byte(name))
	_ = json.Unmarshal(row, &text) // a new name has no former certificates
	former, _ := parseAuthority(name, text)
	for _, v := range a.voted {
		if v.owner == name && v.isRoot && isRevokedUnder(tx, former, v.Certificate) {
			return fmt.Errorf("%s is revoked, or its issuer is: leave it out",
				describe(v.Certificate))
		}
	}
	return nil
}

// isRevokedUnder reports whether some issuers have revoked a certificate, or one of them above it.
func isRevokedUnder(tx *kv.Tx, issuers []*x509.Certificate, cert *x509.Certificate) bool {
	reached := []*x509.Certificate{cert}
	for i := 0; i < len(reached); i++ {
		for _, issuer := range issuers {
			switch {
			case !isAbove(issuer, reached[i]):
			case isRevoked(tx, issuer, reached[i]):
				return true
			case !slices.Contains(reached, issuer):
				reached = append(reached, issuer)
			}
		}
	}
	return false
}

// checkUnrelated refuses a certificate with which one organisation could speak for another.
func (a *Authorities) checkUnrelated(name string, cert *x509.Certificate) error {
	for _, other := range a.voted {
		switch {
		case other.owner == name:
		case haveOneKey(cert, other.Certificate):
			return fmt.Errorf("organisation %s has the key of %s already: each needs its own root",
				other.owner, describe(cert))
		case hasIssued(cert, other.Certificate) || hasIssued(other.Certificate, cert):
			return fmt.Errorf("%s is in one chain with the authority of %s: each organisation needs its own root",
				describe(cert), other.owner)
		}
	}
	return nil
}

// checkNameDistinct refuses a name that only looks like that of another authority or of a member.
func checkNameDistinct(tx *kv.Tx, name string) error {
	if _, known := tx.Map(tables.OrgAuthoritiesTable).Before([]byte(name)); known {
		return nil // a later member must not keep it from replacing its roots
	}
	names := tables.Bytes(tables.OrgAuthorities).Keys(tx)
	tables.Members.EachReadable(tx, func(id string, m tables.MemberInfo) {
		names = append(names, organisation.FromMember(id, m.MemberData).Name)
	})
	for _, other := range names {
		if other != name && organisation.Skeleton(other) == organisation.Skeleton(name) {
			return fmt.Errorf("the name looks like %.40q: use exactly that one, or a distinct one", other)
		}
	}
	return nil
}

func haveOneKey(a, b *x509.Certificate) bool {
	key, ok := a.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return ok && key.Equal(b.PublicKey)
}

func hasIssued(issuer, cert *x509.Certificate) bool {
	return bytes.Equal(issuer.RawSubject, cert.RawIssuer) && cert.CheckSignatureFrom(issuer) == nil
}

// isAbove is hasIssued, but no certificate is above one with its own key.
func isAbove(issuer, cert *x509.Certificate) bool {
	return !haveOneKey(issuer, cert) && hasIssued(issuer, cert)
}

func describe(cert *x509.Certificate) string {
	name := cert.Subject.CommonName
	if name == "" {
		name = append(subjectHolder(cert.Subject), identifyingNames(cert)...).format()
	}
	return fmt.Sprintf("the certificate of %.100q", name)
}
