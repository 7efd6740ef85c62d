//go:build integration

package founding

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"concordat/ledger/keys"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Alice's follower loses its state, and Bob's also gets the old certificate back. Carol's stays
// down, so both are needed. The recovery then reaches people, and holds up no script.
func TestAPowerCutAfterANewAuthority(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob := list[0], list[1]
	for _, o := range list {
		o.WaitFollowing()
	}
	old := fixture.File(t, bob.Path("ca_cert.pem"))
	fixture.Write(t, bob.Path("node/service_cert.pem"), old) // as after `join URL`
	waitReplaced := func(o *orgs.Org) {
		service.Wait(t, o.Name+" has the new authority", func() bool {
			return !bytes.Equal(fixture.File(t, o.Path("ca_cert.pem")), old) &&
				!bytes.Equal(fixture.File(t, o.Path("node/service_cert.pem")), old)
		})
	}
	id := alice.Run("concordat gov new set_certificate_authority --vote --output id").Exits(0).Out
	bob.Run("concordat gov vote --wait=false " + strings.TrimSpace(id)).Exits(0)
	for _, o := range list {
		waitReplaced(o)
	}
	orgs.CutPower(list)
	fixture.Write(t, bob.Path("ca_cert.pem"), old)
	for _, o := range list {
		o.StartNode()
	}
	for _, o := range []*orgs.Org{alice, bob} {
		fixture.Check(t, os.Remove(o.Path("follower/follow/state")))
		o.StartFollower()
	}
	waitReplaced(bob)
	checkOpen(t, list, 1)

	bob.Follower.WaitOutput("msg=alert kind=recovered")
	service.Wait(t, "the status tells of the recovery, and exits with 0", func() bool {
		r := bob.Run("concordat status --wait")
		return r.Code == 0 && strings.Contains(r.Out, "you have not acknowledged")
	})
	began := regexp.MustCompile(`acknowledge DIR ([\d.]+)`).FindStringSubmatch(bob.Follower.Output())[1]
	bob.Run("concordat follow acknowledge follower 2.1").Exits(exitError).PrintsStderr(began)
	bob.Run("concordat follow acknowledge follower " + began).Exits(0)
	bob.Follower.WaitOutput(`msg="alert cleared" kind=recovered`)
	bob.Run("concordat status").Prints("1 time, last at transaction " + began)
}

// Followers get both authorities, and reopen the service with them. An emergency then ends both.
func TestAPowerCutDuringAnOverlap(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob := list[0], list[1]
	old := fixture.File(t, bob.Path("ca_cert.pem"))
	former := fixture.Save(t, "ca_cert.pem", old)
	replace := func(flags string, isDone func(file []byte) bool) {
		line := "concordat gov new set_certificate_authority --vote --output id " + flags
		id := strings.TrimSpace(alice.Run(line).Exits(0).Out)
		bob.Run("concordat gov vote --wait=false " + id).Exits(0)
		for _, o := range list {
			service.Wait(t, o.Name+" has the new authority", func() bool {
				return isDone(fixture.File(t, o.Path("ca_cert.pem")))
			})
		}
	}
	for _, o := range list {
		o.WaitFollowing()
	}
	replace("--until 30d", func(file []byte) bool {
		return bytes.HasPrefix(file, old) && len(keys.SplitCertsPEM(file)) == 2
	})
	bob.Run("concordat status --wait").Exits(0).Prints("a new certificate authority is announced")
	bob.Run("concordat status --url https://" + bob.Address + " --service-cert " + former).
		Prints("and so are you")

	orgs.CutPower(list)
	for _, o := range list {
		o.StartNode()
		o.StartFollower()
	}
	checkOpen(t, list, 1)
	call := "concordat call /node/commit --url https://" + bob.Address + " --service-cert " + former
	bob.Run(call).Exits(0)
	for _, trusted := range []string{former, "ca_cert.pem"} {
		bob.Run("concordat backup run " + t.TempDir() + " --url https://" + bob.Address +
			" --service-cert " + trusted).Exits(0)
	}

	both := fixture.File(t, bob.Path("ca_cert.pem"))
	replace("", func(file []byte) bool { return !bytes.Contains(both, file) })
	bob.Run(call).Fails()
	fixture.Equal(t, len(fixture.File(t, bob.Path("former_ca_cert.pem"))), len(both))
}
