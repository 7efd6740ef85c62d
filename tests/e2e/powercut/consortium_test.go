//go:build integration

package powercut

import (
	"crypto/tls"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// consortium is the service of docs/DEPLOY.md, with an application and its clients.
type consortium struct {
	*testing.T
	orgs []*orgs.Org
	// clients has one for each node. They trust only authority, the first ca_cert.pem.
	clients   []*client.Client
	authority string
	load      *load
	// first is a transaction of the first service, and firstReceipt the receipt that it gave.
	first        ledger.TxID
	firstReceipt string
	started      time.Time // when nodes last started
}

func newOrgs(t *testing.T) []*orgs.Org { return orgs.New(t, "alice", "bob", "carol") }

func found(t *testing.T) *consortium { return foundWith(t, newOrgs(t)) }

func foundWith(t *testing.T, list []*orgs.Org) *consortium {
	c := &consortium{T: t, orgs: list}
	orgs.Found(t, orgs.By(list...))
	alice, bob := c.orgs[0], c.orgs[1]
	c.authority = fixture.Save(t, "ca_cert.pem", fixture.File(t, alice.Path("ca_cert.pem")))
	for _, o := range c.orgs {
		c.clients = append(c.clients, o.Client())
	}
	id := alice.Run("concordat gov new set_js_app --vote --output id --app " +
		service.WriteApp(t, endpoints, module)).Exits(0).Out
	bob.Run("concordat gov vote " + strings.TrimSpace(id)).Exits(0)
	c.load = startLoad(t, c.clients)
	c.first = c.load.waitCommits(t)
	c.firstReceipt = c.fetchReceipt(c.first)
	return c
}

func (c *consortium) signalNodes(s syscall.Signal) {
	for _, o := range c.orgs {
		o.Node.Signal(s)
	}
}

// cut is kill -9 of all nodes at once.
func (c *consortium) cut() {
	c.signalNodes(syscall.SIGKILL)
	for _, o := range c.orgs {
		o.Node.Kill()
	}
}

// start runs the nodes' lines again.
func (c *consortium) start(list ...*orgs.Org) {
	c.started = time.Now()
	for _, o := range list {
		o.StartNode()
	}
}

// poll repeats a step that asks a node. It pauses, because a failure may cost a TLS handshake.
func (c *consortium) poll(what string, step func() error) {
	c.Helper()
	service.RetryUntil(c, what, func() error {
		err := step()
		if err != nil {
			time.Sleep(writeInterval())
		}
		return err
	})
}

// checkOpen returns nil if a node serves the application, in a group of so many trusted nodes.
func (c *consortium) checkOpen(node *client.Client, size int) error {
	info, err := node.ServiceInfo(c.Context())
	if err != nil {
		return err
	} else if info.Status != "Open" {
		return fmt.Errorf("the service is %s", info.Status)
	}
	nodes, err := node.Machines(c.Context())
	if err != nil {
		return err
	}
	trusted := 0
	for _, n := range nodes {
		if n.Status == "Trusted" {
			trusted++
		}
	}
	if trusted != size {
		return fmt.Errorf("%d nodes are trusted, want %d", trusted, size)
	}
	return node.GetJSON(c.Context(), "/app/values", new(any))
}

// waitOpen waits for the first nodes, and logs how long they took. That should be below 30 s on an
// idle machine.
func (c *consortium) waitOpen(size int) {
	c.Helper()
	for i, node := range c.clients[:size] {
		c.poll("the node of "+c.orgs[i].Name+" is open", func() error {
			return c.checkOpen(node, size)
		})
	}
	c.Logf("open with %d nodes after %.1f s", size, time.Since(c.started).Seconds())
}

// checkWell demands all that a power cut must leave, without any person acting.
func (c *consortium) checkWell() {
	c.Helper()
	c.waitOpen(len(c.orgs))
	count, newest := c.load.checkValues(c.T, c.clients)
	c.verifyReceipt(c.firstReceipt, c.first)
	c.verifyReceipt(c.fetchReceipt(c.first), c.first)
	c.verifyReceipt(c.fetchReceipt(newest), newest)
	for _, o := range c.orgs {
		c.waitRemembered(o, newest)
		c.poll("the status of "+o.Name+" is well", func() error { return c.checkStatus(o) })
	}
	c.Logf("all is well after %.1f s, with %d commits", time.Since(c.started).Seconds(), count)
}

func (c *consortium) checkStatus(o *orgs.Org) error {
	r := o.Run("concordat status")
	isWell := r.Code == 0 && strings.Contains(r.Out, "open, and all is well")
	if !isWell || !strings.Contains(r.Out, "3 of 3 alive") {
		return fmt.Errorf("it exits with %d:\n%s", r.Code, r.Out)
	}
	return nil
}

func (c *consortium) fetchReceipt(id ledger.TxID) string {
	c.Helper()
	return fixture.Save(c, "receipt.json", fixture.Must(c.clients[0].Receipt(c.Context(), id))(c))
}

func (c *consortium) verifyReceipt(path string, id ledger.TxID) {
	c.Helper()
	c.orgs[0].Run(fmt.Sprintf("concordat receipt verify %s --service-cert %s --transaction %s",
		path, c.authority, id)).Exits(0)
}

func followerStatus(o *orgs.Org) (*memdir.Status, error) {
	return memdir.In(o.Path("follower")).Status()
}

func refusalOf(successor string) string {
	return fmt.Sprintf("the recovered service %.8s is not approved", successor)
}

// refuses reports whether a follower's status refuses a successor, and has such an alert.
func refuses(o *orgs.Org, successor string, kind alert.Kind) bool {
	s, err := followerStatus(o)
	return err == nil && strings.Contains(s.Recovery, refusalOf(successor)) &&
		slices.ContainsFunc(s.Alerts, func(a alert.Alert) bool { return a.Kind == kind })
}

// waitRemembered waits until a follower remembers a transaction, and has no alert.
func (c *consortium) waitRemembered(o *orgs.Org, id ledger.TxID) {
	c.Helper()
	service.RetryUntil(c, fmt.Sprintf("the follower of %s remembers %s", o.Name, id), func() error {
		s, err := followerStatus(o)
		if err != nil {
			return err
		}
		if root, _ := ledger.ParseTxID(s.Remembered); root.Seqno < id.Seqno || len(s.Alerts) > 0 {
			return fmt.Errorf("it remembers %q, with the alerts %v", s.Remembered, s.Alerts)
		}
		return nil
	})
}

// fetchApprovals asks Alice's node, which no authority has certified yet.
func (c *consortium) fetchApprovals() (s witness.ApprovalStatus, err error) {
	ctx := client.WithReaders(c.Context(), slices.Values([]*tls.Certificate{c.orgs[0].Identity()}))
	err = client.GetUnverifiedJSON(ctx, "https://"+c.orgs[0].Address, "/gov/recovery/approvals", &s)
	return s, err
}

// waitReady waits for a successor that lacks only approvals, and has so many.
func (c *consortium) waitReady(approvals int) (s witness.ApprovalStatus) {
	c.Helper()
	c.poll("a successor is ready", func() (err error) {
		if s, err = c.fetchApprovals(); err == nil && (!s.Ready || len(s.Approved) != approvals) {
			err = fmt.Errorf("it has %d approvals, want %d: %s", len(s.Approved), approvals, s.WaitingFor)
		}
		return err
	})
	return s
}

// audit ends all processes, and checks the copies of a node and a follower as an auditor does. It
// returns the history of governance.
func (c *consortium) audit() (history string) {
	c.Helper()
	alice, bob := c.orgs[0], c.orgs[1]
	c.load.stop()
	c.waitRemembered(bob, c.load.newest)
	bob.Follower.Signal(os.Interrupt)
	bob.Follower.WaitExit()
	c.cut()
	for _, dir := range []string{alice.Path("node/ledger"), bob.Path("follower/ledger")} {
		args := dir + " --service-cert " + c.authority
		// At the cut, Alice's follower may have been ahead of both copies.
		alice.Run("concordat ledger verify --at-least none " + args).Exits(0)
		history = alice.Run("concordat ledger show --governance --replay --output json " + args).
			Exits(0).Out
	}
	return history
}
