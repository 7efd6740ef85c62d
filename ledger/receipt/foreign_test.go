package receipt

import (
	"bytes"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"concordat/ledger/cose"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// This file has more than a receipt in each case. It repeats the forgeries of thirdparty_test.go
// with keys of our own, so that they can be public vectors.

func TestForgedStatements(t *testing.T) {
	statement := fixture.Must(cose.SignUser(rand.Reader, newKey(t),
		cose.RequestHeader{Kid: "issuer"}, []byte("release 1")))(t)
	s, other := newServiceWith(t, elliptic.P256(), sha256.Sum256(statement)), newService(t)
	whole := fixture.Must(cose.WithReceipts(statement, s.cose))(t)
	both := fixture.Must(cose.WithReceipts(statement, other.cose, s.cose))(t)
	const another = "this statement has"
	for part, at := range map[string]int{
		"header": bytes.Index(statement, []byte("issuer")), "signature": len(statement) - 1,
		"payload": bytes.Index(statement, []byte("release")),
	} {
		changed := bytes.Clone(statement)
		changed[at] ^= 1
		forged := fixture.Must(cose.WithReceipts(changed, s.cose))(t)
		_, err := verifyForeign(t, "another "+part, forged, s.cert, Options{})
		fixture.Fails(t, err, another, part)
		_, err = verifyVector(t, "bare, another "+part, s.cose, s.cert, Options{Claims: changed})
		fixture.Fails(t, err, "the claims shown have", part)
	}
	fixture.Must(verifyVector(t, "bare, genuine", s.cose, s.cert, Options{Claims: statement}))(t)
	for name, c := range map[string]struct {
		file, cert []byte
		o          Options
		want       string
	}{
		"genuine":                     {whole, s.cert, Options{}, ""},
		"genuine, of two services":    {both, s.cert, Options{}, ""},
		"another service":             {whole, other.cert, Options{}, "not by the service key"},
		"other claims":                {whole, s.cert, Options{Claims: []byte("x")}, "the claims shown have"},
		"a majority":                  {whole, s.cert, Options{Majority: true}, "no co-signatures"},
		"no receipt":                  {statement, s.cert, Options{}, "malformed"},
		"another statement's receipt": {both, other.cert, Options{}, another},
	} {
		_, err := verifyForeign(t, name, c.file, c.cert, c.o)
		fixture.FailsOrNoError(t, err, c.want, name)
	}
}

// entryClaims returns the bytes whose digest Azure's ledger gives an entry, under the secret "key".
func entryClaims(collection, contents string) []byte {
	mac := func(text string) []byte {
		h := hmac.New(sha256.New, []byte("key"))
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	entry := sha256.Sum256(slices.Concat(mac(collection), mac(contents)))
	claim := sha256.Sum256(append([]byte("LedgerEntryV1"), entry[:]...))
	return append([]byte{1, 0, 0, 0}, claim[:]...)
}

func TestForgedApplicationClaims(t *testing.T) {
	const claims = `"applicationClaims":[{"kind":"LedgerEntry","ledgerEntry":{"collectionId":"rent",` +
		`"contents":"paid","protocol":"LedgerEntryV1","secretKey":"a2V5"}}]`
	const differ = "the application claims beside it have"
	s := newServiceWith(t, elliptic.P256(), sha256.Sum256(entryClaims("rent", "paid")))
	bare := s.json.Marshal()
	for contents, want := range map[string]string{"paid": "", "owed": "the claims shown have"} {
		o := Options{Claims: entryClaims("rent", contents)}
		_, err := verifyVector(t, "bare, "+contents, bare, s.cert, o)
		fixture.FailsOrNoError(t, err, want, contents)
	}
	for name, c := range map[string]struct{ old, with, want string }{
		"genuine":            {"", "", ""},
		"other contents":     {"paid", "owed", differ},
		"another collection": {"rent", "loan", differ},
		"another secret":     {"a2V5", "a2V6", differ},
		"another protocol":   {"V1", "V2", "its protocol"},
		"another kind":       {`"LedgerEntry"`, `"Other"`, "its kind"},
		"no contents":        {"contents", "content", "it needs contents"},
		"a further claim":    {"[", `[{"kind":"ClaimDigest","digest":{"protocol":"p","value":"00"}},`, differ},
	} {
		changed := strings.Replace(claims, c.old, c.with, 1)
		for place, file := range map[string][]byte{
			"around the receipt, ": fmt.Appendf(nil, `{%s,"receipt":%s}`, changed, azureSpelling(string(bare))),
			"in the receipt, ":     fmt.Appendf(nil, `{%s,%s`, changed, bare[1:]),
		} {
			_, err := verifyForeign(t, place+name, file, s.cert, Options{})
			fixture.FailsOrNoError(t, err, c.want, place+name)
		}
	}
}

// Anybody can add these to a genuine receipt. None may change what a verifier reports.
func TestUnsignedParts(t *testing.T) {
	s, other := newServiceOn(t, elliptic.P256()), newServiceOn(t, elliptic.P256())
	before := func(text, added string) []byte {
		return bytes.Replace(s.json.Marshal(), []byte(text), []byte(added+text), 1)
	}
	member := func(text string) []byte { return before(`"cert"`, text+",") }
	label := func(label int64, value []byte) []byte {
		m := fixture.Must(cose.ParseSign1(s.cose))(t)
		m.Unprotected = slices.Concat(cose.AppendInt([]byte{0xa2}, label), value, m.Unprotected[1:])
		return m.Marshal()
	}
	chain := func(of *service) []byte {
		return label(33, cose.AppendBytes(nil, pki.Parse(t, of.cert).Raw))
	}
	digest := `"claims_digest":"` + strings.Repeat("11", sha256.Size) + `"`
	for name, c := range map[string]struct {
		file        []byte
		bare, valid bool
	}{
		"JSON, genuine":                {s.json.Marshal(), true, true},
		"JSON, as scripts see it":      {member(`"is_signature_transaction":false,"service_endorsements":[]`), true, true},
		"JSON, an earlier digest":      {before(`"claims_digest"`, digest+","), true, true},
		"JSON, earlier evidence":       {before(`"commit_evidence"`, `"commit_evidence":"ce:2.6:00",`), true, true},
		"JSON, text before the PEM":    {before("-----BEGIN", `paid\n`), true, true},
		"JSON, another's endorsement":  {member(fmt.Sprintf(`"ca_endorsement":%q`, other.cert)), true, true},
		"JSON, text as an endorsement": {member(`"ca_endorsement":"paid"`), false, true},
		"JSON, a transaction":          {member(`"transaction_id":"2.6"`), false, true},
		"JSON, Azure's transaction":    {member(`"transactionId":"2.6"`), false, true},
		"JSON, a digest outside":       {member(digest), false, true},
		"JSON, a member of the leaf":   {before(`"claims_digest"`, `"paid":true,`), false, true},
		"JSON, a member of a step":     {before(`"left"`, `"paid":true,`), false, true},
		"JSON, a second receipt":       {member(`"receipt":` + string(other.json.Marshal())), false, true},
		"JSON, text as co-signatures":  {member(`"cosignatures":"all"`), false, false},
		"JSON, not ready":              {member(`"state":"Loading"`), false, false},
		"COSE, genuine":                {s.cose, true, true},
		"COSE, the signer's chain":     {chain(s), true, true},
		"COSE, another's chain":        {chain(other), false, true},
		"COSE, a number as the chain":  {label(33, []byte{7}), false, true},
		"COSE, another kid":            {label(4, cose.AppendBytes(nil, []byte(other.key.ID()))), false, true},
		"COSE, as a statement":         {label(394, cose.AppendBytes([]byte{0x81}, s.cose)), false, false},
		"COSE, a longer head":          {append([]byte{0xd8, 0x12}, s.cose[1:]...), false, true},
	} {
		v, err := loadVectors(t).verify(t, name, c.file, s.cert, Options{}, c.bare)
		fixture.Equal(t, err == nil, c.valid, name, err)
		if err == nil {
			fixture.Equal(t, v.TxID.String(), "2.7", name)
			fixture.Equal(t, v.Claims, *s.json.Components.Claims, name)
			fixture.Equal(t, v.WriteSetDigest, s.json.Components.WriteSetDigest, name)
		}
	}
}
