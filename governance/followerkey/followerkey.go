// Package followerkey decides which key stands for a member's follower. Such a key checks in and
// approves recoveries, so that the member's own key can stay offline. Nodes, followers and auditors
// ask the same functions, each about its own copy of the public tables.
//
// Members vote for the rule once, and each then names its follower's key alone. A row counts only
// if it is newer than the member's certificate. So a key ends with the membership under any
// constitution, and does not return with the member. The package is pure.
package followerkey

import (
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
)

// Key is a follower's key that counts.
type Key struct {
	tables.FollowerKey
	// ID is that of its certificate, which its messages name as their signer.
	ID string
}

// InForce returns the key of a member's follower, if the rule is in force and the member has one.
func InForce(tx *kv.Tx, member string) (key Key, ok bool) {
	row, _ := readCurrentRow(tx, member)
	if row.Cert == "" || !HasRule(tx) {
		return key, false
	}
	cert, err := keys.ParseCertPEM([]byte(row.Cert))
	if err != nil {
		return key, false
	}
	return Key{row, keys.CertID(cert.Raw)}, true
}

// HasRule reports whether members voted set_follower_keys.
func HasRule(tx *kv.Tx) bool { return tx.Map(tables.FollowerKeyRuleTable).Has(tables.Z8) }

// SignerCert returns the certificate for a check-in or an approval that names a signer: that of the
// member, or of its follower. It returns false for any other signer.
func SignerCert(tx *kv.Tx, member, signer string) (pem string, ok bool) {
	if signer == member {
		return tables.MemberCerts.PEM(tx, member)
	}
	if key, ok := InForce(tx, member); ok && key.ID == signer {
		return key.Cert, true
	}
	return "", false
}

// Verify checks that a member or its follower has signed a message.
func Verify(tx *kv.Tx, member string, m *cose.Request) error {
	text, ok := SignerCert(tx, member, m.Kid)
	if !ok {
		return errors.New("it names another signer")
	}
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return err
	}
	key, err := keys.CertKey(cert)
	if err != nil {
		return err
	}
	return m.Verify(key)
}

// readCurrentRow returns a member's row, unless it is from before the member's certificate.
func readCurrentRow(tx *kv.Tx, member string) (row tables.FollowerKey, ok bool) {
	admittedAt, isMember := tx.Map(tables.MembersCerts).Version([]byte(member))
	namedAt, _ := tx.Map(tables.FollowerKeysTable).Version([]byte(member))
	if !isMember || namedAt <= admittedAt {
		return row, false
	}
	row, ok, err := tables.FollowerKeys.Get(tx, member)
	if err != nil { // the audit reports such a row
		return tables.FollowerKey{}, false
	}
	return row, ok
}

// ReadStatus returns what a member has named, and what its next message has to say.
func ReadStatus(tx *kv.Tx, member string) (*witness.FollowerKeyStatus, error) {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return nil, err
	}
	cert, err := keys.ParseCertPEM([]byte(service.Cert))
	if err != nil {
		return nil, fmt.Errorf("the certificate of the service: %w", err)
	}
	admittedAt, _ := tx.Map(tables.MembersCerts).Version([]byte(member))
	namedAt, _ := tx.Map(tables.FollowerKeysTable).Version([]byte(member))
	row, named := readCurrentRow(tx, member)
	return &witness.FollowerKeyStatus{
		After: max(admittedAt, namedAt), Cert: row.Cert, Named: named,
		Allowed: HasRule(tx) || service.Status == tables.ServiceOpening,
		Service: keys.CertKeyID(cert),
	}, nil
}

// ErrNoRule means that no member may name a key.
var ErrNoRule = errors.New("members have not voted for set_follower_keys")

// Check returns the reason why a member may not name this key now. A key can be ended without the
// rule, so that it does not count again after the next vote for it.
func Check(tx *kv.Tx, member string, next witness.FollowerKey) error {
	status, err := ReadStatus(tx, member)
	if err != nil {
		return err
	}
	service, _, _ := tables.Service.Get(tx) // ReadStatus has read it
	switch {
	case service.Status != tables.ServiceOpen && service.Status != tables.ServiceOpening:
		return errors.New("the service is being recovered")
	case next != status.Next(next.Cert):
		return errors.New("the request was made for another service, or before the member's last one")
	case next.Cert == "" && status.Cert == "":
		return errors.New("the member's follower has no key")
	case next.Cert == "":
		return nil
	case !status.Allowed:
		return ErrNoRule
	}
	return checkCert(tx, next.Cert)
}

// checkCert refuses a key that could vote, or that already stands for a follower.
func checkCert(tx *kv.Tx, text string) error {
	cert, err := keys.ParseCertPEM([]byte(text))
	if err == nil {
		_, err = keys.CertKey(cert)
	}
	if err != nil || string(keys.CertPEM(cert.Raw)) != text {
		return errors.New("the request does not have exactly one certificate of an elliptic curve key")
	}
	for _, member := range tables.MemberCerts.Keys(tx) {
		own, _ := tables.MemberCerts.PEM(tx, member)
		row, _ := readCurrentRow(tx, member)
		for _, known := range []string{own, row.Cert} {
			other, err := keys.ParseCertPEM([]byte(known))
			if err == nil && keys.CertKeyID(other) == keys.CertKeyID(cert) {
				return errors.New("a member or a follower has this key already")
			}
		}
	}
	return nil
}
