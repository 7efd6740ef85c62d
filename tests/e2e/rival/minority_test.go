//go:build integration

package rival

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"concordat/node/cluster/boot"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/robustness/disk"
	"concordat/tests/service"
)

func isReady(t *testing.T, o *orgs.Org) bool {
	c := o.Client()
	defer c.Close()
	time.Sleep(200 * time.Millisecond)
	a, err := c.Do(t.Context(), http.MethodGet, "/node/ready/app", nil, nil)
	return err == nil && a.Err() == nil
}

// checkDecides waits until two organisations serve, and lets them pass a proposal.
func checkDecides(t *testing.T, first, second *orgs.Org) {
	service.Wait(t, "both nodes serve", func() bool { return isReady(t, first) && isReady(t, second) })
	at := " --url https://" + first.Address
	id := first.Run("concordat gov new trigger_snapshot --vote --output id" + at).Exits(0).Out
	second.Run("concordat gov vote " + strings.TrimSpace(id) + at).Exits(0).Prints("Accepted")
}

func TestARestartBesideAStuckBackupNeedsNoPerson(t *testing.T) {
	t.Parallel()
	var stuck *disk.Disk
	list := orgs.Found(t, orgs.WithStart(func(o *orgs.Org) {
		if o.Name != "carol" {
			o.Boot()
			return
		}
		o.StartNodeWith(func(cmd *exec.Cmd) (err error) {
			stuck, err = disk.Start(cmd)
			return err
		})
		o.StartFollower()
	}))
	alice, bob := list[0], list[1]
	alice.Run("concordat status --wait").Exits(0)
	stuck.Slow(time.Hour)
	bob.Node.Kill()
	bob.StartNode()
	service.Wait(t, "the primary is not ready", func() bool { return !isReady(t, alice) })
	alice.Node.WaitOutput("a quorum of seats waits")
	checkDecides(t, alice, bob)
}

func TestAStrangerAtTheFoundersAddressBlocksNoRecovery(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	list[0].Run("concordat status --wait").Exits(0)
	orgs.CutPower(list)
	stranger := httptest.NewUnstartedServer(http.HandlerFunc(
		func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(boot.Answer{
				Node: "stranger", Phase: boot.Open, Service: "other", Recoveries: 9, HasPrimary: true,
			})
		}))
	fixture.Check(t, stranger.Listener.Close())
	stranger.Listener = fixture.Must(net.Listen("tcp", list[0].Address))(t)
	stranger.StartTLS()
	defer stranger.Close()
	bob, carol := list[1], list[2]
	bob.Boot()
	carol.Boot()
	checkDecides(t, bob, carol)
	fixture.Contains(t, bob.Node.Output()+carol.Node.Output(), "cannot verify")
	fixture.Equal(t, strings.Contains(bob.Node.Output(), "service_certificate_file"), false)
}
