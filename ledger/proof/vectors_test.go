package proof

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/cosign"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// update makes new vectors. Keys and signatures are random, so all of them change.
var update = flag.Bool("update", false, "write the public vectors again")

const vectorsFile = "../../tests/vectors/testdata/proofs.json"

type vectors struct {
	Certificates map[string]string `json:"certificates"`
	Bundle       json.RawMessage   `json:"bundle"`
	AppDigest    string            `json:"app_digest"`
	Proofs       []vector          `json:"proofs"`
}

type vector struct {
	Name   string `json:"name"`
	Trust  string `json:"trust"`
	Valid  bool   `json:"valid"`
	Why    string `json:"why,omitempty"`
	Claims []byte `json:"claims,omitempty"`
	TxID   string `json:"txid,omitempty"`
	Sent   []byte `json:"sent,omitempty"`
	File   string `json:"file"`
}

func loadVectors(t testing.TB) (v vectors) {
	fixture.Decode(t, fixture.File(t, vectorsFile), &v)
	return v
}

const sampleBundle = `{"modules": [{"name": "m.js", "module": "export const bid = () => ({})"}],
	"metadata": {"endpoints": {"/bids/{lot}": {"post": {"js_module": "m.js", "js_function": "bid",
	"provable": true, "mode": "readwrite", "authn_policies": ["user_cert"],
	"openapi": {"summary": "<für 5 €>", "x-limit": 2.50}}}}}}`

var evidence = ledger.CommitEvidence(ledger.TxID{View: 2, Seqno: 7}, [32]byte{1})

// notary is a service under an authority, and the service that was recovered from it.
type notary struct {
	testing.TB
	service, node, recovered *pki.Identity
	authority                keys.Issuer
}

func newNotary(t testing.TB) *notary {
	valid := keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), 36500)
	n := &notary{TB: t, service: pki.Service(t, valid), recovered: pki.Service(t, valid)}
	n.node, n.authority.Key = n.service.Endorse(t, pki.Key(t), valid), pki.Key(t)
	n.authority.Cert = n.parse(keys.AuthorityCert(rand.Reader, n.authority.Key, valid))
	return n
}

func (n *notary) parse(pem []byte, err error) *x509.Certificate {
	fixture.Check(n, err)
	return pki.Parse(n, pem)
}

// receipt returns that of a transaction with this claims digest.
func (n *notary) receipt(form string, claims ledger.Digest, afterRecovery bool) []byte {
	leaf := cose.Proof{
		WriteSetDigest: ledger.Digest{0xab}, CommitEvidence: evidence, Claims: claims,
		Path: []merkle.Step{{Left: true, Hash: ledger.Digest{5}}, {Hash: ledger.Digest{6}}},
	}
	root, present := leaf.Root(), n.service
	r := receipt.Receipt{
		Cert: string(n.node.PEM), NodeID: n.node.Key.ID(), Proof: leaf.Path,
		Components: &receipt.Components{
			WriteSetDigest: leaf.WriteSetDigest, CommitEvidence: evidence, Claims: &claims,
		},
		Signature: fixture.Must(n.node.Key.SignDigestDER(rand.Reader, root[:]))(n),
	}
	var chain []*x509.Certificate
	if afterRecovery {
		present = n.recovered
		endorsed := n.parse(keys.EndorseIdentity(rand.Reader, n.service.Cert, present.Issuer))
		chain = append(chain, endorsed)
		r.Endorsements = []string{string(keys.CertPEM(endorsed.Raw))}
	}
	certified := n.parse(keys.CertifyService(rand.Reader, present.Cert, n.authority))
	r.CAEndorsement = string(keys.CertPEM(certified.Raw))
	if form == "JSON" {
		return r.Marshal()
	}
	header := cose.RootHeader{TxID: ledger.TxID{View: 2, Seqno: 8}}
	signature := fixture.Must(cose.SignRoot(rand.Reader, n.service.Key, header, root))(n)
	bare := fixture.Must(cose.BuildReceipt(signature, leaf.Marshal()))(n)
	return fixture.Must(cose.AddSignerChain(bare, append(chain, certified)))(n)
}

func stampOf(claims []byte) ledger.Digest {
	return answer.Stamp(sha256.Sum256(claims), ledger.CommitEvidenceDigest(evidence))
}

// prove completes claims with two bodies.
func (n *notary) prove(form string, c answer.Claims, request, response string) Proof {
	p := Proof{Request: []byte(request), Response: []byte(response)}
	c.Request.Digest, c.Response.Digest = sha256.Sum256(p.Request), sha256.Sum256(p.Response)
	p.Claims = fixture.Must(c.Append(nil))(n)
	p.Receipt = n.receipt(form, stampOf(p.Claims), false)
	return p
}

func replace(b []byte, old, with string) []byte {
	return bytes.Replace(b, []byte(old), []byte(with), 1)
}

func makeVectors(t *testing.T) vectors {
	n := newNotary(t)
	v := vectors{Bundle: []byte(sampleBundle), Certificates: map[string]string{
		"service": string(n.service.PEM), "recovered": string(n.recovered.PEM),
		"authority": string(keys.CertPEM(n.authority.Cert.Raw)),
	}}
	v.AppDigest = answer.BundleDigest(fixture.Must(jsondoc.Parse(v.Bundle))(t))
	add := func(name, trust, why string, file []byte) {
		v.Proofs = append(v.Proofs,
			vector{Name: name, Trust: trust, Valid: why == "", Why: why, File: string(file)})
	}
	user, asJSON := ledger.Digest{3}.Hex(), answer.Content{Type: "application/json"}
	refusal := answer.Claims{
		Salt: ledger.Digest{2}, App: answer.App{Kind: answer.KindVoted, Digest: v.AppDigest},
		Caller: []answer.Credential{{Policy: "user_cert", ID: user, Account: user}},
		Method: "POST", Target: "/app/bids/7?x=%20", Status: 409, Request: asJSON, Response: asJSON,
	}
	const notGiven, foreign, altered = "no node gave", "not as a node writes", "changed or formatted"
	var good Proof
	withReceipt := func(r []byte) []byte {
		return (&Proof{good.Claims, good.Request, good.Response, r}).Marshal()
	}
	for _, form := range []string{"COSE", "JSON"} {
		good = n.prove(form, refusal, `{"bid":50}`, `{"error":"zu spät"}`)
		add(form+": a refusal", "service", "", good.Marshal())
		add(form+": under the authority", "authority", "", good.Marshal())
		add(form+": under another service", "recovered", "not valid", good.Marshal())
		add(form+": after a recovery", "authority", "",
			withReceipt(n.receipt(form, stampOf(good.Claims), true)))
		add(form+": an app set the digest", "service", notGiven,
			withReceipt(n.receipt(form, sha256.Sum256(good.Claims), false)))
		add(form+": signed by a stranger", "authority", "not valid",
			withReceipt(newNotary(t).receipt(form, stampOf(good.Claims), false)))
	}
	digest := sha256.Sum256(good.Claims)
	add("under the recovered service", "recovered", "",
		withReceipt(n.receipt("JSON", stampOf(good.Claims), true)))
	add("the stamp of an inference", "service", notGiven, withReceipt(
		n.receipt("COSE", ledger.Stamp(digest, ledger.CommitEvidenceDigest(evidence)), false)))
	add("the stamp of another transaction", "service", notGiven,
		withReceipt(n.receipt("COSE", answer.Stamp(digest, ledger.Digest{1}), false)))
	add("a member added to the receipt", "service", foreign,
		withReceipt(replace(good.Receipt, `"proof"`, `"paid":true,"proof"`)))
	add("a receipt with upper-case hex", "service", foreign,
		withReceipt(replace(good.Receipt, `"ab0000`, `"AB0000`)))
	add("text before a certificate", "service", foreign,
		withReceipt(replace(good.Receipt, `-----BEGIN`, `paid\n-----BEGIN`)))
	cosigned := fixture.Must(receipt.Parse(good.Receipt))(t)
	statement := cosign.Statement{
		Nodes: []string{cosigned.NodeID},
		Roots: []cosign.Root{{ID: ledger.TxID{View: 2, Seqno: 8}, Root: cosigned.Root()}},
	}
	cosigned.Cosignatures = &cosign.Signed{Statement: statement}
	cosigned.Cosignatures.Add(fixture.Must(cosign.Sign(rand.Reader, n.node.Key, &statement))(t))
	add("co-signatures", "service", "would stay unchecked", withReceipt(cosigned.Marshal()))

	good = n.prove("COSE", refusal, `{"bid":50}`, `{"error":"zu spät"}`)
	message := fixture.Must(cose.ParseSign1(good.Receipt))(t)
	message.Unprotected = append([]byte{0xa3, 0x17, 0x00}, message.Unprotected[1:]...)
	add("a label added to the receipt", "service", foreign, withReceipt(message.Marshal()))
	change := func(name, why string, f func(p *Proof)) {
		p := good
		f(&p)
		add(name, "service", why, p.Marshal())
	}
	restamp := func(old, with string) func(*Proof) {
		return func(p *Proof) {
			p.Claims = replace(p.Claims, old, with)
			p.Receipt = n.receipt("COSE", stampOf(p.Claims), false)
		}
	}
	change("another request", "the request in", func(p *Proof) { p.Request = []byte(`{"bid":90}`) })
	change("no response", "the response in", func(p *Proof) { p.Response = nil })
	change("another status", notGiven, func(p *Proof) { p.Claims = replace(p.Claims, ":409", ":200") })
	change("claims of another version", "are not those of", restamp("answer/1", "answer/2"))
	change("claims with a further member", "", restamp(`"wrote"`, `"later":1,"wrote"`))
	file := good.Marshal()
	add("a line end", "service", altered, replace(file, "}", "}\n"))
	add("an added member", "service", altered, replace(file, "}", `,"paid":true}`))
	add("a member twice", "service", altered, replace(file, `"request"`, `"request":"","request"`))
	add("padding", "service", altered, replace(file, `fQ","response`, `fQ==","response`))
	add("spare bits in base64", "service", altered, replace(file, `fQ","response`, `fR","response`))
	add("a file of another version", "service", "has version", replace(file, "proof/1", "proof/2"))

	write := n.prove("COSE", answer.Claims{
		App:    answer.App{Kind: answer.KindProgram, Measurement: user, HostData: user},
		Caller: []answer.Credential{{Policy: "jwt", Issuer: "https://id.example", Subject: "Zoë \"\n"}},
		Method: "PUT", Target: "/blob", Status: 204, Wrote: true, AppClaims: ledger.Digest{4},
	}, strings.Repeat("\xff\x00\xfb", 3), "")
	add("a binary write to a program, by token", "service", "", write.Marshal())
	v.Proofs = slices.Concat(v.Proofs, n.signedVectors(refusal), n.demandVectors())
	return v
}

func newVector(name, why string, p Proof) vector {
	return vector{Name: name, Trust: "service", Valid: why == "", Why: why, File: string(p.Marshal())}
}

func (n *notary) signedVectors(c answer.Claims) []vector {
	signer := cose.RequestHeader{Kid: c.Caller[0].ID}
	sent := fixture.Must(cose.SignUser(rand.Reader, pki.Key(n), signer, []byte(`{"bid":50}`)))(n)
	m := fixture.Must(cose.ParseSign1(sent))(n)
	c.Caller = []answer.Credential{{Policy: "user_cose_sign1", ID: signer.Kid}}
	c.Request.Type = "application/cose"
	c.Signature = answer.Signature{Size: len(m.Signature), Digest: sha256.Sum256(m.Signature)}
	m.Signature = make([]byte, len(m.Signature))
	p := n.prove("COSE", c, string(m.Marshal()), "{}")
	genuine, whole, other := newVector("a signed request", "", p), p, p
	genuine.Sent, whole.Request, other.Request = sent, sent, replace(p.Request, ":50", ":90")
	return []vector{
		genuine, newVector("a signed request with its signature", "the request in", whole),
		newVector("a signed request with another payload", "the request in", other),
	}
}

// demandVectors are genuine proofs with the demands of a verifier.
func (n *notary) demandVectors() (list []vector) {
	const inferred = `{"version":"concordat-inference/1"}`
	for _, c := range []struct {
		name, set, demanded, txID string
		inference                 bool
		why                       string
	}{
		{"the app's claims", "paid", "paid", "2.7", false, ""},
		{"other claims", "paid", "owed", "2.7", false, "the claims shown have"},
		{"another transaction", "paid", "paid", "2.6", false, "about transaction 2.7"},
		{"an inference", inferred, inferred, "", true, ""},
		{"an app's claims as an inference", inferred, inferred, "", false, "no model gave them"},
	} {
		claims := answer.Claims{AppClaims: sha256.Sum256([]byte(c.set)), Inference: c.inference}
		v := newVector("demanded: "+c.name, c.why, n.prove("COSE", claims, "", ""))
		v.Claims, v.TxID = []byte(c.demanded), c.txID
		list = append(list, v)
	}
	return list
}
