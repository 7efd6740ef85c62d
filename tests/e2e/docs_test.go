package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// manuals are the pages for each audience, with the expected output of their lines, in order.
var manuals = map[string][]string{
	"OPERATOR.md": {
		"config.json is valid", "all addresses of the configuration are free",
		`"service_status":"Opening"`, "is active", "Accepted: 2 ballots",
		`"state":"PartOfNetwork"`, "node started",
		"node started", `"behind"`, "Accepted: 2 ballots", "Accepted: 2 ballots",
		`"leadership_state":"Leader"`,
		"the third node is dead", "waits, and lacks", "Accepted: 2 ballots",
		"config.json is valid", "The upgrade is complete.", "Accepted: 2 ballots", `"behind"`, "Accepted: 2 ballots", "the third node ended well",
		"Accepted: 2 ballots", `"state":"expires_soon"`, "level=WARN",
		"propose set_node_certificate_validity", "Accepted: 2 ballots",
		`"state":"PartOfNetwork"`, "both ended well", "node stopping",
		"ledger_1", "the ledger is valid", "already holds files", "exit code 1",
		"previous", "private recovery, proven", "the service comes back", "recover.json is valid",
		`"service_status":"Recovering"`, "the public ledger is read", "Accepted: 2 ballots",
		"1 of 2 shares", "no more shares are needed",
		`"state":"PartOfNetwork"`, "the ledger is valid",
		"the backup reaches", "the backup is valid", "restored to restored", "the best copy",
		"config.json is valid",
	},
	"APPS.md": {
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
		`{"decision":"declined","reason":"the debts at all banks`, "answer.json is valid",
	},
	"APPS_GO.md": {
		"Wrote the folder notes",
		`{"id":"1","receipt":{"`, `"cert":"`, `{"text":"pay the rent","author":"`,
		"key 'text' is missing", "Notes that nobody can take back",
		"receipt.json is valid", "claims",
		`{"text":"pay the rent","author":"`, `{"decision":"granted"`,
	},
	"AUDITOR.md": {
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
		`"valid": true`, `"exit_code":4`,
	},
	"MIGRATION.md": {
		"enclave has no effect: this program is the node", "config.json is valid",
		"the ledger is valid", "the best copy", "recovery shares needed: 2 of 3",
		"private recovery, proven", "the service comes back", "the best copy",
		`"service_status":"Recovering"`,
		"Accepted: 3 ballots", "1 of 2 shares", "no more shares are needed", "end private 0",
		"receipt.json is valid", "receipt.json is valid", "the ledger is valid",
		"4.173", "ledger_173",
	},
	"FOLLOW.md": {
		"Accepted: 2 ballots", "user1 was removed by 2 of 3 votes", "msg=verified", `"kind":"signature"`,
		`"kind":"app"`, `{"name":"bank.`, "id: 2.", "id: 2.", "the backup is valid", "the best copy",
		"msg=verified", "agrees: it is on this ledger", "no alerts",
		"waits for your vote: Record members' roots", "exit code 3", "Accepted: 2 ballots",
		"the best copy lacks the transactions from", "exit code 4", "next: copy these files",
		"the service continues the ledger", "are missing. Nothing was sent", "recorded in",
		"Accepted: 2 ballots", "no more shares are needed", "you accepted the loss",
		"the loss was accepted", "FORK: the proof is fork.json", "exit code 4",
		"fork: one ledger has two committed histories", "accepted_loss: member", "exit code 4",
	},
	"MONITORING.md": {"# TYPE concordat_consensus_has_primary gauge", "concordat_consensus_has_primary 1"},
	"MEMBER.md": {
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
		"opened with the recovered ledger secrets",
	},
}

// Runs every shell block of every page in one terminal, as a reader would. A line that fails ends
// the page.
func TestManuals(t *testing.T) {
	for page, want := range manuals {
		t.Run(page, func(t *testing.T) {
			text := fixture.File(t, fixture.Root(t), "docs", page)
			dir, port := fakeCheckout(t), fmt.Sprint(freePorts(t, 1))
			if page == "MIGRATION.md" {
				copyCCFService(t, dir)
			}
			script := scriptWithPort(port, shellBlocks(string(text)))
			expectInOrder(t, runScript(t, dir, "set -euo pipefail\n"+script,
				"CONCORDAT_URL=https://127.0.0.1:"+port, "XDG_CONFIG_HOME="+t.TempDir()), want...)
		})
	}
}

// scriptWithPort joins the blocks of a page, with its service at another port.
func scriptWithPort(port string, blocks []string) string {
	pairs := []string{"127.0.0.1:8000", "127.0.0.1:" + port}
	for _, dev := range []string{"concordat dev ", "bin/notes dev ", "bin/loans dev "} {
		pairs = append(pairs, dev, dev+"--http-port "+port+" ")
	}
	return strings.NewReplacer(pairs...).Replace(strings.Join(blocks, ""))
}

// copyCCFService puts a service that CCF wrote into a folder, with the members that
// docs/MIGRATION.md names.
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

// installManuals are the pages whose lines the tests of node/deploy run, with the tools that they
// need.
var installManuals = []string{"INSTALL.md", "KUBERNETES.md"}

// foundingManual is the page whose lines tests/e2e/founding runs.
const foundingManual = "FOUNDING.md"

// Every page with shell blocks must be in a list above.
func TestEveryManualRuns(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(fixture.Root(t), "docs", "*.md"))
	if err != nil || len(pages) < 4 {
		t.Fatalf("%d pages: %v", len(pages), err)
	}
	for _, page := range pages {
		text := fixture.File(t, page)
		_, ok := manuals[filepath.Base(page)]
		if !ok && filepath.Base(page) != modelsPage && filepath.Base(page) != foundingManual &&
			!slices.Contains(installManuals, filepath.Base(page)) &&
			filepath.Base(page) != transparencyManual &&
			filepath.Base(page) != "MACHINES.md" && // tests/machine runs it
			filepath.Base(page) != "LEDGER.md" && // TestLedgerManual runs it
			strings.Contains(string(text), "```sh") {
			t.Errorf("%s has shell blocks that no test runs", page)
		}
	}
}
