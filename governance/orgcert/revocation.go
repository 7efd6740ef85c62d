package orgcert

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// An issuer revokes by a certificate revocation list (RFC 5280). A list states what holds at its
// date, and anybody may have a copy. So only a current one counts. It can release a hold, and no
// list takes any other revocation back.

const (
	// revocationQuota bounds the rows that an organisation adds between two votes on its authority,
	// and by itself also its lists that add none.
	revocationQuota = 100_000
	maxSerialBits   = 256
)

// Reasons to refuse a list that is well-formed.
var (
	ErrSigner   = errors.New("no valid authority of this organisation has signed the list")
	ErrReplayed = errors.New("the list revokes no certificate that is not revoked already")
)

var errLongSerial = fmt.Errorf("a serial number has more than %d bits", maxSerialBits)

// Revocation is what a request changes.
type Revocation struct {
	// Keys are the new ones of tables.RevokedCerts, and Released those that leave it, in order.
	Keys, Released []string
	// Holds has the changes of tables.HeldCerts. An empty value removes a row.
	Holds map[string]string
	// Latest is the row of tables.ListEditions for Scope.
	Scope  string
	Latest tables.LatestLists
	// Row is for the table that Records returns.
	Row tables.Revocation
}

// Records returns the table that keeps the request. Audits of 0.5.0 expect each row of
// tables.Revocations to revoke a certificate.
func (r *Revocation) Records() tables.Rows[tables.Revocation] {
	if len(r.Keys) == 0 {
		return tables.ListUpdates
	}
	return tables.Revocations
}

// keyPrefix begins the keys of an issuer's certificates: it stands for its name and key.
func keyPrefix(issuer *x509.Certificate) string {
	return fmt.Sprintf("%x/",
		sha256.Sum256(slices.Concat(issuer.RawSubject, issuer.RawSubjectPublicKeyInfo)))
}

func revocationKey(issuer *x509.Certificate, serial *big.Int) string {
	return keyPrefix(issuer) + serial.Text(16)
}

func isRevoked(tx *kv.Tx, issuer, cert *x509.Certificate) bool {
	return tables.RevokedCerts.Has(tx, revocationKey(issuer, cert.SerialNumber))
}

// Revoke carries out a request of an organisation.
func Revoke(tx *kv.Tx, name string, request []byte, now time.Time) (*Revocation, error) {
	r, err := VerifyRevocation(tx, name, request, now)
	if err != nil {
		return nil, err
	}
	for _, key := range r.Keys {
		tables.RevokedCerts.Put(tx, key, []byte(name))
	}
	for _, key := range r.Released {
		tx.Map(tables.RevokedCertsTable).Delete([]byte(key))
	}
	for _, key := range slices.Sorted(maps.Keys(r.Holds)) {
		if scope := r.Holds[key]; scope != "" {
			tables.HeldCerts.Put(tx, key, []byte(scope))
		} else {
			tx.Map(tables.HeldCertsTable).Delete([]byte(key))
		}
	}
	// This is written even if it stays the same: an audit knows by it which rules the node had.
	if err := tables.ListEditions.Put(tx, r.Scope, r.Latest); err != nil {
		return nil, err
	}
	return r, r.Records().Put(tx, name, r.Row)
}

// VerifyRevocation returns what Revoke would write.
func VerifyRevocation(tx *kv.Tx, name string, request []byte, now time.Time) (*Revocation, error) {
	all := Read(tx)
	l, err := all.verifyList(tx, name, request, parseRequest, now)
	if err != nil {
		return nil, err
	}
	if err := l.checkDirect(l.entries); err != nil {
		return nil, err
	}
	r, err := l.decide(tx, name, all.listSpellings(name, l.chain[0]), now)
	if err == nil {
		err = all.checkRevocable(name, l.chain[0], r.Keys)
	}
	if err != nil {
		return nil, err
	}
	total, quota := countSinceVote(tx, r.Records(), name)+max(len(r.Keys), 1), revocationQuota
	if len(l.chain) == 1 {
		quota *= 2 // a root can still revoke an issuer that has used up the quota
	}
	if total > quota {
		return nil, fmt.Errorf("an organisation can revoke %d certificates, and send as many lists that revoke none: ask members to vote for its authority again", quota)
	}
	// Anybody may relay a list, so the ledger gets only what the organisation has signed.
	signed := pem.EncodeToMemory(&pem.Block{Type: listLabel, Bytes: l.Raw})
	for _, cert := range l.chain[:len(l.chain)-1] {
		signed = append(signed, keys.CertPEM(cert.Raw)...)
	}
	r.Row = tables.Revocation{CheckedAt: now.Unix(), Request: string(signed), Total: total}
	return r, nil
}

// VerifyEarlierRevocation is VerifyRevocation for an entry that a node of 0.5.0 wrote. There each
// list only added, whatever its number, dates and extensions. The result has only Keys.
func VerifyEarlierRevocation(tx *kv.Tx, name string, request []byte,
	now time.Time) (*Revocation, error) {
	l, err := Read(tx).verifyList(tx, name, request, parseEarlierRequest, now)
	if err != nil {
		return nil, err
	}
	r := new(Revocation)
	for key, reason := range l.reasonsByKey(l.chain[:1]) {
		if reason != reasonRemoveFromList && !tables.RevokedCerts.Has(tx, key) {
			r.Keys = append(r.Keys, key)
		}
	}
	slices.Sort(r.Keys)
	return r, nil
}

// signedList is a list that a valid issuer of an organisation has signed.
type signedList struct {
	*list
	entries []x509.RevocationListEntry
	chain   []*x509.Certificate // from the signer to its root
}

func (a *Authorities) verifyList(tx *kv.Tx, name string, request []byte,
	parse func([]byte) (*list, []*x509.Certificate, error), now time.Time) (*signedList, error) {
	l, sent, err := parse(request)
	if err != nil {
		return nil, err
	}
	chain, err := a.findSigner(tx, name, l, sent, now)
	if err != nil {
		return nil, err
	}
	entries, err := l.parseEntries()
	return &signedList{l, entries, chain}, err
}

// findSigner returns the chain of the issuer that has signed a list. One that spells its name as
// the list does comes first.
func (a *Authorities) findSigner(tx *kv.Tx, name string, l *list, sent []*x509.Certificate,
	now time.Time) ([]*x509.Certificate, error) {
	candidates := slices.Clone(sent)
	for _, v := range a.voted {
		candidates = append(candidates, v.Certificate)
	}
	var exact, respelt []*x509.Certificate
	issuer := foldName(l.RawIssuer)
	for _, c := range candidates {
		switch {
		case !c.IsCA:
		case bytes.Equal(c.RawSubject, l.RawIssuer):
			exact = append(exact, c)
		case foldName(c.RawSubject) == issuer:
			respelt = append(respelt, c)
		}
	}
	cause := errors.New("if an intermediate one has, send its certificate after the list")
	for _, signer := range append(exact, respelt...) {
		if err := l.CheckSignatureFrom(signer); err != nil {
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

// listSpellings returns a signer, and the voted certificates of the same issuer. They may spell its
// name in other ways, and the keys of revoked certificates go by the spelling.
func (a *Authorities) listSpellings(name string, signer *x509.Certificate) []*x509.Certificate {
	spellings := []*x509.Certificate{signer}
	for _, v := range a.voted {
		if v.owner == name && haveOneKey(signer, v.Certificate) &&
			!bytes.Equal(signer.RawSubject, v.RawSubject) &&
			foldName(signer.RawSubject) == foldName(v.RawSubject) {
			spellings = append(spellings, v.Certificate)
		}
	}
	return spellings
}

// reasonsByKey returns the reason of each entry. Of several with one serial, the gravest counts.
func (l *signedList) reasonsByKey(issuers []*x509.Certificate) map[string]int {
	reasons := make(map[string]int, len(l.entries))
	for _, issuer := range issuers {
		prefix := keyPrefix(issuer)
		for _, entry := range l.entries {
			key := prefix + entry.SerialNumber.Text(16)
			was, known := reasons[key]
			if !known || was == reasonRemoveFromList ||
				was == reasonHold && entry.ReasonCode != reasonRemoveFromList {
				reasons[key] = entry.ReasonCode
			}
		}
	}
	return reasons
}

// scope names the lists that supersede each other: those of one issuer and distribution point.
func (l *list) scope(signer *x509.Certificate) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%x %x %x", foldName(l.RawIssuer),
		signer.RawSubjectPublicKeyInfo, findIn(l.Extensions, oidDistributionPoint))))
}

// decide returns the changes that a list asks for, if it is current and there are any.
func (l *signedList) decide(tx *kv.Tx, name string, issuers []*x509.Certificate,
	now time.Time) (*Revocation, error) {
	r := &Revocation{Scope: l.scope(issuers[0]), Holds: map[string]string{}}
	var err error
	if r.Latest, err = readLatest(tx, name, r.Scope, issuers[0]); err != nil {
		return nil, err
	}
	afterComplete, afterDelta := l.compareTo(r.Latest.Complete), l.compareTo(r.Latest.Delta)
	stale := l.checkCurrent(now)
	if afterComplete < 0 {
		stale = explainSuperseded(r.Latest.Complete)
	} else if afterDelta < 0 && l.isDelta() {
		stale = explainSuperseded(r.Latest.Delta)
	}

	// A complete list may come after a delta that builds on it, or a stranger could block it with
	// that delta. It then releases nothing, and only its first copy puts anything on hold.
	reasons := l.reasonsByKey(issuers)
	if afterDelta < 0 {
		maps.DeleteFunc(reasons, func(_ string, reason int) bool {
			return reason == reasonRemoveFromList || reason == reasonHold && afterComplete == 0
		})
	}
	if !l.isDelta() && afterComplete > 0 && afterDelta >= 0 {
		addOmittedHolds(tx, reasons, issuers, r.Scope)
	}
	r.applyReasons(tx, reasons)

	isNews := len(r.Keys)+len(r.Holds) > 0
	switch {
	case stale != nil && isNews:
		return nil, stale
	case stale != nil:
	case l.isDelta() && afterDelta > 0:
		r.Latest.Delta, isNews = l.edition(), true
	case !l.isDelta() && afterComplete > 0:
		r.Latest.Complete, isNews = l.edition(), true
	}
	if !isNews {
		return nil, ErrReplayed
	}
	return r, nil
}

func explainSuperseded(by *tables.ListEdition) error {
	return fmt.Errorf("the list is superseded by one of %s, with the number %s: send a later one",
		time.Unix(by.ThisUpdate, 0).UTC().Format(time.RFC3339), cmp.Or(by.Number, "none"))
}

// readLatest returns the latest lists of a scope. A primary of 0.5.0 noted none, but it kept the
// organisation's last request.
func readLatest(tx *kv.Tx, name, scope string,
	signer *x509.Certificate) (tables.LatestLists, error) {
	latest, _, err := tables.ListEditions.Get(tx, scope)
	notedAt, _ := tx.Map(tables.LatestListsTable).Version([]byte(scope))
	revokedAt, _ := tx.Map(tables.RevocationsTable).Version([]byte(name))
	if err != nil || revokedAt <= notedAt {
		return latest, err
	}
	row, _, _ := tables.Revocations.Get(tx, name) // the audit reports a damaged row
	last, _, err := parseRequest([]byte(row.Request))
	if err == nil && !last.isDelta() && last.compareTo(latest.Complete) > 0 &&
		last.scope(signer) == scope && last.CheckSignatureFrom(signer) == nil {
		latest.Complete = last.edition()
	}
	return latest, nil
}

// addOmittedHolds notes the release of each hold of a scope that its complete list no longer has.
func addOmittedHolds(tx *kv.Tx, reasons map[string]int, issuers []*x509.Certificate, scope string) {
	for _, issuer := range issuers {
		held := kv.Range{Prefix: []byte(keyPrefix(issuer))}
		tx.Map(tables.HeldCertsTable).Range(held, func(key, heldIn []byte) bool {
			if _, isListed := reasons[string(key)]; !isListed && string(heldIn) == scope {
				reasons[string(key)] = reasonRemoveFromList
			}
			return true
		})
	}
}

// applyReasons compares the reasons of a list with the state of their certificates.
func (r *Revocation) applyReasons(tx *kv.Tx, reasons map[string]int) {
	for _, key := range slices.Sorted(maps.Keys(reasons)) {
		switch reason := reasons[key]; {
		case reason == reasonRemoveFromList:
			if tables.HeldCerts.Has(tx, key) {
				r.Released, r.Holds[key] = append(r.Released, key), ""
			}
		case !tables.RevokedCerts.Has(tx, key):
			r.Keys = append(r.Keys, key)
			if reason == reasonHold {
				r.Holds[key] = r.Scope
			}
		case reason != reasonHold && tables.HeldCerts.Has(tx, key):
			r.Holds[key] = "" // the hold becomes final
		}
	}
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

func countSinceVote(tx *kv.Tx, records tables.Rows[tables.Revocation], name string) int {
	votedAt, _ := tx.Map(tables.OrgAuthoritiesTable).Version([]byte(name))
	recordedAt, _ := tx.Map(records.Name).Version([]byte(name))
	if recordedAt < votedAt {
		return 0
	}
	row, _, _ := records.Get(tx, name) // the audit reports a damaged row
	return row.Total
}
