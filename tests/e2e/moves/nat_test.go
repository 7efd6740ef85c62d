//go:build integration

package moves

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/robustness/netproxy"
)

// router forwards an organisation's ports for everybody but the processes in its folder.
type router struct {
	dir   string
	isOff atomic.Bool
}

// newRouter gives the organisation an address on another host of loopback.
func newRouter(t *testing.T, o *orgs.Org, host string) *router {
	r := &router{dir: fixture.Must(filepath.EvalSymlinks(o.Dir))(t)}
	_, port, _ := net.SplitHostPort(o.Address)
	o.Address = net.JoinHostPort(host, port)
	for _, public := range []string{o.Address, o.PeerAddress()} {
		orgs.Forward(t, public, strings.Replace(public, host, "127.0.0.1", 1), r.isDropped)
	}
	return r
}

func (r *router) isDropped(c net.Conn) bool {
	var inside []int
	links, _ := filepath.Glob("/proc/[0-9]*/cwd") // the pattern is well formed
	for _, link := range links {
		if dir, _ := os.Readlink(link); dir == r.dir {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(link))) // it matched digits
			inside = append(inside, pid)
		}
	}
	return r.isOff.Load() || netproxy.IsDialedBy(c, inside)
}

const balancer = "ledger.example.com"

// checkBalancer connects as a client does that came through the load balancer.
func checkBalancer(t *testing.T, o *orgs.Org) {
	t.Helper()
	conn := fixture.Must(tls.Dial("tcp", o.Address, &tls.Config{InsecureSkipVerify: true}))(t)
	defer conn.Close()
	fixture.Check(t, conn.ConnectionState().PeerCertificates[0].VerifyHostname(balancer), o.Name)
}

// No machine reaches its own published address here, and all nodes are behind one load balancer.
func TestSitesBehindNAT(t *testing.T) {
	c := &consortium{T: t, list: orgs.New(t, "alice", "bob", "carol")}
	alice, bob, carol := c.list[0], c.list[1], c.list[2]
	routers := map[*orgs.Org]*router{}
	for _, o := range c.list {
		routers[o] = newRouter(t, o, "127.0.0.2")
		o.Run("concordat init member " + o.Name).Exits(0)
	}
	line := "concordat init service ../*/*.card --threshold 2 --platform virtual"
	for _, o := range c.list {
		line += " --address " + o.Address + " --bind 127.0.0.1 --balancer " + balancer
		o.Run(line + ":443").Exits(2).PrintsStderr("without a port")
		o.Run(line).Exits(0).Prints("its certificate also has " + balancer)
		o.StartUp()
		o.Node.WaitOutput("node started")
		line = "concordat join ../alice/service.invitation --yes --allow virtual"
	}
	for _, o := range c.list {
		o.WaitFollowing()
		checkBalancer(t, o)
	}
	own := " --url https://" + alice.Address
	c.await(alice, "concordat status"+own, "all is well", "3 of 3 alive")
	alice.Run("concordat backup run ../backup" + own).Exits(0)
	doctor := alice.Run("concordat doctor").Prints("the round trip to "+bob.Address+" takes",
		"the round trip to "+carol.Address+" takes")
	fixture.Equal(t, strings.Contains(doctor.Out, alice.Address), false)

	// Bob's new site listens where the old one does, so only the primary can tell the two apart.
	moved := *bob
	newSite := newRouter(t, &moved, "127.0.0.3")
	newSite.isOff.Store(true)
	c.accept(alice, bob.Run("concordat node move "+moved.Address+" --bind 127.0.0.1").Exits(0).Out)
	stop(bob)
	bob.StartUp()
	bob.Node.WaitOutput("this node is part of the service")
	c.await(carol, "concordat status", "bob has to finish the move", "3 of 3 alive")
	stop(bob)
	routers[bob].isOff.Store(true)
	newSite.isOff.Store(false)
	bob.StartUp()
	bob.Node.WaitOutput("so it tries " + moved.Address)
	bob.Address = moved.Address
	bob.Node.WaitOutput("this node is part of the service")
	c.await(bob, "concordat status --url https://"+bob.Address, "all is well", "3 of 3 alive")
	checkBalancer(t, bob)

	// Without node/, as under systemd, the follower's copy tells where the node is bound, and the
	// seat which names it had.
	fixture.Check(t, os.Rename(carol.Path("node/config.json"), carol.Path("config.json")))
	carol.Run("concordat gov members --url https://" + carol.Address).Exits(0)
	stop(carol)
	fixture.Check(t, os.RemoveAll(carol.Path("node")))
	carol.Run("concordat join https://" + alice.Address).Exits(0)
	fixture.Contains(t, fixture.File(t, carol.Path("node/config.json")), "dNSName:"+balancer)
}
