// verify.go verifies a service before a node shows its warrant there, or changes a file.

package boot

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster/membership"
)

// trust is what a node verifies services with.
type trust struct {
	// service and authority are those of the ledger here, and named is the operator's file. Each
	// may be nil.
	service, authority *x509.Certificate
	named              []*x509.Certificate
	// own is the key id of the service that the node joins or is part of, and previous that of the
	// one which it continues. Each may be "".
	own, previous string
	// begin reads the code that the ledger here lists. It returns nil while the node joins.
	begin    func() *kv.Tx
	evidence attest.Verifier
}

// Neither error advises trusting the service: anybody may answer at an address.
var (
	errNoDescent = errors.New("it shows no descent from the service that this node knows; during a recovery that can pass within seconds")
	errNoAnchor  = errors.New("this node knows no service: get the certificate of yours from its members, for command.service_certificate_file")
)

// verify verifies the service of an answer. Dates and names are for the request to join.
func (t *trust) verify(r *response) error {
	service, err := keys.ParseCertPEM([]byte(r.ServiceCert))
	if err != nil || len(r.chain) == 0 || keys.CertKeyID(service) != r.Service ||
		r.chain[0].CheckSignatureFrom(service) != nil {
		return errors.New("that interface shows no certificate of the service yet")
	}
	if r.Service == t.own {
		return nil
	}
	if t.service == nil && t.authority == nil && len(t.named) == 0 {
		return errNoAnchor
	}
	if r.isSuccessor() {
		return t.verifyOffer(r)
	}
	if !t.knows(r.Service, r.chain[1:]) {
		return errNoDescent
	}
	return nil
}

// knows reports whether the key of a service is trusted, or has an authority's endorsement among
// some certificates.
func (t *trust) knows(key string, endorsements []*x509.Certificate) bool {
	hasKey := func(c *x509.Certificate) bool { return c != nil && keys.CertKeyID(c) == key }
	if key != "" && key == t.previous || hasKey(t.service) || slices.ContainsFunc(t.named, hasKey) {
		return true
	}
	return slices.ContainsFunc(endorsements, func(e *x509.Certificate) bool {
		certifies := func(by *x509.Certificate) bool { return keys.IsCertifiedBy(e, by) }
		return hasKey(e) && (certifies(t.authority) || slices.ContainsFunc(t.named, certifies))
	})
}

// verifyOffer verifies that listed code sent an answer, and that its successor continues a service
// which this node knows.
func (t *trust) verifyOffer(r *response) error {
	if r.Offer == nil {
		return errors.New("that node does not vouch for the code that began it")
	}
	evidence, err := attest.ParseExtension(r.Offer.Evidence)
	if err != nil {
		return err
	}
	claims, err := t.evidence.Verify(evidence)
	if err != nil {
		return errors.New("the evidence of that node does not verify")
	}
	tx := t.begin()
	if tx == nil {
		return errors.New("this node has no list of code at the moment")
	}
	defer tx.Release()
	if err := membership.CheckPolicy(tx, claims, r.chain[0].RawSubjectPublicKeyInfo); err != nil {
		return fmt.Errorf("the ledger here does not accept that node (%w), so this one joins once the service is open", err)
	}
	endorsements, _ := keys.ParseCertsPEM([]byte(r.Offer.Endorsement)) // none after an error
	if !t.knows(r.Position.Service, endorsements) {
		return errNoDescent
	}
	return nil
}
