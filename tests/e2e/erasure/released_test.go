//go:build integration

package erasure

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The previous release stores hybrid keys and shares, padded entries, readers, keyring reports, and
// the instruction to recover. This version obeys that instruction, and finds all the rest in the
// recovered service.
func TestWhatThePreviousReleaseStoredOpens(t *testing.T) {
	const note = "the note on Ben"
	list := orgs.New(t, "alice", "auditor")
	alice, auditor := list[0], list[1]
	alice.Program = service.ReleasedBinary(t)
	auditor.Program = alice.Program
	alice.Run("concordat init member alice --post-quantum").Exits(0)
	alice.Run("concordat init service alice.card --closed --address " + alice.Address).Exits(0)
	alice.StartUp()
	alice.Follower.WaitOutput("Clients trust ca_cert.pem")
	alice.WaitFollowing()
	auditor.Run("concordat keygen --name auditor").Exits(0)
	for _, action := range []string{
		"set_erasure --grace 5m", "set_js_app --app " + writeConfidentialApp(t),
		"set_reader --name auditor --cert ../auditor/auditor_cert.pem",
	} {
		alice.Run("concordat gov new " + action + " --vote").Exits(0)
	}
	service.Wait(t, "the node has its keyring, and stores the note", func() bool {
		return alice.Run("concordat call /app/people/ben/notes/2 --as member -X POST "+
			"--save-receipt ben.json -d '"+note+"'").Code == 0
	})
	alice.Run("concordat gov upgrade --vote " + service.Binary(t)).Exits(0)
	alice.Run("concordat backup run backup --label tape").Exits(0)
	alice.Run("concordat backup restore backup restored").Exits(0)
	alice.Run("concordat gov report-keyring restored").Exits(0)
	alice.Run("concordat backup run backup --label tape").Exits(0)
	alice.Node.Signal(os.Interrupt)
	alice.Node.WaitExit()
	fixture.Check(t, os.RemoveAll(alice.Path("node")))
	alice.Run("concordat recover start backup --no-start").Exits(0)

	alice.Program, auditor.Program = "", ""
	alice.Run("concordat ledger verify restored/ledger --service-cert ca_cert.pem --receipt ben.json --at-least none").
		Exits(0).Prints("post-quantum from seqno 1 on")
	alice.Run("concordat ledger show restored/ledger --governance --replay --service-cert ca_cert.pem").
		Exits(0).Prints("reader auditor set", "discrepancies: 0")
	alice.StartNode()
	alice.Node.WaitOutput("the public ledger is read")
	alice.Run("concordat recover approve --yes --accept SilentNodes").Exits(0).Prints("the service is open")
	fixture.Equal(t, fetchText(t, alice.Client(), "ben/notes/2", nil), note)
	alice.Run("concordat call /node/keyring --as member").Exits(0).Prints(`"tape"`)
	copyLedger := "concordat backup run copy --service-cert ../alice/ca_cert.pem --url https://" + alice.Address
	auditor.Run(copyLedger).Fails().PrintsStderr("closed")
	auditor.Run(copyLedger + " --reader-key auditor_privk.pem").Exits(0)
}

// writeConfidentialApp returns a copy of the app of these tests whose entries are padded.
func writeConfidentialApp(t *testing.T) (dir string) {
	dir = t.TempDir()
	fixture.Check(t, os.CopyFS(dir, os.DirFS(filepath.Join(fixture.Root(t), appDir))))
	fixture.Write(t, filepath.Join(dir, "app.json"),
		strings.Replace(string(fixture.File(t, dir, "app.json")), "{", `{"confidential": true,`, 1))
	return dir
}
