package e2e

import (
	"testing"

	"concordat/tests/manual"
)

func TestOperateManual(t *testing.T) {
	dir := fakeCheckout(t)
	expectInOrder(t, runPage(t, dir, manual.Read(t, "OPERATE.md")),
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
		"config.json is valid")
}

func TestFollowManual(t *testing.T) {
	dir := fakeCheckout(t)
	expectInOrder(t, runPage(t, dir, manual.Read(t, "FOLLOW.md")),
		"Accepted: 2 ballots", "user1 was removed by 2 of 3 votes", "msg=verified", `"kind":"signature"`,
		`"kind":"app"`, `{"name":"bank.`, "id: 2.", "id: 2.", "the backup is valid", "the best copy",
		"msg=verified", "agrees: it is on this ledger", "no alerts",
		"waits for your vote: Record members' roots", "exit code 3", "Accepted: 2 ballots",
		"the best copy lacks the transactions from", "exit code 4", "next: copy these files",
		"the service continues the ledger", "are missing. Nothing was sent", "recorded in",
		"Accepted: 2 ballots", "no more shares are needed", "you accepted the loss",
		"the loss was accepted", "FORK: the proof is fork.json", "exit code 4",
		"fork: one ledger has two committed histories", "accepted_loss: member", "exit code 4")
}

func TestMonitoringManual(t *testing.T) {
	dir := fakeCheckout(t)
	expectInOrder(t, runPage(t, dir, manual.Read(t, "MONITORING.md")),
		"# TYPE concordat_consensus_has_primary gauge", "concordat_consensus_has_primary 1")
}
