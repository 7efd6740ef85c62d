//go:build integration

package stored

import (
	"encoding/base64"
	"path/filepath"
	"regexp"

	"concordat/tests/fixture"
)

// last is the receipt of the last write, which each copy of the ledger must have.
const last = "--receipt ../user/last.json"

var fileChecks = []check{
	{"0.2.0", "ledger show node/ledger --governance --replay", "discrepancies: 0"},
	{"0.2.0", "ledger verify node/ledger --allow virtual --report audit.html", "governance passed"},
	{"0.6.0", "ledger verify node/ledger", "post-quantum from seqno 1 on"},

	{"0.2.0", "backup verify ../backup", "  model "},
	{"0.5.0", "backup verify ../backup", "is the keyring as of"},
	{"0.2.0", "backup restore ../backup ../restored", "restored to"},
	{"0.2.0", "ledger verify ../restored/ledger " + last, "the ledger is valid"},

	{"0.2.0", "follow node/ledger --uncommitted --into follower --once", ""},
	{"0.2.0", "ledger verify follower/ledger " + last, "the ledger is valid"},
	{"0.2.0", "recover plan node follower ../restored --at-least follower", "recover from"},

	{"0.2.0", "receipt verify ../user/receipt.json", "is valid"},
	{"0.2.0", "receipt verify ../user/last.json", "is valid"},
	{"0.3.0", "receipt verify ../user/tool.txt.cose --file ../user/tool.txt", "registered it"},
	{"0.4.0", "receipt verify ../user/proof.json", "response  run 1"},
	{"0.4.0", "receipt verify ../user/padded_proof.json", "response  run 1"},
	{"0.5.0", "disclosure verify ../user/disclosure", "verified: 6 rows of notes"},
}

// auditFiles uses all that needs no running node.
func (r *recording) auditFiles() {
	audit := "ledger verify node/ledger --recovery-key member_enc_privk.pem " + last
	snapshots := fixture.Find(r.t, r.Path("node/snapshots/*.committed"))
	fixture.Equal(r.t, len(snapshots) > 0, true, "there is a snapshot")
	for _, file := range snapshots {
		audit += " --snapshot " + file
	}
	r.run(audit, r.trust()).
		Prints("the ledger is valid", "opened with the recovered ledger secrets")
	r.expect(fileChecks, r.trust())
	r.run("model replay ../user/risk.onnx ../user/request.json ../user/answer.json").
		Prints("is exact")
}

var secretKey = regexp.MustCompile(`(?m)^  (\S+\.(?:zip|pem)): (\S+)$`)

// useSecret prepares the chart's pods from the Secret. Their follower and their backup job then
// read the running service, which admits only the keys of its members.
func (r *recording) useSecret() {
	secret := r.t.TempDir()
	manifest := fixture.File(r.t, r.Path("../exports/secret.yaml"))
	for _, key := range secretKey.FindAllSubmatch(manifest, -1) {
		content := fixture.Must(base64.StdEncoding.AppendDecode(nil, key[2]))(r.t)
		fixture.Write(r.t, filepath.Join(secret, string(key[1])), content)
	}
	for role, line := range map[string]string{
		"node":     "node --config node/config.json --check",
		"follower": "follow https://" + r.Address + " --into follower --once",
		"client":   "backup run backup " + r.url(),
	} {
		pod := r.elsewhere()
		pod.run("kubernetes prepare", role, "--secret-dir", secret)
		pod.run(line)
	}
}

// useUnits does the same with the archives for systemd, which also carry the ledger.
func (r *recording) useUnits() {
	server := r.elsewhere()
	root := server.Dir
	server.run("systemd install --root .", r.Path("../exports/*.zip"))
	for unit, lines := range map[string][]string{
		"concordat": {
			"node --check --config " + root + "/etc/concordat/alice.json",
			"ledger verify node/ledger --at-least none --receipt " + r.Path("../user/last.json") + " " + r.trust(),
		},
		"concordat-follow": {"follow https://" + r.Address + " --into follower --once"},
		"concordat-backup": {"backup run backup " + r.url()},
	} {
		server.Dir = filepath.Join(root, "var/lib", unit, "alice")
		for _, line := range lines {
			server.run(line)
		}
	}
}
