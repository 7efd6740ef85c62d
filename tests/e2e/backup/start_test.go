//go:build integration

package backup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The node's machine is lost, and the follower has more than the bucket.
func TestRecoverStartFromABucketAtANewAddress(t *testing.T) {
	list := orgs.New(t, "alice", "spare")
	alice := list[0]
	bucket, keys := newStore(t).target("founded"), filepath.Join(t.TempDir(), "keys")
	fixture.Write(t, keys, []byte("[default]\naws_access_key_id="+storeID+
		"\naws_secret_access_key="+storeSecret+"\n"))
	place := bucket.name + " --s3-keys " + keys + " " + strings.Join(bucket.flags, " ")
	pass := func(action string) (transaction string) {
		out := alice.Run("concordat gov new " + action + " --vote --accept OperatorKeyInUse").Exits(0).Out
		return regexp.MustCompile(`transaction ([\d.]+)`).FindStringSubmatch(out)[1]
	}
	orgs.Found(t, orgs.By(alice), orgs.WithUp())
	last := pass("set_user --cert member_cert.pem")
	alice.Run("concordat backup run " + place).Exits(0)
	alice.Run("concordat backup verify " + place + " --at-least " + last).Exits(0)
	last = pass("set_user --cert operator_cert.pem")
	service.Wait(t, "the follower has "+last, func() bool {
		return alice.Run("concordat follow status --reached "+last).Code == 0
	})
	alice.Node.Kill()
	fixture.Check(t, os.RemoveAll(alice.Path("node")))

	alice.Address = list[1].Address
	alice.Start("concordat recover start " + place + " --address " + alice.Address).
		WaitOutput("the public ledger is read")
	alice.Run("concordat recover approve --yes --accept SilentNodes").Exits(0).Prints("the service is open")
	id := fixture.Must(ledger.ParseTxID(last))(t)
	fixture.Check(t, alice.Client().WaitCommitted(t.Context(), id))
}

// vaultScript signs with key.pem beside it.
const vaultScript = `#!/bin/sh
sed 's/.*"value":"\([^"]*\)".*/\1/' | base64 -d |
  openssl pkeyutl -sign -inkey "$(dirname "$0")/key.pem" | base64 -w0
`

// Alice's key is in a vault, and she has kept only her two other keys. Each command that recovers
// from the older of two backups names the user whom it brings back.
func TestAVaultMemberRecoversFromAnOlderBackup(t *testing.T) {
	list, vault := orgs.New(t, "alice", "spare"), t.TempDir()
	alice := list[0]
	alice.Run("concordat keygen --name voter").Exits(0)
	alice.Run("concordat keygen --name dave").Exits(0)
	fixture.Check(t, os.Rename(alice.Path("voter_privk.pem"), filepath.Join(vault, "key.pem")))
	fixture.Check(t, os.Rename(alice.Path("voter_cert.pem"), filepath.Join(vault, "cert.pem")))
	fixture.Check(t, os.WriteFile(filepath.Join(vault, "sign"), []byte(vaultScript), 0o700))
	key := " --member-cert " + vault + "/cert.pem --signer " + vault + "/sign"
	alice.Run("concordat init member alice" + key).Exits(0)
	alice.Run("concordat login alice").Exits(0)
	alice.Run("concordat init service alice.card --address " + alice.Address).Exits(0)
	alice.StartUp()
	alice.WaitFollowing()
	alice.Run("concordat gov new set_user --cert dave_cert.pem --vote").Exits(0)
	alice.Run("concordat backup run ../older").Exits(0)
	alice.Run("concordat gov new remove_user --user dave_cert.pem --vote").Exits(0)
	alice.Run("concordat backup run ../newer").Exits(0).Prints("no committed transaction is missing")

	// The new authority is only in the tail, and proves the files before it.
	earlier := string(fixture.File(t, alice.Path("ca_cert.pem")))
	alice.Run("concordat gov new set_certificate_authority --vote").Exits(0)
	service.Wait(t, "the follower has the new authority", func() bool {
		return string(fixture.File(t, alice.Path("ca_cert.pem"))) != earlier
	})
	for _, from := range []string{"../newer", "../folders --ledger node/ledger"} {
		alice.Run("concordat backup run " + from).Exits(0)
		alice.Run("concordat backup verify " + strings.Fields(from)[0]).Exits(0)
	}

	const back = "it brings back user dave"
	alice.Run("concordat recover plan ../older").Exits(0).
		Prints(back, "the earlier certificate authority", "backup restore")
	alice.Run("concordat recover rehearse ../older").Exits(0).Prints(back, "public recovery, proven")
	alice.Run("concordat bench /node/version --duration 10ms --connections 1 --cert " +
		vault + "/cert.pem --signer " + vault + "/sign").Exits(0)
	spare := list[1]
	for _, name := range []string{"member_enc_privk.pem", "operator_privk.pem"} {
		fixture.Check(t, os.WriteFile(spare.Path(name), fixture.File(t, alice.Path(name)), 0o600))
	}
	spare.Run("concordat join https://" + alice.Address + " --address " + spare.Address + key).Exits(0)
	spare.Run("concordat gov new trigger_snapshot --vote").Exits(0)
	alice.Node.Kill()
	alice.LoseHome()
	for _, e := range fixture.Must(os.ReadDir(alice.Dir))(t) {
		if e.Name() != "member_enc_privk.pem" && e.Name() != "operator_privk.pem" {
			fixture.Check(t, os.RemoveAll(alice.Path(e.Name())))
		}
	}

	alice.Run("concordat recover start ../older").Fails().PrintsStderr("--signer")
	alice.Run("concordat recover start ../older --at-least ../newer"+key).Exits(4).
		PrintsStderr(back, "../newer goes on to", "was committed")
	alice.Start("concordat recover start ../older" + key).WaitOutput("the public ledger is read")
	alice.Run("concordat recover approve --yes --accept SilentNodes ../newer" + key).Exits(0).Prints("the service is open").
		PrintsStderr(back)
}
