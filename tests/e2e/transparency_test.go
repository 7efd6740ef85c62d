package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// transparencyManual is the page that TestTransparencyManual runs.
const transparencyManual = "TRANSPARENCY.md"

// The reader has the program, a folder with one file, and two terminals.
func TestTransparencyManual(t *testing.T) {
	blocks := shellBlocks(string(fixture.File(t, fixture.Root(t), "docs", transparencyManual)))
	fixture.Equal(t, strings.Count(blocks[0]+blocks[1], "\n"), 3, "commands to a verified receipt")
	dir, port := t.TempDir(), fmt.Sprint(freePorts(t, 1))
	fixture.Write(t, filepath.Join(dir, "tool.tgz"), "a release")
	bin := filepath.Join(fakeCheckout(t), "bin")
	startBackground(t, dir, bin+"/"+scriptWithPort(port, blocks[:1])).waitOutput("concordat register")
	run := func(script string) string {
		return runScript(t, dir, "set -euo pipefail\nPATH="+bin+":$PATH\n"+script,
			"CONCORDAT_URL=https://127.0.0.1:"+port, "XDG_CONFIG_HOME="+t.TempDir())
	}
	expectInOrder(t, run(strings.Join(blocks[1:], "")),
		"made a new issuer", "registered tool.tgz as entry 2.", "tool.tgz.cose is valid",
		"it is about tool.tgz", "subject   tool.tgz", "issuer    did:x509:0:sha256:",
		`{"transactionIds":["2.`, `{"transactionIds":["2.`, "Accepted", "registered tool.tgz")

	// What can go wrong, and keys in place of the certificate.
	expectInOrder(t, run(`
concordat call /jwks > keys.json
concordat receipt verify tool.tgz.cose --file tool.tgz --service-cert keys.json
concordat receipt verify tool.tgz.cose --file policy.json --service-cert keys.json || echo "exit $?"
concordat call /app/receipt?transaction_id=2.5 > receipt.json
concordat receipt verify receipt.json --file tool.tgz --service-cert workspace/*/service_cert.pem || echo "exit $?"
concordat register tool.tgz --out ./tool.tgz || echo "exit $?"
concordat register tool.tgz || echo "exit $?"
cat issuer_cert.pem issuer_privk.pem > mine.pem && rm issuer_*.pem
concordat register tool.tgz --as user0 --issuer-cert mine.pem
concordat register tool.tgz --as user0 || echo "exit $?"`),
		"tool.tgz.cose is valid", "about another file", "exit 4", "only a receipt", "exit 2",
		"would replace", "exit 2",
		"401 InvalidAuthenticationInfo", "exit 1", "registered tool.tgz",
		"made a new issuer", "PolicyFailed: Policy was not met: unknown issuer", "exit 1")
}
