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
		out := alice.Run("concordat gov new " + action + " --vote").Exits(0).Out
		return regexp.MustCompile(`transaction ([\d.]+)`).FindStringSubmatch(out)[1]
	}
	alice.Run("concordat init member alice").Exits(0)
	alice.Run("concordat init service alice.card --address " + alice.Address).Exits(0)
	alice.StartUp()
	alice.WaitFollowing()
	last := pass("trigger_ledger_chunk")
	service.Wait(t, "the backup has "+last, func() bool {
		alice.Run("concordat backup run " + place)
		return alice.Run("concordat backup verify "+place+" --at-least "+last).Code == 0
	})
	last = pass("set_user --cert operator_cert.pem")
	service.Wait(t, "the follower has "+last, func() bool {
		return alice.Run("concordat follow status --reached "+last).Code == 0
	})
	alice.Node.Kill()
	fixture.Check(t, os.RemoveAll(alice.Path("node")))

	alice.Address = list[1].Address
	alice.Start("concordat recover start " + place + " --address " + alice.Address).
		WaitOutput("the public ledger is read")
	alice.Run("concordat recover approve").Exits(0).Prints("the service is open")
	id := fixture.Must(ledger.ParseTxID(last))(t)
	fixture.Check(t, alice.Client().WaitCommitted(t.Context(), id))
}
