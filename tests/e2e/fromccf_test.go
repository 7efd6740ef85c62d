package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/manual"
)

func TestFromCCFManual(t *testing.T) {
	dir := fakeCheckout(t)
	copyCCFService(t, dir)
	expectInOrder(t, runPage(t, dir, manual.Read(t, "FROM_CCF.md")),
		"enclave has no effect: this program is the node", "config.json is valid",
		"the ledger is valid", "the best copy", "recovery shares needed: 2 of 3",
		"private recovery, proven", "the service comes back", "the best copy",
		`"service_status":"Recovering"`,
		"Accepted: 3 ballots", "1 of 2 shares", "no more shares are needed", "end private 0",
		"receipt.json is valid", "receipt.json is valid", "the ledger is valid",
		"4.173", "ledger_173")
}

// copyCCFService puts a service that CCF wrote into a folder, with the members that
// docs/FROM_CCF.md names.
func copyCCFService(t *testing.T, dir string) {
	t.Helper()
	from := fixture.Dir(t, "ccf-services", "solo_js")
	for _, folder := range []string{"ledger", "snapshots"} {
		fixture.Check(t, os.CopyFS(filepath.Join(dir, "ccf", folder),
			os.DirFS(filepath.Join(from, folder))))
	}
	files := map[string]string{
		"common/service_cert.pem": "ccf/service_cert.pem", "receipts/2.15.json": "ccf/receipt.json",
	}
	for is, name := range map[string]string{
		"member0": "alice", "member1": "bob", "member3": "carol", "user0": "user",
	} {
		for _, kind := range []string{"_cert.pem", "_privk.pem", "_enc_privk.pem"} {
			if is != "user0" || kind != "_enc_privk.pem" {
				files["common/"+is+kind] = name + kind
			}
		}
	}
	for name, to := range files {
		fixture.Write(t, filepath.Join(dir, to), fixture.File(t, filepath.Join(from, name)))
	}
}
