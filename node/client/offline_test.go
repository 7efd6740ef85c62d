package client

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/node/client/credential"
	"concordat/tests/fixture"
)

type verdictVectors struct {
	Certificates     map[string]string
	Anchors          map[string]string
	App              string `json:"app_digest"`
	Receipts, Proofs []verdictVector
}

type verdictVector struct {
	Name, Trust, TxID, File string
	Proves                  struct{ TxID string }
	Valid                   bool
	Full                    struct {
		Valid, Majority, Quantum bool
		Anchors                  string
	}
	Receipt, Claims, Sent []byte
}

func loadVerdicts(t *testing.T, file string) (v verdictVectors) {
	fixture.Decode(t, fixture.File(t, vectorsDir, file), &v)
	return v
}

func TestVerdictsOfThePublicVectors(t *testing.T) {
	for _, file := range []string{"verdicts.json", "proofs.json"} {
		v := loadVerdicts(t, file)
		fixture.Equal(t, len(v.Receipts)+len(v.Proofs) > 30, true, file)
		for _, c := range append(v.Receipts, v.Proofs...) {
			want := Expect{Claims: c.Claims}
			want.TxID, _ = ledger.ParseTxID(c.TxID) // zero for none
			got, err := Verify(append(c.Receipt, c.File...), []byte(v.Certificates[c.Trust]), want)
			fixture.Equal(t, err == nil, c.Valid, c.Name, err)
			if err == nil {
				fixture.Equal(t, got.TxID.String(), cmp.Or(c.Proves.TxID, "2.7"), c.Name)
			}
		}
	}
}

func TestACallerDemandsItsApp(t *testing.T) {
	v := loadVerdicts(t, "proofs.json")
	file := []byte(v.Proofs[0].File)
	verify := func(file []byte, app string) error {
		return fixture.Err(Verify(file, []byte(v.Certificates["service"]), Expect{App: app}))
	}
	bare := fixture.Must(proof.Parse(file))(t).Receipt
	fixture.Check(t, verify(file, v.App))
	fixture.Check(t, verify(bare, ""))
	fixture.Fails(t, verify(file, "other"), receipt.ErrInvalid)
	fixture.Fails(t, verify(bare, v.App), receipt.ErrInvalid)
}

// This package cannot check a pin's code, wherever the pin is given.
func TestAPinIsRefused(t *testing.T) {
	v, urls := loadVerdicts(t, "proofs.json"), []string{"https://127.0.0.1:1"}
	cert, file := v.Certificates["service"], []byte(v.Proofs[0].File)
	former := fixture.Must(Settings{}.ConnectTrusting(urls, []byte(cert), Credential{}))(t)
	for _, start := range []string{"", "\r\n ", "\ufeff"} {
		pin := fmt.Appendf(nil, `%s{"service_certificate":%q,"code":[{"measurement":"00"}],"app":%q}`,
			start, cert, v.App)
		path := fixture.Save(t, "ca_cert.pem", string(pin))
		for _, err := range []error{
			fixture.Err(Connect(urls, path, Credential{})),
			fixture.Err(Settings{}.Reconnect(former, pin)),
			fixture.Err(New(Options{URL: urls[0], ServiceCert: pin})),
			fixture.Err(Verify(file, pin, Expect{})),
			fixture.Err(NewVerifier(pin).Verify(file, Expect{})),
		} {
			fixture.Fails(t, err, errPin)
		}
		fixture.Fails(t, fixture.Err(credential.Reader{}.ReadCert(path)), "give it with --pin")
	}
}

// submitForProof makes a call that gets the parts of a proof, after change has seen its answer.
func submitForProof(t *testing.T, p *proof.Proof, sent []byte,
	change func(*mockAttempt)) (file []byte, failures []error) {
	a := mockAttempt{Status: fixture.Must(p.Validate())(t).Status, Body: string(p.Response),
		Replies: true, Headers: map[string]string{
			TxIDHeader: "2.7", WroteHeader: "yes",
			receiptHeader:       base64.RawURLEncoding.EncodeToString(p.Receipt),
			"x-concordat-proof": base64.RawURLEncoding.EncodeToString(p.Claims),
		}}
	change(&a)
	fetches := []mockAttempt{
		{Status: 404, Code: "TransactionPendingOrUnknown", Replies: true},
		{Status: 404, Code: "TransactionInvalid", Replies: true}, // until a recovery is open
		{Body: string(p.Receipt), Replies: true},
	}
	c := mockClient(t, func(r *http.Request) (next mockAttempt) {
		if r.URL.RequestURI() != "/node/receipt?transaction_id=2.7" {
			fixture.Equal(t, r.Header.Get(limitHeader), "4096")
			return a
		}
		next, fetches = fetches[0], fetches[1:]
		return next
	})
	c.queue = newCallQueue(1)
	c.failures.tell = func(err error) { failures = append(failures, err) }
	result, err := c.Submit(t.Context(), "POST", "/app/pay", sent)
	if refused, ok := errors.AsType[*CallError](err); ok {
		result = refused.Result
	}
	return result.Proof, failures
}

func TestAResultHasAProofOnlyIfItFits(t *testing.T) {
	file := loadVerdicts(t, "proofs.json").Proofs[0].File
	p := fixture.Must(proof.Parse([]byte(file)))(t)
	set := func(pairs ...string) func(*mockAttempt) {
		return func(a *mockAttempt) {
			for pair := range slices.Chunk(pairs, 2) {
				a.Headers[pair[0]] = pair[1]
			}
		}
	}
	for name, tt := range map[string]struct {
		change   func(*mockAttempt)
		want     string
		failures int
	}{
		"a proof":             {set(), file, 0},
		"a bare receipt":      {set("x-concordat-proof", ""), string(p.Receipt), 0},
		"a receipt elsewhere": {set(receiptHeader, "", receiptAtHeader, "/there"), file, 0},
		"no receipt":          {set(receiptHeader, ""), "", 0},
		"no write":            {set("x-concordat-proof", "", WroteHeader, "no"), "", 0},
		"another transaction": {set(TxIDHeader, "2.8"), "", 1},
		"damaged claims":      {set("x-concordat-proof", "e30"), "", 1},
		"another body":        {func(a *mockAttempt) { a.Body += " " }, "", 1},
		"another status":      {func(a *mockAttempt) { a.Status = 203 }, "", 1},
	} {
		got, failures := submitForProof(t, p, p.Request, tt.change)
		fixture.Equal(t, string(got), tt.want, name)
		fixture.Equal(t, len(failures), tt.failures, name, failures)
	}
}

func TestTheProofOfASignedRequestLacksItsSignature(t *testing.T) {
	v := loadVerdicts(t, "proofs.json")
	c := v.Proofs[slices.IndexFunc(v.Proofs, func(c verdictVector) bool { return c.Sent != nil })]
	p, sent := fixture.Must(proof.Parse([]byte(c.File)))(t), slices.Clone(c.Sent)
	got, _ := submitForProof(t, p, sent, func(*mockAttempt) {})
	fixture.Equal(t, string(got), c.File)
	fixture.SlicesEqual(t, sent, c.Sent) // a retry needs it
	proven := fixture.Must(Verify(got, []byte(v.Certificates[c.Trust]), Expect{}))(t)
	fixture.SlicesEqual(t, proven.Unsigned, []string{"method", "target"})
}

func TestOneOfSeveralCertificatesMustFit(t *testing.T) {
	stranger := string(newTestService(t).PEM)
	for _, file := range []string{"verdicts.json", "proofs.json"} {
		v := loadVerdicts(t, file)
		for _, c := range append(v.Receipts, v.Proofs...) {
			want := Expect{Claims: c.Claims}
			want.TxID, _ = ledger.ParseTxID(c.TxID) // zero for none
			trusted := stranger + v.Certificates[c.Trust] + stranger
			_, err := Verify(append(c.Receipt, c.File...), []byte(trusted), want)
			fixture.Equal(t, err == nil, c.Valid, c.Name, err)
		}
	}
}

func TestCosignaturesAreVerifiedOnDemand(t *testing.T) {
	v, accepted := loadVerdicts(t, "verdicts.json"), 0
	for _, c := range v.Receipts {
		if !c.Full.Majority && !c.Full.Quantum {
			continue
		}
		want := Expect{
			Claims: c.Claims, Majority: c.Full.Majority, Quantum: c.Full.Quantum,
			Anchors: []byte(v.Anchors[c.Full.Anchors]),
		}
		_, err := Verify(c.Receipt, []byte(v.Certificates[c.Trust]), want)
		namesNoTransaction := strings.HasPrefix(c.Name, "CosignedSignature")
		fixture.Equal(t, err == nil, c.Full.Valid && !namesNoTransaction, c.Name, err)
		if err == nil {
			accepted++
		}
	}
	fixture.Equal(t, accepted > 3, true)
}

func TestAProofMayGetAnotherReceipt(t *testing.T) {
	v := loadVerdicts(t, "proofs.json")
	file, trusted := []byte(v.Proofs[0].File), []byte(v.Certificates["service"])
	own := fixture.Must(proof.Parse(file))(t).Receipt
	fixture.Must(Verify(file, trusted, Expect{Receipt: own}))(t)
	other := loadVerdicts(t, "verdicts.json").Receipts[0].Receipt
	fixture.Equal(t, fixture.Err(Verify(file, trusted, Expect{Receipt: other})) != nil, true)
	fixture.Fails(t, fixture.Err(Verify(own, trusted, Expect{Receipt: own})), "no proof")
}
