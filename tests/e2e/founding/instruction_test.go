//go:build integration

package founding

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
)

func instructionOf(t *testing.T, o *orgs.Org) string {
	return string(fixture.File(t, o.Path("node/instruction")))
}

// copyNode returns a server that has a copy of an organisation's node/, as for systemd.
func copyNode(t *testing.T, o *orgs.Org) *orgs.Org {
	server := o.On(t)
	server.Dir = t.TempDir()
	fixture.Check(t, exec.Command("cp", "-r", o.Path("node"), server.Dir).Run())
	return server
}

func TestAFolderFoundsOneService(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	alice.Run(foundLine(alice)).Exits(0)
	fixture.Equal(t, instructionOf(t, alice), "found\n")
	server := copyNode(t, alice)
	server.StartNode()
	alice.Run("concordat join service.invitation --wait").Exits(0)
	server.Node.Kill()

	for _, name := range []string{"ledger", "state", "service_cert.pem"} {
		fixture.Check(t, os.RemoveAll(server.Path("node/"+name)))
	}
	for _, o := range []*orgs.Org{server, copyNode(t, alice)} {
		fixture.Equal(t, instructionOf(t, o), "none\n")
		o.StartNode()
		o.Node.WaitOutput("founds no second service")
		o.Node.Kill()
	}
}

// Alice and Bob both prepare a recovery. Their nodes start as a unit starts them, with no flags.
func TestNodesObeyTheInstructionToRecoverOnce(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob, carol := list[0], list[1], list[2]
	orgs.CutPower(list)
	for _, o := range []*orgs.Org{alice, bob} {
		o.Run("concordat recover start follower --no-start").Exits(0).Prints("at its next start")
		fixture.Contains(t, instructionOf(t, o), "recover\n-----BEGIN CERTIFICATE")
	}
	instruction := instructionOf(t, alice)
	alice.StartNode()
	alice.Node.WaitOutput("the public ledger is read")
	first := alice.Start("concordat recover approve --yes --accept SilentNodes")
	bob.Run("concordat recover approve --yes --accept SilentNodes").Exits(0).Prints("the service is open")
	fixture.Equal(t, first.WaitExit(), 0)
	bob.StartNode() // it finds the open service
	carol.StartNode()
	for _, o := range list {
		o.StartFollower()
	}
	checkOpen(t, list, 1)
	awaitStatus(t, bob, "3 of 3 alive", "needs no person")
	fixture.Equal(t, instructionOf(t, alice)+instructionOf(t, bob), "none\nnone\n")

	// The power has failed between the opening and the end of the instruction.
	for _, o := range list {
		o.WaitFollowing()
		o.Node.Signal(syscall.SIGSTOP)
	}
	for _, o := range list {
		o.Node.Kill()
	}
	fixture.Write(t, alice.Path("node/instruction"), []byte(instruction))
	for _, o := range list {
		o.StartNode()
	}
	checkOpen(t, list, 2)
	fixture.Equal(t, instructionOf(t, alice), "none\n")
}

// The charts up to 0.7.0 could found a service without seats, for three nodes of one operator.
func TestARestartBeforeTheOpeningLeavesNoDeadVoter(t *testing.T) {
	t.Parallel()
	list := orgs.New(t, "alice", "second", "third")
	alice := list[0]
	alice.Run("concordat init member alice").Exits(0)
	alice.Run(foundLine(alice)).Exits(0)
	const line = "concordat node --config node/config.json --set 'command.start.operator_certificate_files=[]'"
	start := func(o *orgs.Org) {
		o.Node = o.Start(line + " --set command.join.target_rpc_address=" + alice.Address +
			fmt.Sprintf(` --set 'network.node_to_node_interface={"bind_address": %q}'`, o.PeerAddress()) +
			fmt.Sprintf(` --set 'network.rpc_interfaces={"main": {"bind_address": %q}}'`, o.Address))
	}
	for _, o := range list[1:] {
		o.Dir = copyNode(t, alice).Dir
	}
	start(alice)
	alice.Node.WaitOutput("node started")
	for _, o := range list[1:] {
		fixture.Write(t, o.Path("node/service_cert.pem"), fixture.File(t, alice.Path("node/service_cert.pem")))
		start(o)
		o.Node.WaitOutput("this node is part of the service")
	}
	third := list[2]
	third.Node.Signal(syscall.SIGTERM)
	third.Node.WaitExit()
	start(third)
	third.Node.WaitOutput("this node is part of the service")
	const trusted = " --service-cert node/service_cert.pem --profile none" +
		" --reader-key operator_privk.pem"
	awaitOutput(t, alice, "concordat status --url https://"+alice.Address+trusted, "3 of 3 alive")
}
