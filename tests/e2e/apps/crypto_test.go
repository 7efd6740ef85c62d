//go:build integration

package apps

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// The node's own functions that convert between texts and bytes.
const bytesPrelude = `const b = ccf.strToBuf, c = ccf.crypto, hex = (x) => [...new Uint8Array(x)].map((n) => n.toString(16).padStart(2, "0")).join("");
const unhex = (s) => new Uint8Array((s.match(/../g) ?? []).map((x) => parseInt(x, 16))).buffer; `

func toJSON(v any) string { b, _ := json.Marshal(v); return string(b) }

// evalJSON runs source, which returns {body}, and reads the body as JSON.
func (t *tester) evalJSON(source string, v any) {
	t.Helper()
	t.js(bytesPrelude + source).Must(200).DecodeJSON(v)
}

func publicKey(t *tester, text string) any {
	t.Helper()
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		t.Fatalf("no PEM: %q", text)
	}
	return fixture.Must(x509.ParsePKIXPublicKey(block.Bytes))(t)
}

var cryptoChecks = []check{
	{53, "every_function_against_another_implementation", checkCryptoFunctions},
	{54, "widths_salts_and_sizes", func(t *tester) {
		t.expectValues(`(() => { `+bytesPrelude+` const k = c.generateEcdsaKeyPair("secp256r1"), d = b("data"), s = c.sign({ name: "ECDSA", hash: "SHA-256" }, k.privateKey, d);
			const v = (sig) => c.verifySignature({ name: "ECDSA", hash: "SHA-256" }, k.publicKey, sig, d); return [s.byteLength, v(s), v(s.slice(1)), v(new ArrayBuffer(64))] })()`, "[64,true,false,false]",
			`ccf.crypto.sign({ name: "ECDSA", hash: "SHA-384" }, ccf.crypto.generateEcdsaKeyPair("secp384r1").privateKey, ccf.strToBuf("d")).byteLength`,
			"96",
			`["SHA-256", "SHA-384", "SHA-512"].map((hash) => ccf.crypto.sign({ name: "HMAC", hash }, "key", ccf.strToBuf("d")).byteLength)`,
			"[32,48,64]",
			`(() => { `+bytesPrelude+` const k = c.generateRsaKeyPair(2048), d = b("data"), s = c.sign({ name: "RSA-PSS", hash: "SHA-256" }, k.privateKey, d);
			return [0, 32].map((saltLength) => c.verifySignature({ name: "RSA-PSS", hash: "SHA-256", saltLength }, k.publicKey, s, d)).concat(c.verifySignature({ name: "RSA-PSS", hash: "SHA-256" }, k.publicKey, s, d)) })()`, "[true,false,true]")
	}},
	{55, "wrapping", func(t *tester) {
		const wrap = `(() => { ` + bytesPrelude + ` const pair = c.generateRsaKeyPair(2048), key = c.generateAesKey(256), data = b("secret bytes, sixty-nine or not");
			const ways = [["AES-KWP", key, key], ["RSA-OAEP", b(pair.publicKey), b(pair.privateKey)], ["RSA-OAEP-AES-KWP", b(pair.publicKey), b(pair.privateKey)]];
			return ways.map(([name, to, from]) => [undefined, b("label")].map((label) => { const a = { name, label, aesKeySize: 256 }; return hex(c.unwrapKey(c.wrapKey(data, to, a), from, a)) === hex(data) })) })()`
		t.expectValues(wrap, "[[true,true],[true,true],[true,true]]")
		t.expectThrows(`(() => { `+bytesPrelude+
			` const p = c.generateRsaKeyPair(2048), w = c.wrapKey(b("x"), b(p.publicKey), { name: "RSA-OAEP", label: b("one") }); c.unwrapKey(w, b(p.privateKey), { name: "RSA-OAEP", label: b("two") }) })()`, "InternalError: ",
			`(() => { `+bytesPrelude+
				` c.wrapKey(b("x"), c.generateAesKey(256), { name: "AES" }) })()`, "RangeError: ")
	}},
	{56, "jwk_and_pem", func(t *tester) {
		t.expectValues(`(() => { `+bytesPrelude+` const e = c.generateEcdsaKeyPair("secp384r1"), r = c.generateRsaKeyPair(2048), d = c.generateEddsaKeyPair("curve25519");
			const there = [[c.pubPemToJwk, c.pubJwkToPem, e.publicKey], [c.pemToJwk, c.jwkToPem, e.privateKey], [c.pubRsaPemToJwk, c.pubRsaJwkToPem, r.publicKey], [c.rsaPemToJwk, c.rsaJwkToPem, r.privateKey],
				[c.pubEddsaPemToJwk, c.pubEddsaJwkToPem, d.publicKey], [c.eddsaPemToJwk, c.eddsaJwkToPem, d.privateKey]];
			return there.map(([to, from, pem]) => { const jwk = to(pem); return [JSON.stringify(to(from(jwk))) === JSON.stringify(jwk), "kid" in jwk, to(pem, "id").kid, jwk.kty, from({})] }) })()`, `[[true,false,"id","EC",""],[true,false,"id","EC",""],[true,false,"id","RSA",""],[true,false,"id","RSA",""],[true,false,"id","OKP",""],[true,false,"id","OKP",""]]`)
		// ends a CCF node
		t.expectThrows(
			`ccf.crypto.rsaPemToJwk(ccf.crypto.generateEcdsaKeyPair("secp256r1").privateKey)`,
			"InternalError: ")
	}},
	{57, "certificates", checkCertFunctions},
	{58, "amd_sev_snp_evidence", checkSNPEvidence},
}

func checkCryptoFunctions(t *tester) {
	data := []byte("data to sign")
	digest := sha256.Sum256(data)
	var got struct {
		Digest, Hmac, Ecdsa, Pss, Eddsa string
		Ec, Rsa, Ed, X                  string
		Sizes                           []int
		Distinct                        bool
	}
	t.evalJSON(`const d = b("data to sign"), e = c.generateEcdsaKeyPair("secp256r1"), r = c.generateRsaKeyPair(2048, 65537), ed = c.generateEddsaKeyPair("curve25519"), x = c.generateEddsaKeyPair("x25519");
		return { body: { digest: hex(c.digest("SHA-256", d)), hmac: hex(c.sign({ name: "HMAC", hash: "SHA-256" }, "key", d)), ecdsa: hex(c.sign({ name: "ECDSA", hash: "SHA-256" }, e.privateKey, d)),
		pss: hex(c.sign({ name: "RSA-PSS", hash: "SHA-256", saltLength: 20 }, r.privateKey, d)), eddsa: hex(c.sign({ name: "EdDSA" }, ed.privateKey, d)), ec: e.publicKey, rsa: r.publicKey, ed: ed.publicKey, x: x.publicKey,
		sizes: [128, 192, 256].map((n) => c.generateAesKey(n).byteLength), distinct: hex(c.generateAesKey(256)) !== hex(c.generateAesKey(256)) } }`, &got)
	mac := hmac.New(sha256.New, []byte("key"))
	mac.Write(data)
	bytes := func(s string) []byte { var b []byte; _, _ = fmt.Sscanf(s, "%x", &b); return b }
	if got.Digest != fmt.Sprintf("%x", digest) || got.Hmac != fmt.Sprintf("%x", mac.Sum(nil)) ||
		fmt.Sprint(got.Sizes) != "[16 24 32]" || !got.Distinct {
		t.Errorf("%+v", got)
	}
	ec, rs := publicKey(t, got.Ec).(*ecdsa.PublicKey), bytes(got.Ecdsa)
	if !ecdsa.Verify(ec, digest[:], new(big.Int).SetBytes(rs[:32]),
		new(big.Int).SetBytes(rs[32:])) {
		t.Error("the ECDSA signature does not hold")
	}
	fixture.NoError(t, rsa.VerifyPSS(publicKey(t, got.Rsa).(*rsa.PublicKey), crypto.SHA256,
		digest[:],
		bytes(got.Pss), &rsa.PSSOptions{SaltLength: 20}), "RSA-PSS")
	if !ed25519.Verify(publicKey(t, got.Ed).(ed25519.PublicKey), data, bytes(got.Eddsa)) {
		t.Error("the EdDSA signature does not hold")
	}
	publicKey(t, got.X)
	checkForeignSignatures(t, data, digest)
	for call, want := range map[string]string{
		`generateAesKey(100)`: "RangeError: ", `generateEcdsaKeyPair("secp256k1")`: "RangeError: ",
		`generateEddsaKeyPair("ed448")`:                                                                   "RangeError: ",
		`digest("SHA-1", new ArrayBuffer(1))`:                                                             "RangeError: ",
		`sign({ name: "RSA" }, "x", new ArrayBuffer(1))`:                                                  "RangeError: ",
		`sign({ name: "ECDSA", hash: "SHA-256" }, "no key", new ArrayBuffer(1))`:                          "InternalError: ",
		`verifySignature({ name: "HMAC", hash: "SHA-256" }, "x", new ArrayBuffer(1), new ArrayBuffer(1))`: "RangeError: ", `generateRsaKeyPair()`: "TypeError: Passed 0 arguments, but expected 1 or 2",
	} {
		t.expectThrows("ccf.crypto."+call, want)
	}
}

// checkForeignSignatures: signatures of another implementation verify, with its key and with its
// certificate.
func checkForeignSignatures(t *tester, data []byte, digest [32]byte) {
	t.Helper()
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(),
		"signer", keys.ValidForDays(time.Now(), 1))
	fixture.Check(t, err)
	r, s, err := ecdsa.Sign(rand.Reader, key.ECDSA(), digest[:])
	fixture.Check(t, err)
	signature := fmt.Sprintf("%064x%064x", r, s)
	t.expectValues(`(() => { `+bytesPrelude+`return ["`+string(data)+
		`", "other"].map((d) => c.verifySignature({ name: "ECDSA", hash: "SHA-256" }, `+
		toJSON(string(cert))+`, unhex("`+signature+`"), b(d))) })()`, "[true,false]")
}

func checkCertFunctions(t *tester) {
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), "self",
		keys.ValidForDays(time.Now(), 1))
	fixture.Check(t, err)
	_, other, err := keys.NewIdentity(rand.Reader, elliptic.P384(),
		"other", keys.ValidForDays(time.Now(), 1))
	fixture.Check(t, err)
	own, not := toJSON(string(cert)), toJSON(string(other))
	t.expectValues(`[`+own+`, `+own+` + `+not+`, "", "junk" + `+own+
		`, "x", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"].map((p) => ccf.crypto.isValidX509CertBundle(p))`, "[true,true,true,false,false,false]",
		`[[`+own+`, `+own+`], [`+own+`, `+not+
			`]].map(([c, r]) => ccf.crypto.isValidX509CertChain(c, r))`, "[true,false]")
	t.expectValues("ccf.pemToId("+toJSON(string(t.Read("user0_cert.pem")))+")",
		toJSON(t.ids["user0"]))
	t.expectThrows(`ccf.pemToId("x")`, "InternalError: Failed to parse PEM")
}
