package receipt

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/tests/fixture"
)

// recordedReceipts returns the recorded JSON receipts.
func recordedReceipts(t testing.TB) []string {
	t.Helper()
	names := fixture.Glob(t, "ccf-services/*/receipts/*.json")
	var out []string
	for _, name := range names {
		if !strings.HasSuffix(name, ".endorsements.json") &&
			!strings.HasSuffix(name, ".signature.json") {
			out = append(out, name)
		}
	}
	return out
}

// verifyWithAny tries every certificate that the service ever had, because receipts were recorded
// at different times.
func verifyWithAny(t testing.TB, receiptName string, b []byte, o Options) (*Verdict, error) {
	certs, err := filepath.Glob(filepath.Join(filepath.Dir(filepath.Dir(receiptName)),
		"common", "service_cert*.pem"))
	if err != nil || len(certs) == 0 {
		t.Fatalf("%s: no service certificates: %v", receiptName, err)
	}
	var v *Verdict
	for _, cert := range certs {
		if v, err = Verify(b, fixture.File(t, cert), o); err == nil {
			return v, nil
		}
	}
	return v, err
}

func TestRecordedReceiptsVerify(t *testing.T) {
	names := recordedReceipts(t)
	endorsed := 0
	for _, name := range names {
		b, js, o := fixture.File(t, name), strings.Contains(name, "js_historical"), Options{}
		if js {
			b, o = unwrapAppResponse(t, b)
		}
		v, err := verifyWithAny(t, name, b, o)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		r := fixture.Must(Parse(b))(t)
		endorsed += len(r.Endorsements)
		if !js && !bytes.Equal(r.Marshal(), b) {
			t.Errorf("%s: written again differently", name)
		}
		if id := v.TxID.String(); !v.TxID.IsZero() &&
			!strings.HasSuffix(strings.TrimSuffix(name, ".json"), id) {
			t.Errorf("%s: is about %s", name, id)
		}
	}
	if len(names) < 60 || endorsed < 20 {
		t.Fatalf("only %d receipts and %d endorsements seen", len(names), endorsed)
	}
}

// unwrapAppResponse takes the receipt out of an application's answer. If the application made
// claims, it left out their digest.
func unwrapAppResponse(t *testing.T, b []byte) ([]byte, Options) {
	t.Helper()
	var answer struct {
		Msg     string
		Receipt json.RawMessage
	}
	fixture.Check(t, json.Unmarshal(b, &answer))
	if bytes.Contains(answer.Receipt, []byte("claims_digest")) {
		return answer.Receipt, Options{}
	}
	return answer.Receipt, Options{Claims: []byte(answer.Msg)}
}

func TestEveryFlippedByteOfAReceiptShows(t *testing.T) {
	s := newService(t)
	flipReceipt(t, "JSON", s.json.Marshal(), s.cert)
	flipReceipt(t, "COSE", s.cose, s.cert)
	for _, dir := range fixture.Optional(t, "ccf-services/recover_twice_log") {
		service := fixture.File(t, dir, "common", "service_cert.pem")
		for _, name := range []string{
			"epoch2_2.17.json", "epoch2_6.83.json", "epoch2_6.83.receipt.cose",
		} {
			flipReceipt(t, name, fixture.File(t, dir, "receipts", name), service)
		}
	}
}

func flipReceipt(t *testing.T, name string, b, service []byte) {
	o := Options{Memory: new(Memory)}
	good := fixture.Must(Verify(b, service, o))(t, name)
	for i := 0; i < len(b); i += 3 {
		b[i] ^= 1
		v, err := Verify(b, service, o)
		// A different blank, or the case of a digit, does not change the meaning.
		if err == nil && *v != *good {
			t.Errorf("%s: byte %d changed the verdict unnoticed", name, i)
		}
		b[i] ^= 1
	}
}

// service is a small test service: one node, one transaction, one root.
type service struct {
	cert, claims []byte
	json         *Receipt
	cose         []byte
	node         *keys.PrivateKey
	key          *keys.PrivateKey
	days         keys.Validity
}

func newService(t testing.TB) *service { return newServiceOn(t, elliptic.P384()) }

func newServiceOn(t testing.TB, curve elliptic.Curve) *service {
	return newServiceWith(t, curve, sha256.Sum256([]byte("the claims")))
}

// newServiceWith returns a service whose transaction has this claims digest.
func newServiceWith(t testing.TB, curve elliptic.Curve, claims ledger.Digest) *service {
	t.Helper()
	s := &service{
		claims: []byte("the claims"),
		days: keys.ValidForDays(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
			90),
	}
	s.key, s.node = newKeyOn(t, curve), newKeyOn(t, curve)
	var err error
	if s.cert, err = keys.ServiceCert(rand.Reader, s.key, "CN=S", s.days); err != nil {
		t.Fatal(err)
	}
	steps := []merkle.Step{{Left: true, Hash: ledger.Digest{5}}, {Hash: ledger.Digest{6}}}
	s.json = &Receipt{
		Cert: s.nodeCert(t, s.node), NodeID: s.node.ID(), Proof: steps,
		Components: &Components{
			WriteSetDigest: ledger.Digest{9}, CommitEvidence: "ce:2.7:00", Claims: &claims,
		},
	}
	s.sign(t)
	proof := cose.Proof{
		WriteSetDigest: ledger.Digest{9}, CommitEvidence: "ce:2.7:00", Claims: claims, Path: steps,
	}
	signature := fixture.Must(cose.SignRoot(rand.Reader, s.key,
		cose.RootHeader{TxID: ledger.TxID{View: 2, Seqno: 8}}, proof.Root()))(t)
	if s.cose, err = cose.BuildReceipt(signature, proof.Marshal()); err != nil {
		t.Fatal(err)
	}
	return s
}

func newKey(t testing.TB) *keys.PrivateKey { return newKeyOn(t, elliptic.P384()) }

func newKeyOn(t testing.TB, curve elliptic.Curve) *keys.PrivateKey {
	return fixture.Must(keys.Generate(curve, rand.Reader))(t)
}

func (s *service) nodeCert(t testing.TB, node *keys.PrivateKey) string {
	cert := fixture.Must(keys.ParseCertPEM(s.cert))(t)
	csr := fixture.Must(keys.NodeCSR(rand.Reader, node, "CN=N", nil))(t)
	out := fixture.Must(keys.EndorseNode(rand.Reader, csr,
		keys.Issuer{Key: s.key, Cert: cert}, s.days))(t)
	return string(out)
}

func (s *service) sign(t testing.TB) {
	root := s.json.Root()
	sig := fixture.Must(s.node.SignDigestDER(rand.Reader, root[:]))(t)
	s.json.Signature = sig
}

func TestReceiptRoundTrip(t *testing.T) {
	s := newService(t)
	for form, b := range map[string][]byte{"JSON": s.json.Marshal(), "COSE": s.cose} {
		v := fixture.Must(verifyVector(t, form, b, s.cert, Options{
			Claims: s.claims, TxID: ledger.TxID{View: 2, Seqno: 7}, At: s.days.NotBefore,
		}))(t)
		if v.WriteSetDigest != (ledger.Digest{9}) || v.Root != s.json.Root() {
			t.Fatalf("%+v", v)
		}
	}
}

func TestOnlyAStampProvesAnInference(t *testing.T) {
	claims := []byte(`{"version":"concordat-inference/1","salt":"00"}`)
	digest := ledger.Digest(sha256.Sum256(claims))
	stamp := func(claims ledger.Digest, evidence string) ledger.Digest {
		return ledger.Stamp(claims, ledger.CommitEvidenceDigest(evidence))
	}
	for inLeaf, refusal := range map[ledger.Digest]string{
		stamp(digest, "ce:2.7:00"):          "",
		digest:                              "an application set these claims",
		stamp(digest, "ce:2.6:00"):          "the claims shown have",
		stamp(ledger.Digest{}, "ce:2.7:00"): "the claims shown have",

		answer.Stamp(digest, ledger.CommitEvidenceDigest("ce:2.7:00")): "the claims shown have",
	} {
		s := newServiceWith(t, elliptic.P384(), inLeaf)
		whole := s.json.Marshal()
		s.json.Components.Claims = nil
		name := "digest " + inLeaf.Hex()[:8] + ", "
		_, err := verifyVector(t, name+"left out", s.json.Marshal(), s.cert, Options{Claims: claims})
		fixture.Equal(t, err == nil, refusal == "", "without the digest:", err)
		for form, b := range map[string][]byte{"JSON": whole, "COSE": s.cose} {
			v, err := verifyVector(t, name+form, b, s.cert, Options{Claims: claims})
			if refusal == "" {
				fixture.Equal(t, fixture.Must(v, err)(t).Inference, true)
			} else if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), refusal) {
				t.Errorf("%v, want %q", err, refusal)
			}
			v = fixture.Must(Verify(b, s.cert, Options{ClaimsDigest: &inLeaf}))(t)
			fixture.Equal(t, v.Inference, false, "with the digest in the leaf")
			v, err = Verify(b, s.cert, Options{ClaimsDigest: &digest})
			fixture.Equal(t, err == nil, refusal == "" || inLeaf == digest, err)
			fixture.Equal(t, err == nil && v.Inference, refusal == "", "with the digest of the claims")
		}
	}
}

// TestRefusals has one line for each reason, with the text for people.
func TestRefusals(t *testing.T) {
	other := newKey(t)
	cases := []struct {
		name, want string
		change     func(s *service, o *Options)
	}{
		{"claims", "its claims digest is", func(_ *service, o *Options) { o.Claims = []byte("others") }},
		{"transaction", "it is about transaction 2.7, not 2.9", func(_ *service, o *Options) { o.TxID = ledger.TxID{View: 2, Seqno: 9} }},
		{"time", "is valid from 2026-01-01", func(s *service, o *Options) { o.At = s.days.NotAfter.Add(time.Second) }},
		{"node", "its certificate is for node", func(s *service, _ *Options) { s.json.NodeID = other.ID() }},
		{"path", "does not fit the root", func(s *service, _ *Options) { s.json.Proof[0].Left = false }},
		{"evidence", "does not name a transaction", func(s *service, _ *Options) { s.json.Components.CommitEvidence = "x" }},
		{"claims left out", "does not fit the root", func(s *service, o *Options) { s.json.Components.Claims, o.Claims = nil, nil }},
		{"foreign node", "not signed by the service certificate", func(s *service, _ *Options) {
			s.json.Cert, s.json.NodeID, s.node = newService(t).nodeCert(t, other), other.ID(), other
			s.sign(t)
		}},
		{"foreign endorsement", "the node certificate is not signed by service endorsement 0", func(s *service, _ *Options) { s.json.Endorsements = []string{string(newService(t).cert)} }},
		{"leaf with claims", "it says nothing about claims", func(s *service, _ *Options) {
			leaf := s.json.Components.leafDigest()
			s.json.Leaf, s.json.Components = &leaf, nil
		}},
	}
	for _, c := range cases {
		s := newService(t)
		alone, after := Options{Claims: s.claims}, Options{Claims: s.claims, Memory: new(Memory)}
		// remembered facts change no verdict
		fixture.Must(Verify(s.json.Marshal(), s.cert, after))(t)
		c.change(s, &alone)
		after.Claims, after.TxID, after.At = alone.Claims, alone.TxID, alone.At
		for _, o := range []Options{alone, after} {
			_, err := verifyVector(t, c.name, s.json.Marshal(), s.cert, o)
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v, want %q", c.name, err, c.want)
			}
		}
	}
}

func TestCOSERefusals(t *testing.T) {
	s, stranger := newService(t), newService(t)
	for name, c := range map[string]struct {
		cert []byte
		o    Options
		want string
	}{
		"other service": {stranger.cert, Options{}, "not by the service key"},
		"claims":        {s.cert, Options{Claims: []byte("others")}, "its claims digest is"},
		"transaction":   {s.cert, Options{TxID: ledger.TxID{View: 3, Seqno: 7}}, "it is about transaction 2.7, not 3.7"},
		"time":          {s.cert, Options{At: s.days.NotBefore.Add(-time.Hour)}, "is valid from"},
		"identities":    {stranger.cert, Options{Identities: [][]byte{{1, 2}}}, "endorsement 0: malformed"},
	} {
		_, err := verifyVector(t, name, s.cose, c.cert, c.o)
		if !fixture.ErrorContains(err, c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	if _, err := verifyVector(t, "a word", []byte("what"), s.cert, Options{}); !errors.Is(err, ErrMalformed) {
		t.Errorf("not a receipt: %v", err)
	}
}

func TestMalformedJSON(t *testing.T) {
	s := newService(t)
	good := string(s.json.Marshal())
	expectVector(t, "genuine", []byte(good), s.cert, true)
	for name, change := range map[string][2]string{
		"no cert":      {`"cert":`, `"x":`},
		"no proof":     {`"proof":`, `"x":`},
		"no signature": {`"signature":`, `"x":`},
		"both leaves":  {`"node_id":`, `"leaf":"00","node_id":`},
		"both sides":   {`{"left":`, `{"right":"00","left":`},
		"short digest": {`"write_set_digest":"09`, `"write_set_digest":"`},
		"not base64":   {`"signature":"`, `"signature":"!`},
	} {
		bad := strings.Replace(good, change[0], change[1], 1)
		if bad == good {
			t.Fatalf("%s changes nothing", name)
		}
		expectVector(t, name, []byte(bad), s.cert, false)
		if _, err := Parse([]byte(bad)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSignatureRowsAreWrittenAsRecorded(t *testing.T) {
	row := &NodeSignature{
		Cert: "c\n", NodeID: "n", Root: ledger.Digest{1}, TxID: ledger.TxID{View: 2, Seqno: 18},
		Signature: []byte{1, 2},
	}
	want := `{"cert":"c\n","commit_seqno":0,"commit_view":0,"hashed_nonce":"` +
		strings.Repeat("0", 64) + `","node":"n","root":"01` +
		strings.Repeat("0", 62) + `","seqno":18,"sig":"AQI=","view":2}`
	if got := string(row.Marshal()); got != want {
		t.Fatalf("got\n%s\nwant\n%s", got, want)
	}
	back, err := ParseNodeSignature(row.Marshal())
	if err != nil || !bytes.Equal(back.Marshal(), row.Marshal()) {
		t.Fatal(err)
	}
	if got, err := ParseCOSERow(MarshalCOSERow([]byte{1, 2, 3})); err != nil ||
		!bytes.Equal(got, []byte{1, 2, 3}) {
		t.Fatal(err)
	}
}

func FuzzParse(f *testing.F) {
	s := newService(f)
	f.Add(s.json.Marshal())
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := Parse(b)
		if err != nil {
			return
		}
		again, err := Parse(r.Marshal())
		if err != nil || !bytes.Equal(again.Marshal(), r.Marshal()) {
			t.Fatalf("does not survive re-encoding: %v", err)
		}
	})
}

func FuzzVerify(f *testing.F) {
	s := newService(f)
	f.Add(s.cose)
	f.Add(s.json.Marshal())
	root := s.json.Root()
	f.Fuzz(func(t *testing.T, b []byte) {
		if v, err := Verify(b, s.cert, Options{}); err == nil && v.Root != root {
			t.Fatal("a forged receipt verifies")
		}
	})
}

func FuzzCovering(f *testing.F) {
	f.Add((&NodeSignature{}).Marshal(), []byte(`"AQID"`))
	f.Fuzz(func(t *testing.T, row, cose []byte) {
		if s, err := ParseNodeSignature(row); err == nil && !json.Valid(s.Marshal()) {
			t.Fatal("writes no JSON")
		}
		_, _ = ParseCOSERow(cose)
	})
}
