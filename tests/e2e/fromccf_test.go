//go:build integration

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/team"
	"concordat/tests/manual"
)

// ccfSetUp writes a configuration of CCF 5 for a machine without an enclave, and defines what the
// page waits for.
const ccfSetUp = `
cat > ccf/config.json <<'END'
{
  "enclave": {"file": "/usr/lib/ccf/libjs_generic.snp.so", "platform": "SNP", "type": "Release"},
  "attestation": {"platform": "Virtual"},
  "network": {
    "node_to_node_interface": {"bind_address": "127.0.0.1:0"},
    "rpc_interfaces": {"main": {"bind_address": "127.0.0.1:8000"}}
  },
  "command": {
    "type": "Start",
    "service_certificate_file": "service_cert.pem",
    "start": {
      "constitution_files": ["validate.js", "apply.js", "resolve.js", "actions.js"],
      "members": [{"certificate_file": "member0_cert.pem", "encryption_public_key_file": "member0_enc_pubk.pem", "data_json_file": null}],
      "service_configuration": {"recovery_threshold": 2}
    }
  },
  "node_certificate": {"initial_validity_days": 90},
  "consensus": {"type": "CFT", "message_timeout": "100ms", "election_timeout": "5000ms"},
  "worker_threads": 2
}
END
ready() { curl -sf --cacert moved/service_cert.pem https://127.0.0.1:8000/node/ready/$1; }
`

// ccfInText runs what the page names without a block.
const ccfInText = `
concordat receipt verify ccf/receipt.json --service-cert ccf/service_cert.pem
stop node
concordat ledger verify moved/ledger --service-cert service_cert.pem
concordat ledger show moved/ledger --from 173 --table public:ccf.gov.service.info
ls moved/ledger
`

func TestFromCCFManual(t *testing.T) {
	t.Parallel()
	dir := fakeCheckout(t)
	copyCCFService(t, dir)
	page := manual.Read(t, "FROM_CCF.md").Section(t, "## Move a running service")
	expectInOrder(t, runPage(t, dir, page.Between(ccfSetUp, ccfInText)),
		"private recovery, proven", "recovery shares needed: 2 of 3", "1 of 2 shares", "end private 0",
		"receipt.json is valid", "receipt.json is valid", "the ledger is valid", "4.173", "ledger_173")
}

// Package founding runs the third step, which needs three organisations.
func TestAnAppOfCCFRunsInASandbox(t *testing.T) {
	t.Parallel()
	dir := fakeCheckout(t)
	// The project's folder of this name would be written through the link into the repository.
	fixture.Check(t, os.Remove(filepath.Join(dir, "governance")))
	fixture.Tree(t, dir, team.Project(team.Veto))
	page := manual.Read(t, "FROM_CCF.md").Section(t, "## Move an app")
	page.Text, _, _ = strings.Cut(page.Text, "### 3.")
	expectInOrder(t, runPage(t, dir, page), `"crates"`, "7")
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
