package receipt_test

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"

	"concordat/ledger"
	"concordat/ledger/receipt"
)

// A receipt proves offline that a service committed a transaction. The auditor needs only the
// service's certificate, from a source that it trusts.
func ExampleVerify() {
	saved, serviceCert := savedReceipt()

	options := receipt.Options{TxID: ledger.TxID{View: 2, Seqno: 23}}
	verdict, err := receipt.Verify(saved, serviceCert, options)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the", verdict.Form, "receipt proves", verdict.Proves, verdict.TxID)

	// The transaction made no such claims.
	options.Claims = []byte("paid in full")
	_, err = receipt.Verify(saved, serviceCert, options)
	fmt.Println("refused with other claims:", errors.Is(err, receipt.ErrInvalid))
	// Output:
	// the JSON receipt proves transaction 2.23
	// refused with other claims: true
}

// savedReceipt returns a receipt that a client saved, and the certificate of its service.
func savedReceipt() (saved, serviceCert []byte) {
	archive, err := zip.OpenReader("../../tests/vectors/format1/testdata/p256.zip")
	if err != nil {
		log.Fatal(err)
	}
	defer archive.Close()
	text, err := fs.ReadFile(archive, "facts.json")
	if err != nil {
		log.Fatal(err)
	}
	var facts struct {
		Services []string
		Writes   []struct{ Receipt []byte }
	}
	if err := json.Unmarshal(text, &facts); err != nil {
		log.Fatal(err)
	}
	return facts.Writes[0].Receipt, []byte(facts.Services[0])
}
