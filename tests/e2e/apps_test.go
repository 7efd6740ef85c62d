package e2e

import (
	"testing"

	"concordat/tests/manual"
)

func TestAppsManual(t *testing.T) {
	dir := fakeCheckout(t)
	expectInOrder(t, runPage(t, dir, manual.Read(t, "APPS.md")),
		`{"text":"pay the rent","author":"`, "notes.js: deployed in ", "a note needs a text",
		"is refused; the old one still answers: notes: module '/notes.js' does not compile: SyntaxError", `{"text":"pay the rent","author":"`,
		"Exception thrown while executing", "saving 1 buy milk", "SyntaxError: ",
		"at put (notes/src/notes.js:", " 500   PUT /app/notes/1: user_cert ",
		"PUT /app/notes/1 by user_cert ", "console info  saving 1 buy milk", "same: it wrote",
		"Accepted: 1 ballots", `{"text":"pay the rent","author":"`, "x-concordat-receipt: ",
		`{"text":"pay the rent","author":"`, "x-concordat-read: linearizable", "answers a second, ",
		`"asked_per_second": 200`, "receipt.json is valid", "claims", "receipt.cose is valid",
		"claims", "}200", "200", `"note":"pay the rent","signedBy":"`,
		`"note":"pay the rent and the gas"`, `"target_map":"notes"`,
		"Accepted: 1 ballots", `{"id":"`, `{"issuer":"https://issuer.example","name":"alice"}`,
		"token's Expiration Time (exp) claim",
		"failed issuer constraint validation https://issuer.example",
		`{"decision":"declined","reason":"the debts at all banks`, "answer.json is valid")
}

func TestGoAppsManual(t *testing.T) {
	dir := fakeCheckout(t)
	expectInOrder(t, runPage(t, dir, manual.Read(t, "APPS_GO.md")),
		"Wrote the folder notes",
		`{"id":"1","receipt":{"`, `"cert":"`, `{"text":"pay the rent","author":"`,
		"key 'text' is missing", "Notes that nobody can take back",
		"receipt.json is valid", "claims",
		`{"text":"pay the rent","author":"`, `{"decision":"granted"`)
}
