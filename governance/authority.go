// authority.go has the certificate authority, whose key outlasts recoveries:
//
//	accepted proposal      writes the request: a new key and certificates; removes it: no authority
//	... with a deadline    the authority before stays in the row, and certifies too until then
//	... without a member   marks the row, and RenewSecret makes them once the leaver is locked out
//	opening proposal       the first service's key is certified
//	AwaitEndorsedRecovery  members or their followers open a recovered service
//	CertifyRecovered       in the entry that ends that recovery, its key is certified
//
// Invariant: the authority signs no key but that of the node's own service, and only once that
// service is open. A DryRun runs none of this, so it neither reads a key nor makes one.

package governance

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"concordat/governance/certs"
	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// MaxAuthorityDays bounds the validity of a certificate authority.
const MaxAuthorityDays = 36500

// authorityChange reports whether a transaction asks for a new authority, or for none.
func authorityChange(tx *kv.Tx) (requested, removed bool) {
	m, _ := tx.WriteSet().Map(tables.AuthorityRequestTable)
	for _, w := range m.Writes {
		requested = requested || string(w.Key) == string(tables.Z8)
	}
	for _, key := range m.Removes {
		removed = removed || string(key) == string(tables.Z8)
	}
	return requested, removed
}

// checkAuthorityChange returns an error if a proposal changes the authority in a way that the
// service cannot carry out.
func checkAuthorityChange(tx *kv.Tx) error {
	requested, removed := authorityChange(tx)
	if !requested && !removed {
		return nil
	}
	var service tables.ServiceInfo
	row, _ := tx.Map(tables.ServiceInfoTable).Before(tables.Z8) // a constitution can write any
	if jsondoc.Unmarshal(row, &service) != nil ||
		service.Status != tables.ServiceOpening && service.Status != tables.ServiceOpen {
		return errors.New("the certificate authority is part of the private state, which is not recovered yet: propose this when the service is open")
	}
	request, _, err := tables.RequestedAuthority.Get(tx)
	if err == nil && requested &&
		(request.ValidityDays < 1 || request.ValidityDays > MaxAuthorityDays) {
		err = fmt.Errorf("validity_days of the certificate authority must be from 1 to %d",
			MaxAuthorityDays)
	}
	return err
}

// requestedOverlap returns the deadline that a transaction gives the present authority, if any.
func requestedOverlap(tx *kv.Tx) (until tables.Deadline, requested bool) {
	if _, written := tx.WriteSet().Single(tables.AuthorityOverlapTable); !written {
		return "", false
	}
	row, _, _ := tables.RequestedOverlap.Get(tx) // a bad row has no deadline that passes Check
	return row.Until, true
}

// checkAuthorityOverlap returns an error if the present authority cannot last as a proposal asks.
func checkAuthorityOverlap(tx *kv.Tx, now time.Time) error {
	until, _ := requestedOverlap(tx)
	request, _, _ := tables.RequestedAuthority.Get(tx) // checkAuthorityChange refuses a bad row
	next := certs.NewValidity(now, int(min(request.ValidityDays, MaxAuthorityDays)))
	present, exists, err := tables.Authority.Get(tx)
	_, inForce := tx.Map(tables.AuthorityRequestTable).Before(tables.Z8)
	switch {
	case err != nil:
		return err
	case !exists || !inForce:
		return errors.New("there is no certificate authority that could last: propose this without until")
	case present.Overlap(now) != nil:
		return fmt.Errorf("two certificate authorities overlap until %s: wait for that, or end both at once by proposing this without until", present.Former.Until)
	case until.Time().After(next.NotAfter):
		return errors.New("the new certificate authority would expire before until: propose more validity_days")
	}
	return until.Check(now)
}

// updateAuthority carries out what an accepted proposal means for the authority. It runs after all
// actions, so their order does not matter.
func (n *Node) updateAuthority(tx *kv.Tx) error {
	switch requested, removed := authorityChange(tx); {
	case requested && DefersAuthority(tx):
		row, _, _ := tables.Authority.Get(tx) // DefersAuthority has read it
		row.IsSuccessorDue = true
		return tables.Authority.Put(tx, row)
	case requested:
		if err := n.makeAuthority(tx); err != nil {
			return err
		}
	case removed && tx.Map(tables.AuthorityTable).Has(tables.Z8):
		tx.Map(tables.AuthorityTable).Delete(tables.Z8)
		tx.Map(tables.AuthorityKeyTable).Delete(tables.Z8)
		dropFormerKey(tx)
	}
	return n.certifyOpenService(tx)
}

// DefersAuthority reports whether the new authority of a proposal has to wait. The proposal's own
// entry is under the old ledger secret, which a member who leaves with it may have.
func DefersAuthority(tx *kv.Tx) bool {
	members, _ := tx.WriteSet().Map(tables.MembersCerts)
	_, overlaps := requestedOverlap(tx)
	row, _, err := tables.Authority.Get(tx)
	return len(members.Removes) > 0 && !overlaps && err == nil && row.ServiceCert != "" &&
		features.IsInAllSeats(tx, features.DeferredAuthority)
}

// makeDueAuthority makes the authority that has waited, unless a node that leaves still gets the
// secrets. The caller has made sure that no new secret is due. why is "" if nothing was written.
func (n *Node) makeDueAuthority(tx *kv.Tx) (why string, err error) {
	row, _, err := readAuthority(tx)
	if err != nil || !row.IsSuccessorDue {
		return "", err
	}
	recipients, errRecipients := secretRecipients(tx)
	trusted, errTrusted := TrustedNodeKeys(tx)
	if err := errors.Join(errRecipients, errTrusted); err != nil || len(recipients) > len(trusted) {
		return "", err
	}
	if err := n.makeAuthority(tx); err != nil {
		return "", err
	}
	return "a member who has left may have the key of the certificate authority",
		n.certifyOpenService(tx)
}

// certifyOpenService lets an authority that has certified nothing yet certify the service.
func (n *Node) certifyOpenService(tx *kv.Tx) error {
	certs, ok, err := readAuthority(tx)
	if err != nil || !ok || certs.ServiceCert != "" {
		return err
	}
	service, _, err := tables.Service.Get(tx)
	if err != nil || service.Status != tables.ServiceOpen {
		return err
	}
	return n.certifyService(tx, certs)
}

// readAuthority returns the certificates of the authority, unless members have ended it. An older
// release that carries out their proposal removes only the request.
func readAuthority(tx *kv.Tx) (certs tables.AuthorityCerts, ok bool, err error) {
	if !tx.Map(tables.AuthorityRequestTable).Has(tables.Z8) {
		return certs, false, nil
	}
	return tables.Authority.Get(tx)
}

// makeAuthority replaces key and certificate of the authority. It has certified nothing yet.
func (n *Node) makeAuthority(tx *kv.Tx) error {
	request, _, err := tables.RequestedAuthority.Get(tx)
	if err != nil {
		return err
	}
	key, err := keys.Generate(n.ServiceKey.Public().Curve, n.Rand)
	if err != nil {
		return err
	}
	var row tables.AuthorityCerts
	validity := certs.NewValidity(n.Now(), int(request.ValidityDays))
	if until, overlaps := requestedOverlap(tx); overlaps {
		row, err = n.succeedAuthority(tx, key, validity, until)
	} else {
		var cert []byte
		cert, err = keys.AuthorityCert(n.Rand, key, validity)
		row.Cert = string(cert)
		dropFormerKey(tx)
	}
	if err != nil {
		return err
	}
	private, err := key.PEM()
	if err != nil {
		return err
	}
	tx.Map(tables.AuthorityKeyTable).Put(tables.Z8, private)
	return tables.Authority.Put(tx, row)
}

// succeedAuthority makes the present authority the former one, and returns the row of the next.
func (n *Node) succeedAuthority(tx *kv.Tx, key *keys.PrivateKey, validity keys.Validity,
	until tables.Deadline) (row tables.AuthorityCerts, err error) {
	present, _, errRow := tables.Authority.Get(tx)
	former, errCert := keys.ParseCertPEM([]byte(present.Cert))
	if err := errors.Join(errRow, errCert); err != nil {
		return row, fmt.Errorf("reading the certificate authority: %w", err)
	}
	cert, link, err := keys.SuccessorCerts(n.Rand, key, validity, former,
		until.Time().Add(tables.LinkGrace))
	if err != nil {
		return row, err
	}
	private, _ := tx.Map(tables.AuthorityKeyTable).Get(tables.Z8)
	tx.Map(tables.AuthorityKeyTable).Put([]byte(tables.FormerAuthorityKey), private)
	return tables.AuthorityCerts{Cert: string(cert), Former: &tables.FormerAuthority{
		Cert: present.Cert, Link: string(link), Until: until,
	}}, nil
}

func dropFormerKey(tx *kv.Tx) {
	if table := tx.Map(tables.AuthorityKeyTable); table.Has([]byte(tables.FormerAuthorityKey)) {
		table.Delete([]byte(tables.FormerAuthorityKey))
	}
}

// certifyService writes the authority's certificate for the key of this node's service, and that of
// the former authority while it lasts.
func (n *Node) certifyService(tx *kv.Tx, certs tables.AuthorityCerts) error {
	service, err := serviceCert(tx)
	if err != nil {
		return err
	}
	if keys.CertKeyID(service) != n.ServiceKey.ID() {
		return actionError("The authority certifies only the key of this service.")
	}
	if certs.ServiceCert, err = n.endorseService(tx, service, tables.Z8, certs.Cert); err != nil {
		return err
	}
	if certs.Former = certs.Overlap(n.Now()); certs.Former == nil {
		dropFormerKey(tx)
	} else if certs.Former.ServiceCert, err = n.endorseService(tx, service,
		[]byte(tables.FormerAuthorityKey), certs.Former.Cert); err != nil {
		return err
	}
	return tables.Authority.Put(tx, certs)
}

// endorseService returns the certificate for a service by the authority whose key is in a row.
func (n *Node) endorseService(tx *kv.Tx, service *x509.Certificate, keyRow []byte,
	authority string) (string, error) {
	private, _ := tx.Map(tables.AuthorityKeyTable).Get(keyRow)
	key, errKey := keys.ParsePrivateKeyPEM(private)
	cert, errCert := keys.ParseCertPEM([]byte(authority))
	if err := errors.Join(errKey, errCert); err != nil {
		return "", fmt.Errorf("reading the certificate authority: %w", err)
	}
	certified, err := keys.CertifyService(n.Rand, service, keys.Issuer{Key: key, Cert: cert})
	return string(certified), err
}

// AwaitEndorsedRecovery does the same as AwaitRecovery, for an opening that a vote or the approvals
// of followers began. Only such a service is certified when it opens.
func AwaitEndorsedRecovery(tx *kv.Tx, service tables.ServiceInfo, kind string) error {
	_, ok, err := readAuthority(tx)
	if err != nil {
		return err
	}
	if ok {
		cert, err := keys.ParseCertPEM([]byte(service.Cert))
		if err != nil {
			return err
		}
		if err := tables.EndorsedOpening.Put(tx, keys.CertKeyID(cert)); err != nil {
			return err
		}
	}
	return AwaitRecovery(tx, service, kind)
}

// CertifyRecovered certifies the key of a recovered service, if there is an authority and the
// opening is endorsed. The private state must be complete. How the service before was opened does
// not matter: members and followers endorse all of the history that a service continues.
func (n *Node) CertifyRecovered(tx *kv.Tx) error {
	certs, ok, err := readAuthority(tx)
	if err != nil || !ok {
		return err
	}
	endorsed, _, err := tables.EndorsedOpening.Get(tx)
	if err != nil || endorsed != n.ServiceKey.ID() {
		return err
	}
	return n.certifyService(tx, certs)
}
