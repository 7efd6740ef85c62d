//go:build integration

package e2e

import (
	"testing"

	"concordat/tests/manual"
)

// auditInText runs what the pages and their specification name without a block.
const auditInText = `
concordat attest verify https://127.0.0.1:8000 || echo "virtual: exit code $?"
concordat attest verify https://127.0.0.1:8000 --allow virtual --pin service.pin.json
concordat call /node/quotes/self | sed 's/.*"raw":"\([^"]*\)".*/\1/' | base64 -d > evidence.bin
concordat attest check --format virtual --evidence evidence.bin --allow virtual
concordat receipt verify proof.json --service-cert service_cert.pem --claims-file claim.txt
sed 's/"claims_digest":"[^"]*/"claims_digest":"'$(printf %064d 0)'/' receipt.json > forged.json
concordat receipt verify forged.json --service-cert service_cert.pem --output json || true
concordat ledger show tampered --transaction $TX --service-cert service_cert.pem
mkdir short && cp ../sandbox_0/ledger/ledger_1-*.committed short
concordat ledger verify short --service-cert service_cert.pem || echo "follower: exit code $?"
concordat ledger verify short --service-cert service_cert.pem --at-least none
concordat ledger verify short --service-cert service_cert.pem --receipt receipt.json || echo "exit code $?"
concordat ledger verify short --service-cert service_cert.pem --at-least $NEWEST || echo "cut: exit code $?"
concordat ledger show ledger --governance --service-cert user0_cert.pem || echo "exit code $?"
concordat ledger show tampered --governance --untrusted || echo "exit code $?"
concordat ledger show ledger --table public:ccf.gov.proposals_info --values --from $(date -u +%Y)-01
concordat ledger verify ledger --service-cert service_cert.pem --recovery-key member0_enc_privk.pem
concordat follow ledger --service-cert service_cert.pem --into copy --allow virtual \
  --once --uncommitted --feed - --kind governance | grep -o '"the constitution was[^"]*"'
grep -q $(concordat app digest ../../js-apps/banking) march.html && echo "the report names the app"
grep -q $(openssl dgst -sha256 -r rules.js | cut -c1-64) march.html && echo "and the rules"
concordat ledger verify ../sandbox_0/ledger --service-cert service_cert.pem --allow virtual --report now.html
jq -c '.grants[] | [.reader_name, .reads[].table]' now.json
ID=$(concordat gov new set_user_data --user user1_cert.pem --data role=auditor --vote \
  --member-cert member0_cert.pem --member-key member0_privk.pem --output id)
concordat gov vote $ID --member-cert member1_cert.pem --member-key member1_privk.pem
concordat call /app/audit/transfers --as user1 |
  jq -r '.transfers | group_by(.from)[] | "\(.[0].from)|\(map(.amount) | add)"' > sums.txt
sqlite3 audit.db "select fields->>'from', sum(fields->>'amount') from transfers group by 1 order by 1" |
  diff - sums.txt && echo "the sums of each payer equal the app's"
concordat ledger show ../sandbox_0/ledger --table public:ccf.internal.concordat.disclosure_reads --values
`

func TestAuditManual(t *testing.T) {
	t.Parallel()
	var page manual.Page
	for _, name := range []string{
		"AUDIT_SANDBOX.md", "RECEIPTS.md", "AUDIT.md", "DISCLOSURE.md", "REPORT.md",
	} {
		page.Text += manual.Read(t, name).Text
	}
	page = page.Between("", auditInText)
	page.Text += "<!-- warns: the ledger as a whole does not verify -->\n" + // of the altered copy
		"<!-- warns: with private tables could not be opened -->\n"
	expectInOrder(t, runPage(t, fakeCheckout(t), page),
		"entries 1 altered, 2 to ", "run again: ", "Insecure_Virtual",
		"virtual: exit code 4", "nodes verifies (1)", "the evidence verifies:", "the claims that you gave",
		`"exit_code":4`, "signed, commit not proven: this is what the service signed",
		"follower: exit code 4", "the ledger is valid", "the ledger is NOT valid", "exit code 4", "cut: exit code 4",
		"exit code 4",
		"DISCREPANCY: it signs root", "exit code 4", `"state":"Accepted"`,
		"opened with the recovered ledger secrets", "the constitution was changed by 2 of 3 votes",
		"the report names the app", "and the rules", `["auditor","bank.transfers","bank.lines"]`,
		"the sums of each payer equal the app's", `"table":"bank.lines"`)
}
