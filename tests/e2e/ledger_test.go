package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// The first block of the page runs in a terminal of its own.
func TestLedgerManual(t *testing.T) {
	blocks := shellBlocks(string(fixture.File(t, fixture.Root(t), "docs", "LEDGER.md")))
	dir, port := t.TempDir(), fmt.Sprint(freePorts(t, 1))
	bin := filepath.Join(fakeCheckout(t), "bin")
	startBackground(t, dir, bin+"/"+scriptWithPort(port, blocks[:1])).waitOutput("/app/transactions")
	script := "set -euo pipefail\nPATH=" + bin + ":$PATH\n" + strings.Join(blocks[1:], "") + `
sed -i 's/May: 900/May: 800/' receipt.json
concordat receipt verify receipt.json --service-cert workspace/*/service_cert.pem || echo "exit $?"`
	expectInOrder(t,
		runScript(t, dir, script,
			"CONCORDAT_URL=https://127.0.0.1:"+port, "XDG_CONFIG_HOME="+t.TempDir()),
		`{"collectionId":"rent"}`, `"contents":"May: 900","tags":["paid"]`, "receipt.json is valid",
		`"assignedRole":"Reader"`, `"contents":"May: 900"`, "exit 4")
}
