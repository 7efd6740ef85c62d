//go:build integration

package stored

import (
	"fmt"
	"os"
	"strings"

	"concordat/governance/constitution"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const isRecovering = "the public ledger is read"

// recoverFromTheDisk starts today's node on the recorded disk, with the recorded configuration. The
// member has no recovery key, so only the sealed secret can open the ledger.
func (r *recording) recoverFromTheDisk() {
	fixture.Check(r.t, os.Remove(r.Path("member_enc_privk.pem")))
	line := "concordat node --config node/config.json --set command.type=Recover" +
		" --set command.service_certificate_file=node/service_cert.pem" +
		" --set command.recover.previous_service_identity_file=follower/service_cert.pem" +
		" --set command.recover.previous_sealed_ledger_secret_location=node/sealed"
	for key, address := range map[string]string{
		"rpc_interfaces.primary_rpc_interface": r.Address,
		"node_to_node_interface":               r.PeerAddress(),
	} {
		line += " --set network." + key + ".bind_address=" + address +
			" --set network." + key + ".published_address=" + address
	}
	node := r.Start(line)
	node.WaitOutput(isRecovering)
	fixture.Contains(r.t, node.Output(), "starting from a snapshot")
	r.run("gov new transition_service_to_open --vote --accept SilentNodes,Recovery", r.url(),
		"--service-cert node/service_cert.pem --member-cert member_cert.pem --member-key member_privk.pem")
	r.trustSuccessor()
	r.checkRows()
	r.run("follow https://"+r.Address, "--into follower --once --allow virtual", r.trust()).
		PrintsStderr("the service was recovered")
	if r.isFrom("0.7.0") { // the exported follower has seen more than the backup has
		r.useUnits()
	}
}

// recoverFromTheBackup follows the manual for the loss of all disks, with a newer program.
func (r *recording) recoverFromTheBackup() {
	for _, lost := range []string{"node", "follower"} {
		fixture.Check(r.t, os.RemoveAll(r.Path(lost)))
	}
	flags := "../backup --address " + r.Address + " " + r.newCode()
	up := r.Start("concordat recover start " + flags)
	r.t.Cleanup(func() { // a node outlives a killed parent for a moment, and writes meanwhile
		if !up.HasExited() {
			up.Signal(os.Interrupt)
			up.WaitExit()
		}
	})
	up.WaitOutput(isRecovering)
	r.run("recover approve --yes --accept SilentNodes", flags).PrintsAnywhere("your share is handed in", "the service is open")
	r.trustSuccessor()
	r.checkRows()
	r.checkRepeats()
	r.checkJobs()
	up.WaitOutput("the service was recovered at") // the follower has stored the new certificate
	r.run("backup run ../backup", r.url()).Prints("the backup reaches")
	r.run("backup verify ../backup").Prints("the backup is valid")
	if r.isFrom("0.6.0") {
		r.useSecret()
	}
	if r.isFrom("0.7.0") {
		r.checkLibraryRows()
	}
	if r.isFrom("0.3.0") {
		r.checkBuiltins()
	}
	r.renewConstitution()
}

// trustSuccessor gives the new certificate to the clients of a service without an authority.
func (r *recording) trustSuccessor() {
	if !r.isFrom("0.3.0") {
		fixture.Write(r.t, r.Path("service_cert.pem"),
			fixture.File(r.t, r.Path("node/service_cert.pem")))
	}
}

// as returns the flags of a caller of the recovered service.
func (r *recording) as(name string) string {
	return fmt.Sprintf("%s %s --cert ../user/%[3]s_cert.pem --key ../user/%[3]s_privk.pem",
		r.url(), r.trust(), name)
}

// await repeats a user's read until its answer has a text.
func (r *recording) await(path, text string) {
	r.t.Helper()
	service.RetryUntil(r.t, path+" has "+text, func() error {
		if got := r.try("call", path, r.as("dave")); !strings.Contains(got.Out, text) {
			return fmt.Errorf("%s%s", got.Out, got.Errs)
		}
		return nil
	})
}

var rowChecks = []check{
	{"0.2.0", "call /app/notes/first", "before the rekey"},
	{"0.2.0", "call /app/notes/second", "after the rekey"},
	{"0.4.0", "call /app/events", `"value":"an event"`},
	{"0.5.0", "call /app/people/ben", "about Ben"},
	{"0.5.0", "call /app/people/ann", "erased"},
	{"0.5.0", "call /app/jobs", "/jobs/waiting?distant"},
	{"0.5.0", "call /app/jobs", "/jobs/recurring"},
	{"0.2.0", "call /app/v2/models/risk/infer -d @../user/request.json", "probabilities"},
}

func (r *recording) checkRows() {
	r.await("/app/notes/last", "after the snapshot")
	r.expect(rowChecks, r.as("dave"))
	if r.isFrom("0.5.0") {
		r.run("gov members", r.url(), r.trust()).Prints("bob", "expelled")
		r.run("call /app/account", r.as("clerk")).
			Prints(strings.TrimSpace(string(fixture.File(r.t, r.Path("../user/account.txt")))))
		r.try("call /app/account", r.as("thief")).Fails().PrintsStderr("is revoked")
	}
	if r.isFrom("0.6.0") {
		r.run("call /node/metrics", r.as("reader"))
		r.try("call /node/metrics", r.as("dave")).Fails().PrintsStderr("closed")
	}
}

const isReplayed = "Idempotent-Replayed: true"

// repeat sends a recorded write again, with its key.
func (r *recording) repeat(request, key string) fixture.CommandResult {
	r.t.Helper()
	return r.try("call --include", request, "-H 'Idempotency-Key: "+key+"'", r.as("dave"))
}

func (r *recording) checkRepeats() {
	const uuid = "019b76da-a800-7000-8000-000000000001"
	for _, write := range []struct{ since, route, name, key string }{
		{"0.3.0", "counts", "plain", "plain"},
		{"0.4.0", "proven", "proven", "proven"},
		{"0.4.0", "proven", "padded", "padded"},
		{"0.5.0", "moved", "moved", uuid},
	} {
		if r.isFrom(write.since) {
			r.repeat("-X POST /app/"+write.route+"/"+write.name, write.key).Exits(0).
				Prints(isReplayed, "run 1")
			r.run("call /app/notes/"+write.name, r.as("dave")).PrintsOnly("1\n")
		}
	}
	if r.release == "0.4.0" { // its rows name only the route's template, which has changed
		r.repeat("-X POST /app/moved/moved", uuid).Fails().PrintsStderr("OutcomeUnknown")
		r.run("call /app/notes/moved", r.as("dave")).PrintsOnly("1\n")
	}
	if r.isFrom("0.5.0") {
		r.repeat("-X PUT /app/people/ben -d 'about Ben'", "ben").Exits(0).
			Prints(isReplayed, "sealed about Ben")
		r.repeat("-X PUT /app/people/ann -d 'about Ann'", "ann").Fails().
			PrintsStderr("ResponseNotStored")
		r.run("call /app/people/ann", r.as("dave")).Prints("erased")
	}
}

// The app counts a run of these jobs only after a later recovery than the recorded one.
func (r *recording) checkJobs() {
	if r.isFrom("0.4.0") {
		r.await("/app/notes/waiting", "1")
		r.await("/app/notes/failing", "1")
	}
}

// checkLibraryRows reads them with the recorded library, and then with today's.
func (r *recording) checkLibraryRows() {
	const rows = `{"byKey":"Elm Street","byTitle":30,"byPrice":["desk","lamp"]}`
	r.run("app deploy ../library --vote")
	r.run("call /app/offers", r.as("dave")).Prints(rows)
	r.run("app update ../library")
	r.run("app deploy ../library --vote")
	r.run("call /app/offers", r.as("dave")).Prints(rows)
}

// checkBuiltins switches each on again. 0.3.0 stored Azure's request ids under other digests.
func (r *recording) checkBuiltins() {
	r.run("gov new remove_js_app --vote --accept LessConfidential")
	r.run("gov new set_builtin_app --name ledger --vote")
	r.await("'/app/transactions?collectionId=rent&tag=paid'", "May: 900")
	r.run(`call --include '/app/transactions?collectionId=rent&tags=paid'`,
		`-d '{"contents": "May: 900"}'`,
		"-H 'x-ms-client-request-id: 3f2b8c1e-5a47-4d09-9b6e-7c1d2e3f4a5b'", r.as("dave")).
		Prints(isReplayed)
	r.run("gov new set_builtin_app --name transparency --vote --accept BuiltinAppEnds")
	r.await("'/entries/txIds?subject=tool.txt'", `"transactionIds":["`)
}

// renewConstitution takes the last step of the recovery. The tools replace only the files that they
// recognise as a release's.
func (r *recording) renewConstitution() {
	r.run("gov upgrade --vote")
	text := r.run("call /gov/service/constitution?api-version=2024-07-01").Out
	if name := constitution.Name(text); !strings.HasPrefix(name, "this program's default") {
		r.t.Errorf("after the upgrade, the constitution is %s", name)
	}
}
