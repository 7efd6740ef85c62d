package founding

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Alice's follower loses its state, and Bob's also gets the old certificate back. Carol's stays
// down, so both are needed. The recovery then reaches people, and holds up no script.
func TestAPowerCutAfterANewAuthority(t *testing.T) {
	t.Parallel()
	list, _ := orgs.Found(t)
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
