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
	// state has the code that the ledger here lists.
	state    *kv.Store
	evidence attest.Verifier
}

var errNoChain = errors.New("put its certificate, or that of its authority, at command.service_certificate_file")

// verify verifies the service of an answer. Dates and names are for the request to join.
func (t *trust) verify(r *response) error {
	service, err := keys.ParseCertPEM([]byte(r.ServiceCert))
	if err != nil || len(r.chain) == 0 || keys.CertKeyID(service) != r.Service ||
		r.chain[0].CheckSignatureFrom(service) != nil {
		return errors.New("that interface shows no certificate of the service yet")
	}
	if r.isSuccessor() {
		return t.verifyOffer(r)
	}
	if !t.knows(r.Service, r.chain[1:]) {
		return errNoChain
	}
	return nil
}

// knows reports whether the key of a service is trusted, or has an authority's endorsement among
// some certificates.
func (t *trust) knows(key string, endorsements []*x509.Certificate) bool {
	hasKey := func(c *x509.Certificate) bool { return c != nil && keys.CertKeyID(c) == key }
	if hasKey(t.service) || slices.ContainsFunc(t.named, hasKey) {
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
	tx := t.state.Begin()
	defer tx.Release()
	if err := membership.CheckPolicy(tx, claims, r.chain[0].RawSubjectPublicKeyInfo); err != nil {
		return fmt.Errorf("the ledger here does not accept that node (%w), so this one joins once the service is open", err)
	}
	endorsements, _ := keys.ParseCertsPEM([]byte(r.Offer.Endorsement)) // none after an error
	if !t.knows(r.Position.Service, endorsements) {
		return errors.New("put the certificate of the service that it continues at command.service_certificate_file")
	}
	return nil
}
