package client

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
)

type verdictVectors struct {
	Certificates     map[string]string
	App              string `json:"app_digest"`
	Receipts, Proofs []verdictVector
}

type verdictVector struct {
	Name, Trust, TxID, File string
	Proves                  struct{ TxID string }
	Valid                   bool
	Receipt, Claims, Sent   []byte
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

func TestAPinAndItsCallerBothDemandTheirApp(t *testing.T) {
	v := loadVerdicts(t, "proofs.json")
	file := []byte(v.Proofs[0].File)
	verify := func(file []byte, pinned, demanded string) error {
		pin := fmt.Appendf(nil, `{"service_certificate":%q,"app":%q}`, v.Certificates["service"], pinned)
		return fixture.Err(Verify(file, pin, Expect{App: demanded}))
	}
	bare := fixture.Must(proof.Parse(file))(t).Receipt
	fixture.Check(t, verify(file, v.App, v.App))
	fixture.Check(t, verify(bare, "", ""))
	fixture.Fails(t, verify(file, "other", v.App), receipt.ErrInvalid)
	fixture.Fails(t, verify(file, v.App, "other"), receipt.ErrInvalid)
	fixture.Fails(t, verify(bare, v.App, ""), receipt.ErrInvalid)
}

func TestAResultHasItsProofOrItsReceipt(t *testing.T) {
	file := loadVerdicts(t, "proofs.json").Proofs[0].File
	p := fixture.Must(proof.Parse([]byte(file)))(t)
	a := &Answer{Header: http.Header{}, Body: p.Response}
	fixture.Equal(t, newResult(p.Request, a).Proof == nil, true)
	a.Header.Set(receiptHeader, base64.RawURLEncoding.EncodeToString(p.Receipt))
	fixture.SlicesEqual(t, newResult(p.Request, a).Proof, p.Receipt)
	a.Header.Set("x-concordat-proof", base64.RawURLEncoding.EncodeToString(p.Claims))
	fixture.Equal(t, string(newResult(p.Request, a).Proof), file)
}

func TestTheProofOfASignedRequestLacksItsSignature(t *testing.T) {
	list := loadVerdicts(t, "proofs.json").Proofs
	c := list[slices.IndexFunc(list, func(c verdictVector) bool { return c.Sent != nil })]
	p, sent := fixture.Must(proof.Parse([]byte(c.File)))(t), slices.Clone(c.Sent)
	a := &Answer{Header: http.Header{}, Body: p.Response}
	a.Header.Set(receiptHeader, base64.RawURLEncoding.EncodeToString(p.Receipt))
	a.Header.Set("x-concordat-proof", base64.RawURLEncoding.EncodeToString(p.Claims))
	fixture.Equal(t, string(newResult(sent, a).Proof), c.File)
	fixture.SlicesEqual(t, sent, c.Sent) // a retry needs it
}
