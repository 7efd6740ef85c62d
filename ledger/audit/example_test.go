package audit_test

import (
	"archive/zip"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/audit"
)

// An auditor verifies a copy of a ledger. The service's certificate shows whose ledger it is, and a
// transaction that a client saw committed shows that the copy was not cut short before it.
func ExampleVerify() {
	dir := extractBackup()
	defer os.RemoveAll(dir)
	// A real auditor takes the certificate from a source that it trusts, not from the copy.
	serviceCert, err := os.ReadFile(filepath.Join(dir, "backup", "service_cert.pem"))
	if err != nil {
		log.Fatal(err)
	}

	committed := ledger.TxID{View: 2, Seqno: 39}
	report, err := audit.Verify([]string{filepath.Join(dir, "backup", "ledger")},
		audit.Options{ServiceCert: serviceCert, AtLeast: committed})
	if err != nil {
		log.Fatal(err) // the audit could not run; faults of the ledger are findings
	}
	for _, finding := range report.Findings {
		fmt.Println(finding)
	}
	fmt.Println("ok:", report.OK())
	fmt.Println("signed up to", report.LastSigned, "by the", report.SignedBy)
	fmt.Println(committed, "is", report.Of(committed.Seqno))
	// Output:
	// ok: true
	// signed up to 2.46 by the service
	// 2.39 is proven
}

// extractBackup unpacks the files of a small service into a temporary directory.
func extractBackup() (dir string) {
	archive, err := zip.OpenReader("../../tests/vectors/format1/testdata/p256.zip")
	if err != nil {
		log.Fatal(err)
	}
	defer archive.Close()
	if dir, err = os.MkdirTemp("", "audit"); err != nil {
		log.Fatal(err)
	}
	if err := os.CopyFS(dir, archive); err != nil {
		log.Fatal(err)
	}
	return dir
}
