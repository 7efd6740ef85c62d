//go:build integration

package e2e

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// readAllCopies lets each tool that decrypts read the customer's check, before its erasure.
const readAllCopies = `
KEYS=workspace/sandbox_common
concordat dev --table checks > copies.txt
concordat dev --inspect $TX >> copies.txt 2>&1 || true
concordat ledger show workspace/sandbox_0/ledger --recovery-key $KEYS/member0_enc_privk.pem \
  --service-cert $KEYS/service_cert.pem >> copies.txt
grep -o "keeps no request that uses erasable data" copies.txt
grep -o -m1 concordat.keyring_stripes copies.txt
concordat dev --table ccf.internal.concordat.keyring_secrets || true
concordat gov disclose --name audit --reader $KEYS/user1_cert.pem --table checks --expires 1d --vote \
  --accept TablesDisclosed --from 2020-01 --to 2099-01 --service-cert $KEYS/service_cert.pem \
  --member-cert $KEYS/member0_cert.pem --member-key $KEYS/member0_privk.pem
concordat disclosure fetch disclosed --grant audit --table checks --out disclosed.csv \
  --cert $KEYS/user1_cert.pem --key $KEYS/user1_privk.pem --service-cert $KEYS/service_cert.pem
echo "disclosed rows: $(grep -c 0x0101 disclosed.csv)."
echo "stored requests: $(wc -l < workspace/sandbox_0/requests.jsonl)."
echo "files with the name: $(grep -rl -e 'A. Customer' -e 412e20437573746f6d6572 workspace copies.txt disclosed* || true)."
echo "tables with keys: $(grep -c keyring_secrets copies.txt || true)."`

// The page runs the sample's own tests too.
func TestErasureManual(t *testing.T) {
	t.Parallel()
	page := manual.Read(t, "ERASE.md")
	source := string(fixture.File(t, fixture.Root(t), "js-apps/customers/src/customers.js"))
	for line := range strings.Lines(strings.Join(codeBlocks(page, "js"), "")) {
		fixture.Contains(t, source, line)
	}
	page = runBefore(t, page, "## Erase", readAllCopies)
	expectInOrder(t, runPage(t, fakeCheckout(t), page),
		"keeps no request", "keyring_stripes", "nothing was ever written", "disclosed rows: 1.",
		"stored requests: 0.", "files with the name: .", "tables with keys: 0.", "erased.json is valid")
}
