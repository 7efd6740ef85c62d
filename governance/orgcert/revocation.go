package orgcert

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// An issuer revokes by a certificate revocation list (RFC 5280). Lists only add to what is revoked.
// So their order does not matter, and an old one that is sent again takes nothing back.

const (
	// maxListBytes bounds a list in DER, and maxRequestBytes the request that has it.
	maxListBytes    = 512 << 10
	maxRequestBytes = 2 << 20
	// revocationQuota bounds the rows that an organisation adds between two votes on its authority.
	revocationQuota = 100_000
	maxSerialBits   = 256
	// reasonRemoveFromList marks an entry of a delta list that revokes nothing.
	reasonRemoveFromList = 8
	listLabel            = "X509 CRL"
)

// Reasons to refuse a list that is well-formed.
var (
	ErrSigner   = errors.New("no valid authority of this organisation has signed the list")
	ErrReplayed = errors.New("the list revokes no certificate that is not revoked already")
)

// Revocation is what a request changes.
type Revocation struct {
	// Keys are the new ones of tables.RevokedCerts, in order.
	Keys []string
	Row  tables.Revocation
}

// revocationKey names a certificate by its issuer's name and key, and by its serial number.
func revocationKey(issuer *x509.Certificate, serial *big.Int) string {
	return fmt.Sprintf("%x/%x",
		sha256.Sum256(slices.Concat(issuer.RawSubject, issuer.RawSubjectPublicKeyInfo)), serial)
}

func isRevoked(tx *kv.Tx, issuer, cert *x509.Certificate) bool {
	return tables.RevokedCerts.Has(tx, revocationKey(issuer, cert.SerialNumber))
}

// Revoke carries out a request of an organisation, and returns how many certificates it revoked.
func Revoke(tx *kv.Tx, name string, request []byte, now time.Time) (int, error) {
	r, err := VerifyRevocation(tx, name, request, now)
	if err != nil {
		return 0, err
	}
	for _, key := range r.Keys {
		tables.RevokedCerts.Put(tx, key, []byte(name))
	}
	return len(r.Keys), tables.Revocations.Put(tx, name, r.Row)
}

// VerifyRevocation returns what Revoke would write.
func VerifyRevocation(tx *kv.Tx, name string, request []byte, now time.Time) (*Revocation, error) {
	list, sent, err := parseRequest(request)
	if err != nil {
		return nil, err
	}
	all := Read(tx)
	chain, err := all.findSigner(tx, name, list, sent, now)
	if err != nil {
		return nil, err
	}
	added, err := listNewKeys(tx, chain[0], list)
	if err == nil {
		err = all.checkRevocable(name, chain[0], added)
	}
	if err != nil {
		return nil, err
	}
	total, quota := countSinceVote(tx, name)+len(added), revocationQuota
	if len(chain) == 1 {
		quota *= 2 // a root can still revoke an issuer that has used up the quota
	}
	if total > quota {
		return nil, fmt.Errorf("an organisation can revoke %d certificates: ask members to vote for its authority again", quota)
	}
	// Anybody may relay a list, so the ledger gets only what the organisation has signed.
	signed := pem.EncodeToMemory(&pem.Block{Type: listLabel, Bytes: list.Raw})
	for _, cert := range chain[:len(chain)-1] {
		signed = append(signed, keys.CertPEM(cert.Raw)...)
	}
	row := tables.Revocation{CheckedAt: now.Unix(), Request: string(signed), Total: total}
	return &Revocation{added, row}, nil
}

// parseRequest reads a list in DER, or one in PEM with the certificates of its signer's chain.
func parseRequest(request []byte) (*x509.RevocationList, []*x509.Certificate, error) {
	errTooLarge := fmt.Errorf("a list has at most %d bytes in DER: send its entries in several",
		maxListBytes)
	if len(request) > maxRequestBytes {
		return nil, nil, errTooLarge
	}
	blocks := map[string][][]byte{}
	for block, rest := pem.Decode(request); block != nil; block, rest = pem.Decode(rest) {
		blocks[block.Type] = append(blocks[block.Type], block.Bytes)
	}
	switch lists := blocks[listLabel]; {
	case len(lists) > 1:
		return nil, nil, errors.New("the request has several lists: send each by itself")
	case len(lists) == 1:
		request = lists[0]
	}
	if len(request) > maxListBytes {
		return nil, nil, errTooLarge
	}
	list, err := x509.ParseRevocationList(request)
	if err != nil {
		return nil, nil, fmt.Errorf("the body is no certificate revocation list of version 2 (%.200v): make one with `openssl ca -gencrl` and a crlnumber", err)
	}
	sent, err := parseChain(blocks["CERTIFICATE"])
	return list, sent, err
}

// findSigner returns the chain of the issuer that has signed a list.
func (a *Authorities) findSigner(tx *kv.Tx, name string, list *x509.RevocationList,
	sent []*x509.Certificate, now time.Time) ([]*x509.Certificate, error) {
	candidates := slices.Clone(sent)
	for _, v := range a.voted {
		candidates = append(candidates, v.Certificate)
	}
	cause := errors.New("if an intermediate one has, send its certificate after the list")
	for _, signer := range candidates {
		if !signer.IsCA || !bytes.Equal(signer.RawSubject, list.RawIssuer) {
			continue
		}
		if err := list.CheckSignatureFrom(signer); err != nil {
			cause = fmt.Errorf("%s has another key, or lacks cRLSign: %w", describe(signer), err)
			continue
		}
		chain, owner, err := a.verifyChain(tx, signer, sent, now)
		switch {
		case err != nil:
			cause = err
		case owner != name:
			cause = fmt.Errorf("its signer belongs to organisation %s", owner)
		default:
			return chain, nil
		}
	}
	return nil, fmt.Errorf("%w: %w", ErrSigner, cause)
}

// listNewKeys returns the keys of the entries that are not revoked yet: at least one.
func listNewKeys(tx *kv.Tx, issuer *x509.Certificate, list *x509.RevocationList) ([]string, error) {
	var added []string
	for _, entry := range list.RevokedCertificateEntries {
		// Such an extension can make the entry one about another issuer's certificate.
		if slices.ContainsFunc(entry.Extensions, isCritical) {
			return nil, errors.New("an entry has a critical extension: send a direct list of the issuer")
		}
		if entry.SerialNumber.BitLen() > maxSerialBits {
			return nil, errLongSerial
		}
		key := revocationKey(issuer, entry.SerialNumber)
		if entry.ReasonCode != reasonRemoveFromList && !tables.RevokedCerts.Has(tx, key) {
			added = append(added, key)
		}
	}
	if len(added) == 0 {
		return nil, ErrReplayed
	}
	slices.Sort(added)
	return slices.Compact(added), nil
}

// checkRevocable refuses a list that would seem to end a voted issuer at which chains stop.
func (a *Authorities) checkRevocable(name string, signer *x509.Certificate, added []string) error {
	for _, v := range a.voted {
		if v.owner == name && v.isRoot && isAbove(signer, v.Certificate) &&
			slices.Contains(added, revocationKey(signer, v.SerialNumber)) {
			return fmt.Errorf("only a vote ends %s, which counts as a root: ask members to vote it out, and send the list again", describe(v.Certificate))
		}
	}
	return nil
}

func isCritical(e pkix.Extension) bool { return e.Critical }

var errLongSerial = fmt.Errorf("a serial number has more than %d bits", maxSerialBits)

func countSinceVote(tx *kv.Tx, name string) int {
	votedAt, _ := tx.Map(tables.OrgAuthoritiesTable).Version([]byte(name))
	revokedAt, _ := tx.Map(tables.RevocationsTable).Version([]byte(name))
	if revokedAt < votedAt {
		return 0
	}
	row, _, _ := tables.Revocations.Get(tx, name) // the audit reports a damaged row
	return row.Total
}
