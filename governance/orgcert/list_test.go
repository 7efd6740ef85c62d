package orgcert

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"slices"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

type (
	template = x509.RevocationList
	entry    = x509.RevocationListEntry
)

func toDER(text []byte) []byte {
	block, _ := pem.Decode(text)
	return block.Bytes
}

func listed(id *pki.Identity, reason int) entry {
	return entry{SerialNumber: id.Cert.SerialNumber, ReasonCode: reason}
}

func critical(id asn1.ObjectIdentifier, value ...byte) func(*template) {
	return func(l *template) {
		l.ExtraExtensions = []pkix.Extension{{Id: id, Critical: true, Value: value}}
	}
}

var (
	asDelta = critical(oidDeltaIndicator, 2, 1, 1)
	// ofUsers is a distribution point with onlyContainsUserCerts.
	ofUsers = critical(oidDistributionPoint, 0x30, 3, 0x81, 1, 0xff)
)

func (w *world) sends(parts ...[]byte) {
	w.Helper()
	fixture.Check(w, w.revoke("north", parts...))
}

func TestOnlyALaterListReleasesAHold(t *testing.T) {
	w := newWorld(t)
	pay, lost := pki.Client(t, "pay", w.north), pki.Client(t, "lost", w.north)
	empty, held := w.north.SignList(t), w.north.SignList(t, listed(pay, reasonHold))
	w.sends(held)
	w.refuses("on hold", pay)
	fixture.Fails(t, w.revoke("north", empty), ErrReplayed)
	w.sends(w.north.SignListWith(t, ofUsers)) // another scope
	w.sends(w.north.SignListWith(t, asDelta))
	w.refuses("on hold", pay)

	w.sends(w.north.SignList(t))
	w.admits(pay)
	fixture.Fails(t, w.revoke("north", held), "superseded")
	w.admits(pay)

	w.sends(w.north.SignList(t, listed(lost, reasonHold)))
	w.sends(w.north.SignListWith(t, ofUsers, listed(lost, 1)))
	w.sends(w.north.SignList(t, listed(lost, reasonHold)))
	w.sends(w.north.SignListWith(t, asDelta, listed(lost, reasonRemoveFromList)))
	w.sends(w.north.SignList(t))
	w.refuses("is revoked: get a new one", lost)
}

func TestAListThatRevokesNothingSupersedesToo(t *testing.T) {
	w := newWorld(t)
	pay := pki.Client(t, "pay", w.north)
	held, current := w.north.SignList(t, listed(pay, reasonHold)), w.north.SignList(t)
	w.sends(current)
	fixture.Fails(t, w.revoke("north", current), ErrReplayed)
	fixture.Check(t, w.vote("north", w.north))
	fixture.Fails(t, w.revoke("north", held), "superseded")
}

func TestADeltaBlocksNoRevocationOfItsBase(t *testing.T) {
	w := newWorld(t)
	pay, lost := pki.Client(t, "pay", w.north), pki.Client(t, "lost", w.north)
	base := w.north.SignList(t, listed(pay, reasonHold), listed(lost, 1))
	early := w.north.SignListWith(t, asDelta, listed(pay, reasonHold))
	delta := w.north.SignListWith(t, asDelta, listed(pay, reasonRemoveFromList))
	w.sends(delta)
	w.sends(base)
	w.refuses("is revoked", lost)
	w.sends(delta)
	fixture.Fails(t, w.revoke("north", base), ErrReplayed)
	fixture.Fails(t, w.revoke("north", early), "superseded")
	w.admits(pay)
}

func TestTheDateOrdersListsOfOneNumber(t *testing.T) {
	w := newWorld(t)
	pay := pki.Client(t, "pay", w.north)
	at := func(seconds int64) func(*template) {
		return func(l *template) { l.Number, l.ThisUpdate = big.NewInt(1), time.Unix(seconds, 0) }
	}
	w.sends(w.north.SignListWith(t, at(2)))
	fixture.Fails(t, w.revoke("north", w.north.SignListWith(t, at(1), listed(pay, 1))), "superseded")
	w.sends(w.north.SignListWith(t, at(2), listed(pay, reasonHold)))
	fixture.Fails(t, w.revoke("north", w.north.SignListWith(t, at(2))), ErrReplayed)
	w.refuses("on hold", pay)
}

func TestTheLastListOfAnEarlierPrimarySupersedes(t *testing.T) {
	w := newWorld(t)
	old := w.north.SignList(t, listed(pki.Client(t, "pay", w.north), reasonHold))
	fixture.Check(t, w.update(func(tx *kv.Tx) error {
		return tables.Revocations.Put(tx, "north", tables.Revocation{Request: string(w.north.SignList(t))})
	}))
	fixture.Fails(t, w.revoke("north", old), "superseded")
}

func TestAnAuditTakesEachListThatAnEarlierPrimaryTook(t *testing.T) {
	w := newWorld(t)
	pay := pki.Client(t, "pay", w.north)
	withExtension := func(size int) []byte {
		return w.north.SignListWith(t, critical(oidIssuerAltName, make([]byte, size)...),
			listed(pay, 1))
	}
	tx := w.store.Begin()
	defer tx.Release()
	r := fixture.Must(VerifyEarlierRevocation(tx, "north", withExtension(maxHeadBytes), now))(t)
	fixture.SlicesEqual(t, r.Keys, []string{revocationKey(w.north.Cert, pay.Cert.SerialNumber)})
	_, err := VerifyEarlierRevocation(tx, "north", withExtension(maxEarlierListBytes), now)
	fixture.Fails(t, err, "records one list")
}

func TestAListThatNodesCannotHonourIsRefused(t *testing.T) {
	w := newWorld(t)
	pay := pki.Client(t, "pay", w.north)
	for cause, change := range map[string]func(*template){
		"expired at":                 func(l *template) { l.NextUpdate = now.Add(-time.Second) },
		"check the clocks":           func(l *template) { l.ThisUpdate = now.Add(maxListLead + time.Second) },
		"critical extension 1.2.3.4": critical([]int{1, 2, 3, 4}, 5, 0),
		"is indirect":                critical(oidDistributionPoint, 0x30, 3, 0x84, 1, 0xff),
		"attribute certificates":     critical(oidDistributionPoint, 0x30, 3, 0x85, 1, 0xff),
		"beside its entries":         critical(oidIssuerAltName, make([]byte, maxHeadBytes)...),
		"send a direct list": func(l *template) {
			l.RevokedCertificateEntries[0].ExtraExtensions = []pkix.Extension{
				{Id: oidCertificateIssuer, Value: []byte{0x30, 0}},
			}
		},
	} {
		fixture.Fails(t, w.revoke("north", w.north.SignListWith(t, change, listed(pay, 1))), cause)
	}
	fixture.Fails(t, w.revoke("north", w.north.Revoke(t, pay), w.north.PEM[:99]), "damaged")
	w.admits(pay)
}

func TestAListAndItsChainMayBeInAnyForm(t *testing.T) {
	w := newWorld(t)
	issuer := pki.CA(t, "issuer", w.north)
	for _, join := range []func(list []byte) []byte{
		func(list []byte) []byte { return slices.Concat(toDER(list), issuer.PEM) },
		func(list []byte) []byte { return slices.Concat(toDER(list), issuer.Cert.Raw) },
		func(list []byte) []byte { return slices.Concat(list, []byte("\uFEFF"), issuer.PEM) },
	} {
		pay := pki.Client(t, "pay", issuer)
		w.sends(join(issuer.Revoke(t, pay)))
		w.refuses("is revoked", pay, issuer)
	}
}

// respell returns an issuer with another encoding of its common name.
func (w *world) respell(id *pki.Identity, tag int, name string) *pki.Identity {
	other, cert := *id, *id.Cert
	cert.RawSubject = fixture.Must(asn1.Marshal(pkix.RDNSequence{{{
		Type: []int{2, 5, 4, 3}, Value: asn1.RawValue{Tag: tag, Bytes: []byte(name)},
	}}}))(w)
	other.Cert = &cert
	return w.recertify(&other, &other)
}

func TestAListMaySpellItsIssuerInAnotherWay(t *testing.T) {
	w := newWorld(t)
	for _, signer := range []*pki.Identity{
		w.respell(w.north, asn1.TagUTF8String, "root"),
		w.respell(w.north, asn1.TagPrintableString, " ROOT  "),
		w.respell(w.north, asn1.TagBMPString, "\x00r\x00o\x00o\x00t"),
	} {
		fixture.Check(t, w.vote("north", w.north))
		pay := pki.Client(t, "pay", w.north)
		w.sends(signer.Revoke(t, pay))
		w.refuses("is revoked", pay)

		fixture.Check(t, w.vote("north", signer, w.north))
		pay = pki.Client(t, "pay", w.north)
		w.sends(signer.Revoke(t, pay))
		w.refuses("is revoked", pay)
	}
	other := w.respell(w.north, asn1.TagUTF8String, "ro ot")
	fixture.Fails(t, w.revoke("north", other.SignList(t)), ErrSigner)
}
