package orgcert

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"encoding/pem"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

var (
	now     = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	expired = pki.Until(now.Add(-time.Second))
)

type chain = []*pki.Identity

// world has two organisations, whose roots have the same subject.
type world struct {
	testing.TB
	store        *kv.Store
	north, south *pki.Identity
}

func newWorld(t testing.TB) *world {
	w := &world{t, memory.Store(t), pki.CA(t, "root", nil), pki.CA(t, "root", nil)}
	fixture.Check(t, w.vote("north", w.north))
	fixture.Check(t, w.vote("south", w.south))
	return w
}

func (w *world) update(f func(*kv.Tx) error) error {
	tx := w.store.Begin()
	defer tx.Release()
	err := f(tx)
	if err == nil {
		memory.Append(w.store, tx)
	}
	return err
}

func (w *world) vote(name string, certs ...*pki.Identity) error {
	var text []byte
	for _, c := range certs {
		text = append(text, c.PEM...)
	}
	return w.update(func(tx *kv.Tx) error {
		fixture.Check(w, tables.OrgAuthorities.Put(tx, name, string(text)))
		RecordNaming(tx)
		return CheckVote(tx, name, now)
	})
}

func (w *world) revoke(name string, parts ...[]byte) error {
	return w.update(func(tx *kv.Tx) error {
		return fixture.Err(Revoke(tx, name, slices.Concat(parts...), now))
	})
}

func (w *world) verify(sent ...*pki.Identity) (*Caller, error) {
	tx := w.store.Begin()
	defer tx.Release()
	return Read(tx).Verify(tx, sent[0].Cert.Raw, pki.Chain(sent[1:]...), now)
}

func (w *world) admits(sent ...*pki.Identity) *Caller {
	w.Helper()
	return fixture.Must(w.verify(sent...))(w)
}

func (w *world) refuses(cause string, sent ...*pki.Identity) {
	w.Helper()
	fixture.Fails(w, fixture.Err(w.verify(sent...)), cause)
}

// recertify gives the name and key of an identity another certificate.
func (w *world) recertify(id, by *pki.Identity) *pki.Identity {
	template := *id.Cert
	template.SerialNumber, template.AuthorityKeyId = nil, nil
	text := keys.CertPEM(fixture.Must(x509.CreateCertificate(rand.Reader, &template, by.Cert,
		id.Key.Public(), by.Key.ECDSA()))(w))
	return &pki.Identity{Issuer: keys.Issuer{Key: id.Key, Cert: pki.Parse(w, text)}, PEM: text}
}

// below returns a client under so many intermediate issuers.
func (w *world) below(issuer *pki.Identity, depth int) (sent chain) {
	for i := range depth {
		issuer = pki.CA(w, strings.Repeat("i", i+1), issuer)
		sent = append(chain{issuer}, sent...)
	}
	return append(chain{pki.Client(w, "pay", issuer)}, sent...)
}

func TestAnAccountOutlastsCertificatesAndRoots(t *testing.T) {
	w := newWorld(t)
	old, next := pki.Client(t, "pay", w.north), pki.CA(t, "next", nil, pki.Until(now.Add(time.Hour)))
	first := w.admits(old)
	// The digest is that of "7:2.5.4.3,3:pay,", from sha256sum.
	fixture.Equal(t, first.Account, "org:north:a35d1e6ae73ad7dec4b8b882e82d91168a215071c33fd1d8f87e036674d42820")
	renewed := pki.Client(t, "", next, func(c *x509.Certificate) {
		c.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{
			Type:  []int{2, 5, 4, 3},
			Value: asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte("pay")},
		}}
	})
	w.refuses("no chain leads", renewed)
	fixture.Check(t, w.vote("north", w.north, next))
	fixture.Equal(t, w.admits(renewed).Account, w.admits(old).Account)
	fixture.Equal(t, w.admits(renewed).Valid.NotAfter, next.Cert.NotAfter)
	fixture.Check(t, w.vote("north", next))
	w.refuses("no chain leads", old)
}

func TestACertificateCannotChooseItsOrganisation(t *testing.T) {
	w := newWorld(t)
	c := w.admits(pki.Client(t, `pay,OU=a+b\`, w.south,
		func(c *x509.Certificate) { c.Subject.Organization = []string{"north"} }), w.north)
	fixture.Equal(t, c.Organisation, "south")
	fixture.Equal(t, c.Subject, `CN=pay\2COU\3Da\2Bb\5C,O=north`)
	fixture.Contains(t, c.Account, "org:south:")

	issuer := pki.CA(t, "issuer", w.south)
	w.refuses("two organisations", pki.Client(t, "pay", issuer), issuer, w.recertify(issuer, w.north))
	w.refuses("two organisations", pki.Client(t, "pay", w.south), w.recertify(w.south, w.north))
}

// limitsSubjects permits only subjects below O=a, in an extension that is not critical.
func limitsSubjects(c *x509.Certificate) {
	value, _ := hex.DecodeString("3014a0123010a40e300c310a3008060355040a0c0161")
	c.ExtraExtensions = []pkix.Extension{{Id: oidNameConstraints, Value: value}}
}

func TestABadChainIsRefusedWithItsCause(t *testing.T) {
	w := newWorld(t)
	type cert = x509.Certificate
	under := func(ofIssuer pki.Change, ofClient ...pki.Change) chain {
		issuer := pki.CA(t, "issuer", w.north, ofIssuer)
		return chain{pki.Client(t, "pay", issuer, ofClient...), issuer}
	}
	client := func(change pki.Change) chain { return chain{pki.Client(t, "pay", w.north, change)} }
	named := func(host string) pki.Change { return func(c *cert) { c.DNSNames = []string{host} } }
	limited := func(c *cert) { c.PermittedDNSDomains = []string{"north.example"} }
	forServers := func(c *cert) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }
	last := pki.CA(t, "last", w.north, func(c *cert) { c.MaxPathLenZero = true })

	w.admits(under(limited, named("pay.north.example"))...)
	w.admits(append(w.below(w.north, 3), w.north)...)
	for _, c := range []struct {
		cause string
		sent  chain
	}{
		{"has expired", client(expired)},
		{"has expired", under(expired)},
		{"is before", client(func(c *cert) { c.NotBefore = now.Add(time.Second) })},
		{"too long", w.below(w.north, 4)},
		{"too long", w.below(w.north, 5)},
		{"path length", append(w.below(last, 1), last)},
		{"usage for clients", client(func(c *cert) { c.ExtKeyUsage = nil })},
		{"usage for clients", client(forServers)},
		{"usage for clients", under(forServers)},
		{"may not sign", client(func(c *cert) { c.KeyUsage = x509.KeyUsageKeyAgreement })},
		{"not permitted by any constraint", under(limited, named("pay.south.example"))},
		{"needs a subjectAltName", under(limited)},
		{"dirName", under(limitsSubjects, named("pay.north.example"))},
		{"cannot sign", under(func(c *cert) { c.IsCA = false })},
		{"intermediate certificates too", w.below(w.north, 1)[:1]},
		{"no chain leads", chain{pki.Client(t, "pay", nil)}},
		{"an authority's", chain{w.north}},
		{"needs a subject", chain{pki.Client(t, "", w.north)}},
		{"needs a subject", chain{pki.Client(t, strings.Repeat("a", maxSubjectBytes), w.north)}},
		{"serial number", client(func(c *cert) { c.SerialNumber = longSerial })},
	} {
		w.refuses(c.cause, c.sent...)
	}
}

var longSerial = new(big.Int).Lsh(big.NewInt(1), maxSerialBits)

func TestABadAuthorityIsRefusedAtTheVote(t *testing.T) {
	w := newWorld(t)
	fresh, shared := pki.CA(t, "fresh", nil), pki.CA(t, "shared", nil)
	fixture.Check(t, w.vote("west", pki.CA(t, "west", shared)))
	fixture.Check(t, w.vote("centre", pki.CA(t, "centre", shared)))
	fixture.Check(t, w.update(func(tx *kv.Tx) error {
		return tables.Members.Put(tx, "id",
			tables.MemberInfo{MemberData: []byte(`{"name":"alice"}`), Status: tables.MemberActive})
	}))
	for _, c := range []struct {
		cause, name string
		certs       chain
	}{
		{"north has the key", "east", chain{fresh, w.north}},
		{"north has the key", "east", chain{w.recertify(w.north, fresh)}},
		{"one chain with the authority of north", "east", chain{pki.CA(t, "sub", w.north)}},
		{"one chain with the authority of centre", "east", chain{shared}},
		{"may issue no certificates", "east", chain{pki.Client(t, "pay", nil)}},
		{"has expired", "east", chain{pki.CA(t, "old", nil, expired)}},
		{"dirName", "east", chain{pki.CA(t, "limited", nil, limitsSubjects)}},
		{"more than 16", "east", slices.Repeat(chain{fresh}, 17)},
		{"no CERTIFICATE", "east", nil},
		{"a name has", "north:a", chain{fresh}},
		{`looks like "north"`, "N0rth", chain{fresh}},
		{`looks like "alice"`, "AIice", chain{fresh}},
	} {
		fixture.Fails(t, w.vote(c.name, c.certs...), c.cause)
	}
	fixture.Check(t, w.vote("alice", fresh))
}

func TestOnlyTheIssuerRevokesAndForGood(t *testing.T) {
	w := newWorld(t)
	first, second := pki.Client(t, "pay", w.north), pki.Client(t, "pay", w.north)
	fixture.Fails(t, w.revoke("north", w.south.Revoke(t, first)), "belongs to organisation south")
	stranger := pki.CA(t, "root", nil)
	fixture.Fails(t, w.revoke("north", stranger.Revoke(t, first), stranger.PEM), ErrSigner)
	fixture.Check(t, w.revoke("south", w.south.Revoke(t, first)))
	w.admits(first)

	list := w.north.Revoke(t, first)
	fixture.Check(t, w.revoke("north", list))
	w.refuses("is revoked", first)
	w.admits(second)
	block, _ := pem.Decode(w.north.Revoke(t, second))
	fixture.Check(t, w.revoke("north", block.Bytes))
	fixture.Fails(t, w.revoke("north", list), ErrReplayed)
	fixture.Check(t, w.vote("north", w.recertify(w.north, w.north)))
	w.refuses("is revoked", first)
	w.refuses("is revoked", second)
}

func TestARootRevokesAnIssuerEvenIfMembersVotedForIt(t *testing.T) {
	w := newWorld(t)
	issuer := pki.CA(t, "issuer", w.north)
	first, second := pki.Client(t, "a", issuer), pki.Client(t, "b", issuer)
	fixture.Fails(t, w.revoke("north", issuer.Revoke(t, first)), "send its certificate")
	fixture.Check(t, w.revoke("north", issuer.Revoke(t, first), issuer.PEM))
	fixture.Check(t, w.vote("north", issuer, w.north))
	w.refuses(`"a" is revoked`, first)
	w.admits(second)
	fixture.Check(t, w.revoke("north", w.north.Revoke(t, issuer)))
	w.refuses(`"issuer" is revoked`, second)
	fixture.Fails(t, w.revoke("north", issuer.Revoke(t, second)), `"issuer" is revoked`)
}

func TestAChangeOfTheRootBringsNoRevokedIssuerBack(t *testing.T) {
	w := newWorld(t)
	stolen, sound := pki.CA(t, "stolen", w.north), pki.CA(t, "sound", w.north)
	lower, next := pki.CA(t, "lower", stolen), pki.CA(t, "next", nil)
	fixture.Check(t, w.vote("north", w.north, stolen, lower, sound))
	fixture.Check(t, w.revoke("north", w.north.Revoke(t, stolen)))
	fixture.Check(t, w.vote("north", next, lower, stolen, sound, w.north))
	fixture.Fails(t, w.vote("north", next, stolen, sound), `"stolen" is revoked`)
	fixture.Fails(t, w.vote("north", w.north, lower), `"lower" is revoked`)
	w.refuses("is revoked", pki.Client(t, "thief", lower))
	fixture.Check(t, w.vote("north", next, sound))
	w.admits(pki.Client(t, "pay", sound))
}

func TestAListCannotSeemToEndAnIssuerThatCountsAsARoot(t *testing.T) {
	w := newWorld(t)
	middle := pki.CA(t, "middle", w.north)
	issuer, other := pki.CA(t, "issuer", middle), pki.Client(t, "other", middle)
	fixture.Check(t, w.vote("north", w.north, issuer))
	fixture.Check(t, w.revoke("north", middle.Revoke(t, other), middle.PEM))
	list := middle.Revoke(t, other, issuer)
	fixture.Fails(t, w.revoke("north", list, middle.PEM), "only a vote ends")
	fixture.Check(t, w.vote("north", w.north, middle, issuer))
	fixture.Check(t, w.revoke("north", list))
	w.refuses("is revoked", pki.Client(t, "thief", issuer))
}

func TestAVoteForTheKeyOfAnothersIssuerAdmitsItsChainsForNeither(t *testing.T) {
	w := newWorld(t)
	sent := w.below(w.north, 1)
	copied := w.recertify(sent[1], w.south)
	fixture.Check(t, w.vote("south", w.south, copied))
	w.refuses("two organisations", sent...)
	fixture.Check(t, w.vote("south", w.south))
	fixture.Check(t, w.vote("north", w.north, sent[1]))
	fixture.Fails(t, w.vote("south", w.south, copied), "north has the key")
}

func TestABadListIsRefused(t *testing.T) {
	w := newWorld(t)
	type entry = x509.RevocationListEntry
	one, indirect := big.NewInt(1), []pkix.Extension{{Id: []int{2, 5, 29, 29}, Critical: true}}
	for cause, request := range map[string][]byte{
		"no certificate revocation list": w.north.PEM,
		"several lists":                  slices.Repeat(w.north.Revoke(t, w.south), 2),
		"at most":                        make([]byte, MaxRequestBytes+1),
		"serial number":                  w.north.SignList(t, entry{SerialNumber: longSerial}),
		"critical extension":             w.north.SignList(t, entry{SerialNumber: one, ExtraExtensions: indirect}),
	} {
		fixture.Fails(t, w.revoke("north", request), cause)
	}
}

func TestTheQuotaLeavesRoomForTheRootAndEndsWithAVote(t *testing.T) {
	w := newWorld(t)
	issuer := pki.CA(t, "issuer", w.north)
	fixture.Check(t, w.update(func(tx *kv.Tx) error {
		return tables.Revocations.Put(tx, "north", tables.Revocation{Total: revocationQuota})
	}))
	list := issuer.Revoke(t, pki.Client(t, "a", issuer))
	fixture.Fails(t, w.revoke("north", list, issuer.PEM), "vote for its authority again")
	fixture.Check(t, w.revoke("north", w.north.Revoke(t, pki.CA(t, "stolen", w.north))))
	fixture.Check(t, w.vote("north", w.north))
	fixture.Check(t, w.revoke("north", list, issuer.PEM))
}

// Whatever surrounds a list, it revokes only what was signed, and its record does the same.
func FuzzRevocation(f *testing.F) {
	w := newWorld(f)
	issuer := pki.CA(f, "issuer", w.north)
	f.Add(slices.Concat(issuer.Revoke(f, w.south), issuer.PEM, w.south.PEM))
	f.Add(slices.Concat(toDER(issuer.Revoke(f, w.south)), issuer.Cert.Raw))
	f.Fuzz(func(t *testing.T, request []byte) {
		tx := w.store.Begin()
		defer tx.Release()
		r, err := VerifyRevocation(tx, "north", request, now)
		if err != nil {
			return
		}
		fixture.SlicesEqual(t, r.Keys,
			[]string{revocationKey(issuer.Cert, w.south.Cert.SerialNumber)})
		fixture.Equal(t, strings.Count(r.Row.Request, "BEGIN"), 2)
		again, err := VerifyRevocation(tx, "north", []byte(r.Row.Request), now)
		fixture.Check(t, err)
		fixture.DeepEqual(t, again, r)
	})
}
