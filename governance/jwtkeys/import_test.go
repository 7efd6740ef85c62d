package jwtkeys

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// tables is a store of plain maps. It iterates in order of the keys.
type tables map[string]map[string][]byte

func (t tables) Get(table, key string) ([]byte, bool) { v, ok := t[table][key]; return v, ok }

func (t tables) ForEach(table string, f func(string, []byte) bool) {
	for _, k := range slices.Sorted(maps.Keys(t[table])) {
		if !f(k, t[table][k]) {
			return
		}
	}
}

func (t tables) apply(changes []Change) {
	for _, c := range changes {
		if t[c.Table] == nil {
			t[c.Table] = map[string][]byte{}
		}
		if t[c.Table][c.Key] = c.Value; c.Value == nil {
			delete(t[c.Table], c.Key)
		}
	}
}

// must imports a key set, applies the changes, and returns the changed kids.
func (t tables) must(tt *testing.T, issuer, jwks string) string {
	tt.Helper()
	changes := fixture.Must(Import(issuer, []byte(jwks), t))(tt)
	t.apply(changes)
	var kids []string
	for _, c := range changes {
		kids = append(kids, c.Key)
	}
	return strings.Join(kids, " ")
}

func b64(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

type testKeys struct {
	rsa, other *rsa.PrivateKey
	ec         *ecdsa.PrivateKey
	ecCert     []byte
}

var keys = func() testKeys {
	var k testKeys
	k.rsa, _ = rsa.GenerateKey(rand.Reader, 2048)
	k.other, _ = rsa.GenerateKey(rand.Reader, 2048)
	k.ec, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "issuer"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Unix(1e10, 0),
	}
	k.ecCert, _ = x509.CreateCertificate(rand.Reader, template, template, &k.ec.PublicKey, k.ec)
	return k
}()

func rsaJWK(kid string, k *rsa.PrivateKey, more string) string {
	return `{"kty":"RSA","kid":"` + kid + `","n":"` + b64(k.N.Bytes()) + `","e":"AQAB"` + more + `}`
}

func ecJWK(kid string) string {
	point, _ := keys.ec.PublicKey.Bytes()
	return `{"kty":"EC","kid":"` + kid + `","crv":"P-256","x":"` + b64(point[1:33]) + `","y":"` +
		b64(point[33:]) + `"}`
}

func x5cJWK(kid string) string {
	return `{"kty":"EC","kid":"` + kid + `","x5c":["` +
		base64.StdEncoding.EncodeToString(keys.ecCert) + `"]}`
}

func setOf(keys ...string) string { return `{"keys":[` + strings.Join(keys, ",") + `]}` }

func TestImportReplaces(t *testing.T) {
	store := tables{}
	const a, b = "https://a.example/x", "https://b.example/"
	fixture.Equal(t, store.must(t, a, setOf(rsaJWK("1", keys.rsa, ""), ecJWK("2"), x5cJWK("3"))),
		"1 2 3", "first import writes")
	fixture.Equal(t, store.must(t, a, setOf(x5cJWK("3"), rsaJWK("1", keys.rsa, ""), ecJWK("2"))),
		"", "the same import writes")
	fixture.Equal(t, store.must(t, b, setOf(rsaJWK("1", keys.other, ""))),
		"1", "second issuer writes")
	fixture.Equal(t, store.must(t, a, setOf(ecJWK("2"), rsaJWK("4", keys.rsa, ""))), "1 3 4",
		"replacement writes")
	entries, err := ParseEntries(store[KeysTable]["1"])
	if err != nil || len(entries) != 1 || entries[0].Issuer != b {
		t.Errorf("the other issuer's entry is %v, %v", entries, err)
	}
	fixture.Equal(t, strings.Join(slices.Sorted(maps.Keys(store[KeysTable])), " "),
		"1 2 4", "rows left")
	if string(store[KeysTable]["2"]) == "" ||
		store.must(t, a, setOf(rsaJWK("2", keys.rsa, ""), rsaJWK("4", keys.rsa, ""))) != "2" {
		t.Error("a changed key is not written")
	}
}

func TestRowBytes(t *testing.T) {
	store := tables{}
	store.must(t, "https://i.example/<a>&",
		setOf(rsaJWK("k", keys.rsa, `,"issuer":"https://i.example/{tenantid}&"`)))
	spki, _ := x509.MarshalPKIXPublicKey(&keys.rsa.PublicKey)
	want := `[{"constraint":"https://i.example/{tenantid}&","issuer":"https://i.example/<a>&","public_key":"` +
		base64.StdEncoding.EncodeToString(spki) + `"}]`
	fixture.Equal(t, string(store[KeysTable]["k"]), want)
}

func TestOrderWithinRow(t *testing.T) {
	store := tables{}
	for _, issuer := range []string{"https://b.example", "https://a.example", "https://c.example"} {
		store.must(t, issuer, setOf(rsaJWK("k", keys.rsa, "")))
	}
	store.must(t, "https://a.example", setOf(rsaJWK("k", keys.other, "")))
	found, err := Lookup(store, "k")
	if err != nil || len(found) != 3 {
		t.Fatalf("%v, %v", found, err)
	}
	var order []string
	for _, k := range found {
		order = append(order, k.Issuer)
	}
	fixture.Equal(t, strings.Join(order, " "),
		"https://b.example https://a.example https://c.example", "order")
	if !found[1].Public.(*rsa.PublicKey).Equal(&keys.other.PublicKey) {
		t.Error("the replaced key is still the old one")
	}
}

func TestConstraintHosts(t *testing.T) {
	for _, c := range []struct {
		issuer, constraint string
		want               bool
	}{
		{"https://a.example/x", "https://a.example/y", true},
		{"https://sub.a.example/", "https://a.example/", true},
		{"https://sub.a.example:8443/", "https://a.example/", true},
		{"https://a.example/", "https://sub.a.example/", false},
		{"https://aa.example/", "https://a.example/", false},
		{"https://a.example/", "https://evil.example/", false},
		{"https://a.example/", "a.example", false},
		{"https://a.example/", "", false},
		{"a.example", "https://a.example/", false},
		{"https://login.microsoftonline.com/common/v2.0", "https://login.microsoftonline.com/{tenantid}/v2.0", true},
	} {
		constraint, _ := json.Marshal(c.constraint)
		_, err := Import(c.issuer, []byte(setOf(rsaJWK("k", keys.rsa,
			`,"issuer":`+string(constraint)))), tables{})
		if (err == nil) != c.want {
			t.Errorf("%s bound to %s: %v", c.issuer, c.constraint, err)
		}
	}
}

func TestImportRefusals(t *testing.T) {
	good := rsaJWK("good", keys.rsa, "")
	for name, jwks := range map[string]string{
		"empty set": setOf(), "no keys": `{}`, "not JSON": `{`, "null": `null`, "number": `5`,
		"no kid":        setOf(good, `{"n":"AQAB","e":"AQAB"}`),
		"kid a number":  setOf(`{"kid":5,"n":"AQAB","e":"AQAB"}`),
		"no material":   setOf(good, `{"kid":"k","kty":"RSA"}`),
		"short modulus": setOf(`{"kid":"k","n":"AQAB","e":"AQAB"}`),
		"bad base64":    setOf(`{"kid":"k","n":"!","e":"AQAB"}`),
		"even exponent": setOf(strings.Replace(good, "AQAB", "AQAA", 1)),
		"huge exponent": setOf(strings.Replace(good,
			`"AQAB"`, `"`+b64(make([]byte, 9))+`AQAB"`, 1) + `,{}`),
		"unknown curve": setOf(strings.Replace(ecJWK("k"), "P-256", "secp256k1", 1)),
		"off the curve": setOf(`{"kid":"k","crv":"P-256","x":"AQ","y":"AQ"}`),
		"long x": setOf(`{"kid":"k","crv":"P-256","x":"` +
			b64(make([]byte, 33)) + `","y":"AQ"}`),
		"bad x5c":            setOf(`{"kid":"k","x5c":["AAAA"]}`),
		"x5c not base64":     setOf(`{"kid":"k","x5c":["-"]}`),
		"x5c a string":       setOf(`{"kid":"k","x5c":"AAAA"}`),
		"upper-case members": setOf(strings.NewReplacer(`"n"`, `"N"`, `"e"`, `"E"`).Replace(good)),
	} {
		if _, err := Import("https://i.example", []byte(jwks), tables{}); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	many := make([]string, MaxKeys+1)
	for i := range many {
		many[i] = `{}`
	}
	fixture.Fails(t, fixture.Err(Import("https://i.example", []byte(setOf(many...)), tables{})),
		"over the limit", "too many keys")
}

func TestRemove(t *testing.T) {
	store := tables{
		CertificatesTable:     {"old": []byte(`[{"cert":"AA==","extra":1,"issuer":"https://a.example"},{"cert":"AQ==","issuer":"https://b.example"}]`)},
		LegacyKeyTable:        {"older": keys.ecCert, "kept": keys.ecCert},
		LegacyKeyTablePlural:  {"older": keys.ecCert},
		LegacyKeyIssuersTable: {"older": []byte("https://a.example"), "kept": []byte("https://b.example")},
	}
	store.must(t, "https://a.example", setOf(rsaJWK("1", keys.rsa, ""), rsaJWK("2", keys.rsa, "")))
	store.must(t, "https://b.example", setOf(rsaJWK("1", keys.rsa, "")))
	changes := fixture.Must(Remove("https://a.example", store))(t)
	store.apply(changes)
	for table, want := range map[string]string{
		KeysTable: "1", CertificatesTable: "old", LegacyKeyTable: "kept", LegacyKeyTablePlural: "",
		LegacyKeyIssuersTable: "kept",
	} {
		fixture.Equal(t, strings.Join(slices.Sorted(maps.Keys(store[table])), " "),
			want, table, "keeps")
	}
	fixture.Equal(t, string(store[CertificatesTable]["old"]),
		`[{"cert":"AQ==","issuer":"https://b.example"}]`, "row of the other issuer")
	if again, err := Remove("https://a.example", store); err != nil || len(again) != 0 {
		t.Errorf("second removal: %v, %v", again, err)
	}
}

// A key that an issuer removed from its set is no longer valid, even if the ledger still has it in
// a layout from before 6.0.
func TestAnOlderLayoutIsNoWayBack(t *testing.T) {
	cert := base64.StdEncoding.EncodeToString(keys.ecCert)
	const issuer, other = "https://a.example", "https://b.example"
	for name, store := range map[string]tables{
		"certificates": {CertificatesTable: {"old": []byte(`[{"cert":"` + cert + `","issuer":"` + issuer + `"},{"cert":"` + cert + `","issuer":"` + other + `"}]`)}},
		"legacy":       {LegacyKeyTable: {"old": keys.ecCert}, LegacyKeyIssuersTable: {"old": []byte(issuer)}},
	} {
		before, err := Lookup(store, "old")
		if err != nil || len(before) == 0 {
			t.Fatalf("%s: %v, %v", name, before, err)
		}
		store.must(t, "https://c.example", setOf(rsaJWK("new", keys.rsa, "")))
		if same, err := Lookup(store, "old"); err != nil || len(same) != len(before) {
			t.Errorf("%s: another issuer's set: %v, %v", name, same, err)
		}
		store.must(t, issuer, setOf(rsaJWK("new", keys.rsa, "")))
		after, err := Lookup(store, "old")
		if err != nil || len(after) != len(before)-1 ||
			len(after) == 1 && after[0].Issuer != other {
			t.Errorf("%s: a replaced key is still good: %v, %v", name, after, err)
		}
	}
}

func TestLookupLayouts(t *testing.T) {
	cert := base64.StdEncoding.EncodeToString(keys.ecCert)
	constraint := "https://c.example"
	for name, c := range map[string]struct {
		store  tables
		issuer string
	}{
		"certificates":  {tables{CertificatesTable: {"k": []byte(`[{"cert":"` + cert + `","issuer":"i1","constraint":"` + constraint + `"}]`)}}, "i1"},
		"legacy":        {tables{LegacyKeyTable: {"k": keys.ecCert}, LegacyKeyIssuersTable: {"k": []byte("i2")}}, "i2"},
		"legacy plural": {tables{LegacyKeyTablePlural: {"k": keys.ecCert}, LegacyKeyIssuersTable: {"k": []byte("i3")}}, "i3"},
	} {
		found, err := Lookup(c.store, "k")
		if err != nil || len(found) != 1 || found[0].Issuer != c.issuer {
			t.Fatalf("%s: %v, %v", name, found, err)
		}
		if !keys.ec.PublicKey.Equal(found[0].Public) {
			t.Errorf("%s: another key", name)
		}
		fixture.Equal(t, name == "certificates",
			(found[0].Constraint != nil && *found[0].Constraint == constraint), name,
			"constraint", found[0].Constraint)
		c.store.must(t, "https://new.example", setOf(rsaJWK("k", keys.rsa, "")))
		if found, _ = Lookup(c.store, "k"); len(found) != 1 ||
			found[0].Issuer != "https://new.example" {
			t.Errorf("%s: the newest layout does not win", name)
		}
	}
	if found, err := Lookup(tables{}, "k"); len(found) != 0 || err != nil {
		t.Errorf("no rows: %v, %v", found, err)
	}
	for _, store := range []tables{
		{KeysTable: {"k": []byte(`{`)}}, {KeysTable: {"k": []byte(`[{"public_key":"AAAA"}]`)}},
		{CertificatesTable: {"k": []byte(`[{"cert":"AAAA"}]`)}}, {LegacyKeyTable: {"k": []byte("x")}}, {KeysTable: {"k": make([]byte, MaxRowBytes+1)}},
	} {
		if _, err := Lookup(store, "k"); err == nil {
			t.Errorf("broken row accepted: %v", store)
		}
	}
}

func TestWithIssuer(t *testing.T) {
	for set, want := range map[string]string{
		`{"keys":[{"kid":"a"},{"issuer":"j","kid":"b"},{"issuer":null,"kid":"c","n":1.50}]}`: `{"keys":[{"kid":"a","issuer":"i"},{"issuer":"j","kid":"b"},{"kid":"c","n":1.50,"issuer":"i"}]}`,
		` {"more":true,"keys":[5,[],{}]} `:                                                   `{"more":true,"keys":[5,[],{"issuer":"i"}]}`,
		`{"keys":5}`:                                                                         `{"keys":5}`,
		`{}`:                                                                                 `{}`,
		`[]`:                                                                                 `[]`,
		`{"keys":[{"Issuer":"j"}]}`:                                                          `{"keys":[{"Issuer":"j","issuer":"i"}]}`,
	} {
		if got, err := WithIssuer([]byte(set), "i"); err != nil || string(got) != want {
			t.Errorf("%s: %s, %v, want %s", set, got, err, want)
		}
	}
	if _, err := WithIssuer([]byte(`{`), "i"); err == nil {
		t.Error("accepted what is no JSON")
	}
}

// TestASetDoesNotGrowWithoutBounds: the issuer chooses both its name and the keys, and each key
// gets the name.
func TestASetDoesNotGrowWithoutBounds(t *testing.T) {
	long := "https://i.example/" + strings.Repeat("x", 100_000)
	many := `{"keys":[` + strings.Repeat("{},", MaxKeys) + `{}]}`
	for name, c := range map[string][2]string{
		"a long name": {`{"keys":[{}]}`, long}, "many keys": {many, "i"},
	} {
		if bound, err := WithIssuer([]byte(c[0]), c[1]); err == nil {
			t.Errorf("%s: %d bytes became %d", name, len(c[0]), len(bound))
		}
	}
}

// Issuers that share a kid share its row, whose size is limited.
func TestNoIssuerFillsTheRowOfAnother(t *testing.T) {
	const good, greedy = "https://good.example", "https://greedy.example"
	store := tables{}
	store.must(t, good, setOf(rsaJWK("k", keys.rsa, "")))
	set := func(n int) string {
		return setOf(rsaJWK("k", keys.other, `,"issuer":"`+greedy+"/"+strings.Repeat("x", n)+`"`))
	}
	if changes, err := Import(greedy, []byte(set(MaxRowBytes-len(set(0)))), store); err == nil {
		store.apply(changes)
		t.Error("accepted a key that fills a row")
	}
	if found, err := Lookup(store, "k"); err != nil || len(found) != 1 {
		t.Errorf("the keys of the other issuer: %v, %v", found, err)
	}
	if _, err := Remove(greedy, store); err != nil {
		t.Errorf("removing the issuer: %v", err)
	}
}

// Every key that can be imported is bound afterwards, and a second call changes nothing.
func FuzzWithIssuer(f *testing.F) {
	f.Add([]byte(setOf(rsaJWK("1", keys.rsa, `,"issuer":"https://i.example"`),
		ecJWK("2"), x5cJWK("3"))))
	f.Add([]byte(`{"keys":[{"kid":"a","issuer":null,"issuer":"j"}],"keys":[{}]}`))
	f.Fuzz(func(t *testing.T, jwks []byte) {
		const issuer = "https://i.example"
		bound, err := WithIssuer(jwks, issuer)
		if err != nil {
			return
		}
		if again, err := WithIssuer(bound, "https://other.example"); err != nil ||
			string(again) != string(bound) {
			t.Fatalf("binding %s again gives %s, %v", bound, again, err)
		}
		changes, err := Import(issuer, bound, tables{})
		if err != nil {
			return
		}
		for _, c := range changes {
			entries, err := ParseEntries(c.Value)
			if err != nil || len(entries) != 1 || entries[0].Constraint == nil {
				t.Fatalf("%s: %s, %v", bound, c.Value, err)
			}
		}
	})
}

// An accepted key can be looked up, and a second import changes nothing.
func FuzzImport(f *testing.F) {
	f.Add([]byte(setOf(rsaJWK("1", keys.rsa, `,"issuer":"https://i.example"`),
		ecJWK("2"), x5cJWK("3"))))
	f.Add([]byte(setOf(`{"kid":"k","n":"AQAB","e":"AQAB"}`)))
	f.Fuzz(func(t *testing.T, jwks []byte) {
		store := tables{}
		changes, err := Import("https://i.example", jwks, store)
		if err != nil {
			return
		}
		store.apply(changes)
		for _, c := range changes {
			if found, err := Lookup(store, c.Key); err != nil || len(found) != 1 {
				t.Fatalf("kid %q: %v, %v", c.Key, found, err)
			}
		}
		if again, err := Import("https://i.example", jwks, store); err != nil || len(again) != 0 {
			t.Fatalf("again: %v, %v", again, err)
		}
	})
}
