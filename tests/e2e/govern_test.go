//go:build integration

package e2e

import (
	"testing"

	"concordat/tests/manual"
)

// otherMembers starts the page's sandbox, and defines what other members and a vault do.
const otherMembers = `
concordat dev --no-app --members 3 --users 1 > dev.log 2>&1 &
concordat status --wait --service-cert workspace/sandbox_common/service_cert.pem
cd workspace/sandbox_common
cp service_cert.pem issuer_ca.pem
keys() { echo --member-cert $1_cert.pem --member-key $1_privk.pem; }
as() { concordat login $1 --service-cert service_cert.pem $(keys $1) --recovery-key $1_enc_privk.pem; }
accept() { for name; do concordat gov vote $ID $(keys $name); done | grep Accepted; }
vault() {
  sed 's/.*"value":"\([^"]*\)".*/\1/' | base64 -d > digest.bin
  openssl pkeyutl -sign -inkey member0_privk.pem -in digest.bin | base64
}
proposeConstitution() {
  mkdir build
  { concordat gov constitution; echo "// Reviewed."; } > build/constitution.js
  ID=$(concordat gov new set_constitution --file build/constitution.js --output id)
}
`

// governInText runs what the page and its specification name without a block.
const governInText = `
await sh -c 'concordat call /gov/service/jwk | grep "connection refused"'
concordat call /node/network | grep -o '"days_left":30'
concordat gov members
cat > cautious.js <<'END'
export function vote(proposal) { return JSON.parse(proposal).actions[0].name === "set_user"; }
END
ID=$(concordat gov new set_user --cert user0_cert.pem --data role=clerk --vote --output id)
concordat gov vote $ID --ballot cautious.js $(keys member1)
concordat gov vote ${ID:0:8} --yes $(keys dave)
concordat gov show $ID --wait
concordat gov withdraw $(concordat gov new trigger_ledger_chunk --output id)
concordat gov new set_recovery_threshold --threshold 9 --dry-run || echo "exit code $?"
concordat login sandbox --remove
`

func TestGovernManual(t *testing.T) {
	t.Parallel()
	page := manual.Read(t, "GOVERN.md").Replace("https://issuer.example", "https://127.0.0.1:1/tenant")
	for _, heading := range []string{ // tests/e2e/years runs these
		"## Renew a user's certificate", "## Replace the certificate authority",
		"### In a running service",
	} {
		page = page.Replace(page.Section(t, heading).Text, "")
	}
	expectInOrder(t, runPage(t, fakeCheckout(t), page.Between(otherMembers, governInText)),
		`"days_left":30`, "dave", "Accepted: 3 ballots", "Withdrawn", "exit code 4")
}
