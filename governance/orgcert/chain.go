package orgcert

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// maxChain bounds a chain, with the client's certificate and the root.
const maxChain = 5

var errTooLong = fmt.Errorf("the chain is too long: it may have %d certificates, with the root",
	maxChain)

func parseChain(ders [][]byte) (certs []*x509.Certificate, err error) {
	if len(ders) > maxChain {
		return nil, errTooLong
	}
	for _, der := range ders {
		cert, err := keys.ParseUntrustedCert(der)
		if err != nil {
			return nil, err
		}
		certs = append(certs, cert)
	}
	return certs, nil
}

// verifyChain returns a valid chain from a certificate to a root, and whose root that is.
func (a *Authorities) verifyChain(tx *kv.Tx, cert *x509.Certificate, sent []*x509.Certificate,
	now time.Time) (chain []*x509.Certificate, owner string, err error) {
	intermediates := a.intermediates.Clone()
	for _, c := range sent {
		intermediates.AddCert(c)
	}
	chains, err := cert.Verify(x509.VerifyOptions{
		Roots: a.roots, Intermediates: intermediates, CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return nil, "", explainInvalid(err)
	}
	if owner, err = a.findOwner(slices.Concat(chains...)); err != nil {
		return nil, "", err
	}
	for _, chain := range chains {
		if err = checkChain(tx, chain); err == nil {
			return chain, owner, nil
		}
	}
	return nil, "", err
}

// explainInvalid adds what to do to an error of package x509, which may quote a long name.
func explainInvalid(err error) error {
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return fmt.Errorf("no chain leads to the authority of an organisation (%.300v): send the intermediate certificates too", err)
	}
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	if ok && invalid.Reason == x509.IncompatibleUsage {
		return errNoClientUsage
	}
	return fmt.Errorf("the chain is not valid (%.300v): get a new one from its authority", err)
}

var errNoClientUsage = errors.New(
	"the chain lacks the usage for clients: issue it with extendedKeyUsage=clientAuth")

// findOwner returns the one organisation whose voted keys are among some certificates. A vote
// cannot see all links between authorities, since they can certify each other later.
func (a *Authorities) findOwner(certs []*x509.Certificate) (owner string, err error) {
	for _, v := range a.voted {
		hasKey := func(c *x509.Certificate) bool { return haveOneKey(c, v.Certificate) }
		switch {
		case !slices.ContainsFunc(certs, hasKey):
		case owner != "" && owner != v.owner:
			return "", fmt.Errorf("the chain leads to two organisations, %s and %s: send that of one",
				owner, v.owner)
		default:
			owner = v.owner
		}
	}
	return owner, nil
}

// checkChain checks what package x509 leaves to its callers.
func checkChain(tx *kv.Tx, chain []*x509.Certificate) error {
	if len(chain) > maxChain {
		return errTooLong
	}
	isUnnamed := !chain[0].IsCA && findExtension(chain[0], oidAlternativeNames) == nil
	for i, issuer := range chain[1:] {
		if chain[i].SerialNumber.BitLen() > maxSerialBits { // no list could revoke it
			return errLongSerial
		}
		if isRevoked(tx, issuer, chain[i]) {
			return explainRevoked(tx, issuer, chain[i])
		}
		if err := checkEnforceable(issuer); err != nil {
			return err
		}
		if isUnnamed && findExtension(issuer, oidNameConstraints) != nil {
			return fmt.Errorf("%s has name constraints, so the client's needs a subjectAltName within them",
				describe(issuer))
		}
	}
	return nil
}

func explainRevoked(tx *kv.Tx, issuer, cert *x509.Certificate) error {
	if tables.HeldCerts.Has(tx, revocationKey(issuer, cert.SerialNumber)) {
		return fmt.Errorf("%s is revoked while it is on hold: ask its authority to release it, or for a new one", describe(cert))
	}
	return fmt.Errorf("%s is revoked: get a new one from its authority", describe(cert))
}

var (
	oidAlternativeNames = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidNameConstraints  = asn1.ObjectIdentifier{2, 5, 29, 30}
)

func findExtension(cert *x509.Certificate, id asn1.ObjectIdentifier) []byte {
	return findIn(cert.Extensions, id)
}

func findIn(extensions []pkix.Extension, id asn1.ObjectIdentifier) []byte {
	for _, e := range extensions {
		if e.Id.Equal(id) {
			return e.Value
		}
	}
	return nil
}

// checkEnforceable refuses an issuer with limits that package x509 does not enforce. It would
// ignore a constraint on subjects that is not marked critical, and applications go by the subject.
func checkEnforceable(issuer *x509.Certificate) error {
	const directoryName = 4
	type subtree struct{ Base asn1.RawValue }
	var constraints struct {
		Permitted []subtree `asn1:"optional,tag:0"`
		Excluded  []subtree `asn1:"optional,tag:1"`
	}
	if value := findExtension(issuer, oidNameConstraints); value != nil {
		_, err := asn1.Unmarshal(value, &constraints)
		if err != nil || slices.ContainsFunc(append(constraints.Permitted, constraints.Excluded...),
			func(s subtree) bool { return s.Base.Tag == directoryName }) {
			return fmt.Errorf("%s has name constraints on subjects (dirName), which nodes cannot enforce: use an issuer without them", describe(issuer))
		}
	}
	if unknown := issuer.UnhandledCriticalExtensions; len(unknown) > 0 {
		return fmt.Errorf("%s has the critical extension %v, which nodes cannot enforce: use an issuer without it", describe(issuer), unknown[0])
	}
	return nil
}
