package transparency

import (
	"crypto"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/scitt"
	"concordat/node/app/interior"
	"concordat/node/tools/audit/issuer"
	"concordat/tests/fixture"
)

type labels = map[any]any

// signWith returns a statement that has these parameters, beside those that each one needs.
func signWith(t *testing.T, by *issuer.Issuer, protected, unprotected labels) []byte {
	all := labels{1: cose.ES256, 15: labels{1: by.DID}, 33: by.Chain}
	maps.Copy(all, protected)
	m := cose.Sign1{
		Protected:   fixture.Must(cbor.Marshal(all))(t),
		Unprotected: fixture.Must(cbor.Marshal(unprotected))(t), Payload: []byte("file"),
	}
	der := fixture.Must(crypto.SignMessage(by.Key, rand.Reader, m.SignedBytes(), crypto.SHA256))(t)
	m.Signature = fixture.Must(keys.RawFromDER(elliptic.P256(), der))(t)
	return m.Marshal()
}

func withKey(key any) labels { return labels{"attestedsvc": labels{"cose_key": key}} }

func TestThePolicySeesEachParameter(t *testing.T) {
	by, _ := signed(t)
	for _, c := range []struct {
		protected   labels
		value, want string
	}{
		{nil, "Object.keys(phdr), phdr.attestedsvc, arguments[3]", `["alg","attestedsvc","cwt","x5chain"],{},{}`},
		{nil, "uhdr.x5chain.length, uhdr.x5chain[0] === phdr.x5chain[1]", "1,true"},
		{labels{"svn": 0, 2: []int{33, 15}, 3: 50}, "phdr.svn, phdr.crit, phdr.cty", "0,[33,15],50"},
		{
			labels{3: "a/b", 4: []byte("k"), 391: "i", 392: "f"},
			"phdr.cty, phdr.kid, phdr.issuer, phdr.feed", `"a/b","k","i","f"`,
		},
		{
			labels{15: labels{1: by.DID, 6: cbor.Tag{Number: 1, Content: 7}, "svn": -1}},
			"phdr.cwt.iat, phdr.cwt.svn", "7,-1",
		},
		{
			labels{"attestedsvc": labels{
				"svc_id": "i", "attestation": []byte("a"), "attestation_type": "t", "ver": 0,
				"snp_endorsements": []byte("s"), "uvm_endorsements": []byte("u"),
			}},
			"phdr.attestedsvc",
			`{"attestation":"<a>","attestation_type":"t","snp_endorsements":"<s>","svc_id":"i","uvm_endorsements":"<u>","ver":0}`,
		},
		{
			withKey(labels{1: 2, 2: []byte("kid"), -1: 1, -2: []byte("x"), -3: []byte("y")}), "phdr.attestedsvc",
			fmt.Sprintf(`{"cose_key":{"crv":1,"kty":2,"x_e":"<x>","y":"<y>"},"cose_key_sha256":"%x"}`,
				sha256.Sum256([]byte("\xa4\x01\x02\x20\x01\x21\x41x\x22\x41y"))),
		},
		{
			withKey(labels{1: 3, -1: []byte("n"), -2: []byte("e")}), "phdr.attestedsvc",
			fmt.Sprintf(`{"cose_key":{"kty":3,"n":"<n>","x_e":"<e>"},"cose_key_sha256":"%x"}`,
				sha256.Sum256([]byte("\xa3\x01\x03\x20\x41n\x21\x41e"))),
		},
	} {
		s := withPolicy(t, "return JSON.stringify(["+c.value+"], "+
			"(_, v) => v instanceof ArrayBuffer ? `<${ccf.bufToStr(v)}>` : v)")
		_, err := s.admit(t.Context(), signWith(t, by, c.protected, labels{33: by.Chain[1]}))
		refuses(t, err, "PolicyFailed", ": ["+c.want+"]")
	}
}

// A ledger may have such a statement already, so it still verifies.
func TestAParameterOfAnUnusableTypeIsRefused(t *testing.T) {
	by, _ := signed(t)
	s := withPolicy(t, "return true")
	claim := func(label, value any) labels { return labels{15: labels{1: by.DID, label: value}} }
	for path, headers := range map[string][]labels{
		"svn":     {{"svn": "1"}, {"svn": 1.5}, {"svn": nil}, {"svn": uint64(1 << 63)}},
		"cty":     {{3: []byte("a")}},
		"kid":     {{4: "text"}},
		"issuer":  {{391: 1}},
		"feed":    {{392: []byte("f")}},
		"cwt.sub": {claim(2, 1)},
		"cwt.iat": {
			claim(6, "1"), claim(6, 1.5), claim(6, cbor.Tag{Number: 100, Content: 1}),
			claim(6, cbor.Tag{Number: 1, Content: math.NaN()}),
		},
		"cwt.svn":                {claim("svn", "1")},
		"attestedsvc":            {{"attestedsvc": 1}, {"attestedsvc": labels{1.5: 1}}},
		"attestedsvc.ver":        {{"attestedsvc": labels{"ver": "1"}}},
		"attestedsvc.cose_key":   {withKey(1), withKey(labels{}), withKey(labels{1: 2, -1: 1})},
		"attestedsvc.cose_key.n": {withKey(labels{1: 3, -1: 1})},
	} {
		for _, protected := range headers {
			body := signWith(t, by, protected, labels{})
			refuses(t, fixture.Err(s.admit(t.Context(), body)), "InvalidInput", "phdr."+path+" must be")
			fixture.Check(t, s.verifier.Verify(fixture.Must(scitt.Parse(body))(t)), path)
		}
	}
	for path, body := range map[string][]byte{
		"phdr.cwt":     signWith(t, by, claim(1.5, 1), labels{}),
		"phdr.x5chain": signWith(t, by, labels{33: "text"}, labels{}),
		"uhdr.x5chain": signWith(t, by, nil, labels{33: "text"}),
		"uhdr":         signWith(t, by, nil, labels{33: by.Chain, 1.5: 1}),
	} {
		refuses(t, fixture.Err(s.admit(t.Context(), body)), "InvalidInput", path+" must be")
	}
	fixture.Must(s.admit(t.Context(), signWith(t, by, labels{"other": 1.5}, labels{"svn": ""})))(t)
}

// A vote refuses such a policy. One that is in force already still parses, so that the service
// serves its entries, and admits nothing.
func TestAPolicyThatDoesNotLoad(t *testing.T) {
	const apply = "export function apply() { return true }\n"
	_, statement := signed(t)
	load := interior.Builtin(Builtin).LoadScripts
	for script, words := range map[string]string{
		apply + "var a = “b”":              "line 2, column 9: SyntaxError",
		apply + "var least = missing":      "line 2, column 13: ReferenceError",
		apply + "\nJSON.parse('{')":        "line 3, column ",
		apply + "throw 'no'":               "Failed to execute policy: no",
		apply + "var least = await 5":      "cannot use await",
		apply + "import 'x'":               "policy",
		apply + "new Uint8Array(11 << 20)": "out of memory",
		"function apply() {}":              "Failed to find export 'apply'",
		"export const apply = true":        "not a function",
	} {
		s := serviceWith(t, `{"policy":{"policyScript":`+string(fixture.Encode(t, script))+`}}`)
		fixture.Fails(t, load(s.settings), words, script)
		for range 2 { // an interpreter that is kept must not forget the failure
			refuses(t, fixture.Err(s.admit(t.Context(), statement)), "PolicyError", words)
		}
	}
	fixture.Fails(t, load(&settings{policyScript: apply + "for (;;);"}), "does not load")
	fixture.Check(t, load(withPolicy(t, "throw 'the vote must not call this'").settings))
	fixture.Check(t, load(serviceWith(t, "{}").settings))
}
