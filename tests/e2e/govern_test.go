package e2e

import (
	"testing"

	"concordat/tests/manual"
)

func TestGovernManual(t *testing.T) {
	dir := fakeCheckout(t)
	expectInOrder(t, runPage(t, dir, manual.Read(t, "GOVERN.md")),
		"wrote dave_enc_pubk.pem", "Open: 1 ballots", `"organisation":"Dave & Co"`,
		"Accepted: 2 ballots", "is active", "Commands now use the profile sandbox",
		"open, and all is well",
		"1 of 1 alive, 0 failures left", "vote on 1 proposal", "Accepted: 3 ballots",
		"There are no profiles", "Open: 1 ballots", "Open: 2 ballots",
		"Accepted: 3 ballots",
		"Withdrawn", "Accepted: 3 ballots", `"days_left":30`, "voted for no model",
		"Accepted: 3 ballots",
		"connection refused",
		`"successes":0`, "export function validate", "44", "share", "the ledger is valid",
		"opened with the recovered ledger secrets")
}
