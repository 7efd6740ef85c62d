//go:build integration

// Package moves takes the nodes of a founded service to other addresses.
package moves

import (
	"errors"
	"flag"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"concordat/ledger"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

var long = flag.Bool("long", false, "also cut the power after each step")

func TestMain(m *testing.M) { service.Main(m) }

// consortium has three organisations, and a free address for each under another name of the host.
type consortium struct {
	*testing.T
	list  []*orgs.Org
	spare []string
}

func found(t *testing.T) *consortium {
	all := orgs.New(t, "alice", "bob", "carol", "first", "second", "third")
	c := &consortium{T: t, list: all[:3]}
	for i, o := range c.list {
		o.UsesUp = true
		c.spare = append(c.spare, strings.Replace(all[3+i].Address, "127.0.0.1", "localhost", 1))
	}
	orgs.Found(t, orgs.By(c.list...))
	return c
}

// await repeats a line until it prints all parts.
func (c *consortium) await(o *orgs.Org, line string, parts ...string) {
	c.Helper()
	service.RetryUntil(c, line+" prints "+strings.Join(parts, ", "), func() error {
		r := o.Run(line)
		for _, part := range parts {
			if !strings.Contains(r.Out, part) {
				return errors.New(r.Out + r.Errs)
			}
		}
		return nil
	})
}

// accept casts the deciding vote on the proposal in an output, and waits until all nodes know.
func (c *consortium) accept(voter *orgs.Org, output string) {
	c.Helper()
	id := regexp.MustCompile(`(?m)^[0-9a-f]{64}`).FindString(output)
	c.await(voter, "concordat gov diff "+id, "It keeps its seat until it starts there")
	out := voter.Run("concordat gov vote " + id).Exits(0).Prints("Accepted").Out
	tx := regexp.MustCompile(`transaction ([\d.]+)`).FindStringSubmatch(out)[1]
	for _, o := range c.list {
		id := fixture.Must(ledger.ParseTxID(tx))(c)
		fixture.Check(c, o.Client().WaitCommitted(c.Context(), id))
	}
}

func stop(o *orgs.Org) {
	o.Node.Signal(syscall.SIGTERM)
	o.Node.WaitExit()
}

// cutPower starts some organisations again, and waits for their nodes. The short form does nothing.
func (c *consortium) cutPower(returning ...*orgs.Org) {
	c.Helper()
	if !*long {
		return
	}
	for _, o := range c.list {
		o.Node.Kill()
	}
	for _, o := range c.list {
		service.Wait(c, "the node has ended", func() bool {
			return o.Client().GetJSON(c.Context(), "/node/commit", new(any)) != nil
		})
	}
	for _, o := range returning {
		o.StartUp()
	}
	alive := map[int]string{2: "2 of 2 alive", 3: "3 of 3 alive"}[len(returning)]
	c.await(returning[0], "concordat status", "Service:      open", alive)
}

// arrive waits until an organisation's node has its seat at the spare address.
func (c *consortium) arrive(i int) {
	c.Helper()
	o := c.list[i]
	o.Address = c.spare[i]
	o.Node.WaitOutput("this node is part of the service")
	c.await(o, "concordat status", "all is well", "3 of 3 alive")
	c.await(c.list[0], "concordat gov nodes --profile laptop --reader-key operator_privk.pem",
		"Trusted  "+o.Address+"  "+o.Name)
}

func TestAllNodesMove(t *testing.T) {
	c := found(t)
	alice, bob, carol := c.list[0], c.list[1], c.list[2]
	// This profile has one seed, and no follower.
	laptop := *alice
	laptop.Dir = t.TempDir()
	laptop.Run("concordat login laptop --url https://" + alice.Address + " --service-cert " +
		alice.Path("ca_cert.pem")).Exits(0)
	for args, want := range map[string]string{
		carol.Address: "is the address of another node", bob.Address: "already",
		"0.0.0.0:8000": "want the HOST:PORT", "--cancel": "no accepted move",
	} {
		bob.Run("concordat node move " + args).Fails().PrintsStderr(want)
	}

	steps := manual.Read(t, "NODES.md").Section(t, "## Move a node").
		Replace("127.0.0.1:8001", bob.Address, "new.example.com:8000", c.spare[1]).Steps()
	_, proposed := orgs.RunStep(t, c.list, steps[0])
	c.accept(alice, proposed)
	c.cutPower(c.list...)
	c.await(carol, "concordat status", "bob has to finish the move", "3 of 3 alive")
	stop(bob)
	c.await(carol, "concordat status", "bob's node is silent")
	orgs.RunStep(t, []*orgs.Org{bob}, steps[1])
	c.cutPower(c.list...)
	c.arrive(1)

	if *long { // a recovery may drop the proposal, and leaves the node where it is
		carol.Run("concordat node move " + c.spare[2]).Exits(0)
		c.cutPower(c.list...)
	}
	for _, i := range []int{2, 0} {
		o := c.list[i]
		c.accept(bob, o.Run("concordat node move "+c.spare[i]).Exits(0).Out)
		stop(o)
		c.cutPower(bob, c.list[2-i])
		o.StartUp()
		c.arrive(i)
	}

	// No seed is left. Bob's follower has learnt the last address while it ran.
	bob.Follower.WaitOutput(`new source" source=https://` + alice.Address)
	c.cutPower(c.list...)
	bob.Run("concordat backup run ../backup").Exits(0)
	stop(bob)
	bob.Run("concordat ledger show follower/ledger --governance --replay --service-cert ca_cert.pem").
		Exits(0).Prints("asks to join", "took the seat of carol's node", "bob's operator")
	bob.Run("concordat follow --into copy --once --feed - --kind governance").
		Prints(`"title":"alice's node`, `":"alice"}`, "at "+alice.Address)
}
