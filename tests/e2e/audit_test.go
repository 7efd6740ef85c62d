package e2e

import (
	"testing"

	"concordat/tests/manual"
)

func TestAuditManual(t *testing.T) {
	dir := fakeCheckout(t)
	expectInOrder(t, runPage(t, dir, manual.Read(t, "AUDIT.md")),
		"Accepted: ", "proposed by member0 ", "+// Agreed at the meeting.", "discrepancies: 0",
		"signed by the service of the certificate given",
		"proven: this is what the service signed", "bank.transfers: 1 writes",
		"exit code 4", "nodes verifies (1)", "pinned in service.pin.json", "nodes verifies (1)",
		"the evidence verifies:", "Insecure_Virtual", "Insecure_Virtual",
		"receipt.json is valid", "rent-1", "receipt.json is valid", "claims", "proof.json is valid",
		"only the receipt", "the receipt is not valid", "exit code 4",
		"the ledger is valid", "invalid: ledger_1-", "the ledger is NOT valid",
		"entries 1 altered, 2 to ", "exit code 4",
		"proven: this is what the service signed",
		"the ledger is valid", "the ledger is NOT valid", "exit code 4",
		"signature verified", "1. ", "Accepted: ", "discrepancies: 0",
		"signed by the service of the certificate given", "exit code 4", "run again: ",
		"discrepancies: 0", `"discrepancies_found":0`, "exit code 4", "DISCREPANCY: it signs root",
		"public:ccf.gov.constitution", `"state":"Accepted"`, " private\n", "discrepancies: 0",
		"opened with the recovered ledger secrets", "the constitution was changed by 2 of 3 votes",
		`"valid": true`, `"exit_code":4`)
}
