package receiptfile

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// tests/e2e/badinput has the forms of a real node's receipts.

func coseReceipt(t testing.TB) []byte {
	proof := cose.Proof{CommitEvidence: "ce:2.7:00", Path: []merkle.Step{{}}}
	signature := fixture.Must(cose.SignRoot(rand.Reader, pki.Key(t),
		cose.RootHeader{TxID: ledger.TxID{View: 2, Seqno: 8}}, proof.Root()))(t)
	return fixture.Must(cose.BuildReceipt(signature, proof.Marshal()))(t)
}

func TestASignatureMayEndLikeALine(t *testing.T) {
	message := coseReceipt(t)
	for _, last := range []byte("\n\r ") {
		message[len(message)-1] = last
		for _, head := range []string{"", "HTTP/1.1 200 OK\r\n\r\n"} {
			for _, tail := range []string{"", "\n", "\r\n"} {
				f := fixture.Must(Parse([]byte(head + string(message) + tail)))(t)
				fixture.SlicesEqual(t, f.Receipt, message)
			}
		}
	}
}

func TestANameMayNotOccurTwice(t *testing.T) {
	member := `"receipt":"` + base64.StdEncoding.EncodeToString(coseReceipt(t)) + `"}`
	fixture.Must(Parse([]byte(`{ "a": {"b": 1.50}, "b": "\u00fc", ` + member)))(t)
	for _, twice := range []string{`{"a":1,"a":2,`, `{"a":[{"b":1,"\u0062":2}],`} {
		fixture.Fails(t, fixture.Err(Parse([]byte(twice+member))), "occurs twice")
	}
}

func FuzzParse(f *testing.F) {
	message := coseReceipt(f)
	encoded := base64.StdEncoding.EncodeToString(message)
	for _, seed := range []string{
		string(message), encoded, "HTTP/2 200\nx-concordat-receipt: " + encoded + "\n\ntrue",
		`{"outputs":[{"parameters":{"binary_data_size":1}}],"receipt":"` + encoded + `"}x`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		before := bytes.Clone(b)
		file, err := Parse(b)
		fixture.SlicesEqual(t, b, before)
		if err != nil {
			fixture.Equal(t, errors.Is(err, receipt.ErrMalformed), true, err)
		} else if !isCOSE(file.Receipt) {
			fixture.Must(receipt.Parse(file.Receipt))(t)
		}
	})
}
