// anchor.go finds, in an unverified ledger, the certificate with which to audit it.

package founding

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
)

// maxEntryBytes is above the largest transaction that a node accepts.
const maxEntryBytes = 264 << 20

// ErrRefused means that a ledger is not the one that an organisation may rely on.
var ErrRefused = errors.New("refused")

func refusal(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}

// findEntry reads a ledger from its beginning until an entry matches, and reports whether one did.
func findEntry(ctx context.Context, from source,
	matches func(*ledger.Entry) (bool, error)) (bool, error) {
	for next := ledger.Seqno(1); ; {
		run, err := from.Entries(ctx, next, maxEntryBytes)
		if err != nil || len(run) == 0 {
			return false, err
		}
		for ; len(run) > 0; next++ {
			var e *ledger.Entry
			if e, run, err = cutEntry(run, next); err != nil {
				return false, err
			}
			if found, err := matches(e); found || err != nil {
				return found, err
			}
		}
	}
}

// FindFingerprint returns the certificate of the service or authority in a ledger whose key has a
// fingerprint. That may be an earlier one, from which an audit leads to the present.
func FindFingerprint(ctx context.Context, from source, told string) (cert []byte, err error) {
	found, err := findEntry(ctx, from, func(e *ledger.Entry) (bool, error) {
		// the audit reports rows that cannot be read
		service, _ := decodeCell(e.Public.Writes, tables.Service)
		authority, _ := decodeCell(e.Public.Writes, tables.Authority)
		for _, text := range []string{service.Cert, authority.Cert} {
			if text != "" && SameFingerprint(KeyFingerprint([]byte(text)), told) {
				cert = firstCert(text)
			}
		}
		return cert != nil, nil
	})
	if err == nil && !found {
		err = refusal("this service never had a key with that fingerprint: ask a member for the line that `concordat gov admit` printed")
	}
	return cert, err
}

// FindCertified returns the first service in a ledger that an authority has certified, nil if there
// is none. An audit leads from that service to the present, also past a new authority.
func FindCertified(ctx context.Context, from source, authorityPEM []byte) (cert []byte, err error) {
	trusted, err := keys.ParseCertsPEM(authorityPEM)
	authorities := slices.DeleteFunc(trusted, func(c *x509.Certificate) bool {
		return !keys.IsAuthority(c)
	})
	if len(authorities) == 0 {
		return nil, err
	}
	_, err = findEntry(ctx, from, func(e *ledger.Entry) (bool, error) {
		row, _ := decodeCell(e.Public.Writes, tables.Authority) // a bad row certifies nothing
		for _, authority := range authorities {
			service := keys.CertifiedService([]byte(row.ServiceCert), authority)
			if service != nil {
				cert = keys.CertPEM(service.Raw)
			}
		}
		return cert != nil, nil
	})
	return cert, err
}

// firstCert drops all text around the first certificate. It returns nil if there is none.
func firstCert(text string) []byte {
	cert, err := keys.ParseCertPEM([]byte(text))
	if err != nil {
		return nil
	}
	return keys.CertPEM(cert.Raw)
}

// FindAcknowledged returns the certificate of the service in which a member became active. To that
// end the member signed a Merkle root, and the entries below that root name the service. So the
// member's own key tells a true ledger from one that only has copies of its rows.
func FindAcknowledged(ctx context.Context, from source, memberKeyID string) ([]byte, error) {
	root, err := findSignedRoot(ctx, from, memberKeyID)
	if err != nil {
		return nil, err
	}
	past := history.New(nil)
	found, err := findEntry(ctx, from, func(e *ledger.Entry) (bool, error) {
		if e.Seqno > 1 && receipt.IsSignature(e.Public.Writes) && past.Root().Hex() == root {
			return true, nil
		}
		_, err := past.Entry(ctx, e)
		return false, err
	})
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, refusal("this is not the ledger that you signed when you became active: take another backup, and tell the other members")
	}
	tx := past.Begin()
	defer tx.Release()
	service, _, err := tables.Service.Get(tx)
	return firstCert(service.Cert), err
}

// findSignedRoot returns the root in the first acknowledgement that a key has signed.
func findSignedRoot(ctx context.Context, from source, memberKeyID string) (root string, err error) {
	var member string // its certificate
	found, err := findEntry(ctx, from, func(e *ledger.Entry) (bool, error) {
		for _, cert := range rawRows(e.Public.Writes, tables.MemberCerts.Name) {
			if keyID(cert) == memberKeyID {
				member = string(cert)
			}
		}
		acks, _ := decodeRows[tables.MemberAck](e.Public.Writes, tables.MemberAcks.Name)
		if len(acks) > 0 {
			root = verifyAck(acks[certID(member)].CoseSign1Req, member)
		}
		return root != "", nil
	})
	if err == nil && !found {
		err = refusal("your member never became active in this ledger, so nothing shows that it is yours: take a newer backup, or name a certificate that you trust with --service-cert")
	}
	return root, err
}

// verifyAck returns the root that a member has acknowledged, "" for any other message.
func verifyAck(message []byte, memberCert string) string {
	payload, err := verifyMessage(message, memberCert, cose.TypeAck)
	var signed struct{ StateDigest string }
	if err != nil || json.Unmarshal(payload, &signed) != nil {
		return ""
	}
	return signed.StateDigest
}
