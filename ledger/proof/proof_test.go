package proof

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
)

func verifyFile(file []byte, cert string, o receipt.Options) error {
	p, err := Parse(file)
	if err != nil {
		return err
	}
	return fixture.Err(p.Verify([]byte(cert), o))
}

func isRefusal(err error) bool {
	return errors.Is(err, receipt.ErrInvalid) || errors.Is(err, receipt.ErrMalformed)
}

func TestVectors(t *testing.T) {
	if *update {
		text := fixture.Must(json.MarshalIndent(makeVectors(t), "", " "))(t)
		fixture.Write(t, vectorsFile, append(text, '\n'))
	}
	for _, v := range []vectors{loadVectors(t), makeVectors(t)} {
		fixture.Equal(t, len(v.Proofs), 40)
		fixture.Equal(t, answer.BundleDigest(fixture.Must(jsondoc.Parse(v.Bundle))(t)), v.AppDigest)
		for _, c := range v.Proofs {
			o := receipt.Options{Claims: c.Claims}
			o.TxID, _ = ledger.ParseTxID(c.TxID) // zero for none
			err := verifyFile([]byte(c.File), v.Certificates[c.Trust], o)
			fixture.FailsOrNoError(t, err, c.Why, c.Name)
		}
	}
}

// A damaged proof must not pass for a bare receipt either.
func TestEveryChangedByteIsRefused(t *testing.T) {
	n := newNotary(t)
	for _, form := range []string{"JSON", "COSE"} {
		p := n.prove(form, answer.Claims{Status: 200}, "a", "bc")
		file := p.Marshal()
		fixture.Check(t, verifyFile(file, string(n.service.PEM), receipt.Options{}))
		for i := range file {
			for _, bit := range []byte{1, 0x20} {
				file[i] ^= bit
				if !isRefusal(verifyFile(file, string(n.service.PEM), receipt.Options{})) ||
					!Resembles(file) && fixture.Err(receipt.ParseEither(file)) == nil {
					t.Errorf("%s: byte %d may be %q", form, i, file[i])
				}
				file[i] ^= bit
			}
		}
	}
}

func TestTheAuthorityBindsTheReceiptWithoutItsChecksum(t *testing.T) {
	v, tried := loadVectors(t), 0
	for _, c := range v.Proofs {
		if !strings.HasSuffix(c.Name, "under the authority") {
			continue
		}
		tried++
		p, o := fixture.Must(Parse([]byte(c.File)))(t), receipt.Options{Memory: new(receipt.Memory)}
		for i := range p.Receipt {
			p.Receipt[i] ^= 1
			if !isRefusal(fixture.Err(p.Verify([]byte(v.Certificates[c.Trust]), o))) {
				t.Errorf("%s: byte %d may be %q", c.Name, i, p.Receipt[i])
			}
			p.Receipt[i] ^= 1
		}
	}
	fixture.Equal(t, tried, 2)
}

func TestDemandsConcernTheClaimsOfTheApplication(t *testing.T) {
	const inferred = `{"version":"concordat-inference/1"}`
	n := newNotary(t)
	for _, c := range []struct {
		set, demanded string
		inference     bool
		refusal       string
	}{
		{"paid", "paid", false, ""}, {"paid", "owed", false, "the claims shown have"},
		{inferred, inferred, true, ""}, {inferred, inferred, false, "no model gave them"},
	} {
		claims := answer.Claims{AppClaims: sha256.Sum256([]byte(c.set)), Inference: c.inference}
		p := n.prove("JSON", claims, "", "")
		v, err := p.Verify(n.service.PEM, receipt.Options{Claims: []byte(c.demanded)})
		fixture.FailsOrNoError(t, err, c.refusal, c)
		fixture.Equal(t, err == nil && v.Receipt.Inference, c.inference, c)
	}
	p := n.prove("JSON", answer.Claims{}, "", "")
	_, err := p.Verify(n.service.PEM, receipt.Options{TxID: ledger.TxID{View: 2, Seqno: 6}})
	fixture.Fails(t, err, "about transaction 2.7")

	digest := ledger.Digest(sha256.Sum256(p.Claims))
	_, err = receipt.Verify(p.Receipt, n.service.PEM, receipt.Options{ClaimsDigest: &digest})
	fixture.Fails(t, err, receipt.ErrInvalid, "an answer as an inference")
}

func TestTheDigestCoversAllOfAnApp(t *testing.T) {
	digest := func(old, with string) string {
		changed := replace([]byte(sampleBundle), old, with)
		return answer.BundleDigest(fixture.Must(jsondoc.Parse(changed))(t))
	}
	for _, old := range []string{"m.js", "export", "/bids", "post", "user_cert", "provable"} {
		fixture.Equal(t, digest(old, old+"x") == digest("", ""), false, old)
	}
	for old, same := range map[string]string{"2.50": "25e-1", "post": "POST", "ü": `\u00fc`} {
		fixture.Equal(t, digest(old, same), digest("", ""), old)
	}
}

func FuzzParts(f *testing.F) {
	for _, c := range loadVectors(f).Proofs {
		if p, err := Parse([]byte(c.File)); err == nil {
			f.Add([]byte(c.File), p.Claims, p.Receipt)
		}
	}
	f.Fuzz(func(t *testing.T, file, claims, r []byte) {
		p, err := Parse(file)
		if err == nil && (!Resembles(file) || !bytes.Equal(p.Marshal(), file)) {
			t.Error("a second encoding")
		}
		p = fixture.Must(Parse(New(claims, []byte("request"), nil, r).Marshal()))(t)
		IsBareReceipt(r) // must not panic
		if _, err := p.Validate(); err != nil && !isRefusal(err) {
			t.Error(err)
		}
	})
}
