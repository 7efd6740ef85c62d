//go:build integration

package founding

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"concordat/ledger"
	"concordat/node/tools/operate/pods"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// release stands in for the chart and the kubelet. It runs the containers of one organisation as
// processes, each in a volume of its own. tests/kubernetes has the real ones.
type release struct {
	t *testing.T
	// workstation is the organisation's own folder. node and follower work in their volumes.
	workstation, node, follower *orgs.Org
	secret, backup              string
}

func newRelease(t *testing.T, o *orgs.Org) *release {
	r := &release{t: t, workstation: o, secret: t.TempDir(), backup: t.TempDir()}
	r.node, r.follower = r.newVolume(), r.newVolume()
	flags := "--namespace " + o.Name
	if o.Program == "" { // the previous release does not ask
		o.Run("concordat kubernetes export "+flags).Exits(2).
			PrintsStderr("--follower-address", "--no-follower-address")
		flags += " --no-follower-address"
	}
	r.export(flags)
	return r
}

func (r *release) newVolume() *orgs.Org {
	pod := r.workstation.On(r.t)
	pod.Dir = r.t.TempDir()
	pod.LoseHome()
	return pod
}

var secretKey = regexp.MustCompile(`(?m)^  (\S+\.(?:zip|pem)): (\S+)$`)

// export writes the Secret, and mounts it as the kubelet does: read-only, and behind links.
func (r *release) export(flags string) {
	t, o := r.t, r.workstation
	o.Run("concordat kubernetes export " + flags).Exits(0).Prints("kubectl apply")
	version := t.TempDir()
	manifest := string(fixture.File(t, o.Path("kubernetes/secret.yaml")))
	for _, key := range secretKey.FindAllStringSubmatch(manifest, -1) {
		content := fixture.Must(base64.StdEncoding.DecodeString(key[2]))(t)
		fixture.Check(t, os.WriteFile(filepath.Join(version, key[1]), content, 0o440))
		if link := filepath.Join(r.secret, key[1]); !exists(link) {
			fixture.Check(t, os.Symlink("..data/"+key[1], link))
		}
	}
	fixture.Check(t, os.Symlink(version, filepath.Join(r.secret, "..next")))
	fixture.Check(t, os.Rename(filepath.Join(r.secret, "..next"), filepath.Join(r.secret, "..data")))

	for _, part := range []string{pods.NodeKey, pods.FollowerKey} {
		for name, content := range fixture.Must(pods.ReadPart(r.secret, part))(t) {
			for _, key := range []string{"member_privk.pem", "member_enc_privk.pem"} {
				line := bytes.Split(fixture.File(t, o.Path(key)), []byte("\n"))[1]
				fixture.Equal(t, bytes.Contains(content, line), false, name, "has", key)
			}
		}
	}
}

// openToGroup does to a volume what fsGroup does at each start of a pod.
func openToGroup(t *testing.T, pod *orgs.Org) {
	fixture.Check(t, filepath.Walk(pod.Dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		return os.Chmod(path, info.Mode()|0o660)
	}))
}

// prepareNode starts the init container. Its overrides keep the node on loopback.
func (r *release) prepareNode() *orgs.Process {
	openToGroup(r.t, r.node)
	return r.node.Start(fmt.Sprintf(`concordat kubernetes prepare node --secret-dir %s --backup %s `+
		`--overrides '{"network": {"node_to_node_interface": {"bind_address": %q}, `+
		`"rpc_interfaces": {"primary_rpc_interface": {"bind_address": %q}}}}'`,
		r.secret, r.backup, r.node.PeerAddress(), r.node.Address))
}

// startNodeAfter starts the node once its init container has succeeded.
func (r *release) startNodeAfter(prepare *orgs.Process) {
	fixture.Equal(r.t, prepare.WaitExit(), 0, prepare.Output())
	r.node.Node = r.node.Start("concordat node --config=node/config.json --set=consensus.drain_timeout=1h")
}

func (r *release) startNode() { r.startNodeAfter(r.prepareNode()) }

func (r *release) startFollower() {
	openToGroup(r.t, r.follower)
	r.follower.Run("concordat kubernetes prepare follower --secret-dir " + r.secret).Exits(0)
	r.follower.StartFollower()
}

// runJob runs a line in a pod that has no volume.
func (r *release) runJob(line string) fixture.CommandResult {
	pod := r.newVolume()
	pod.Run("concordat kubernetes prepare client --secret-dir " + r.secret).Exits(0)
	return pod.Run(line)
}

// loseNodeVolume stops the node, and leaves it an empty volume.
func (r *release) loseNodeVolume() {
	r.node.Node.Signal(syscall.SIGTERM)
	fixture.Equal(r.t, r.node.Node.WaitExit(), 0)
	r.node = r.newVolume()
}

func awaitAllWell(t *testing.T, all []*release, recoveries uint64) {
	t.Helper()
	awaitOpen(t, all, recoveries, "all is well")
}

func awaitOpen(t *testing.T, all []*release, recoveries uint64, verdict string) {
	t.Helper()
	var workstations []*orgs.Org
	for _, r := range all {
		workstations = append(workstations, r.workstation)
	}
	checkOpen(t, workstations, recoveries)
	awaitStatus(t, workstations[0], verdict, "3 of 3 alive", "needs no person")
}

// pass has Alice and Bob vote for an action, and returns the transaction of the decision.
func pass(all []*release, action string) string {
	id := all[0].workstation.Run("concordat gov new " + action + " --vote --output id").Exits(0).Out
	out := all[1].workstation.Run("concordat gov vote " + strings.TrimSpace(id) + " --url https://" +
		all[0].workstation.Address).Exits(0).Prints("Accepted").Out
	return regexp.MustCompile(`transaction ([\d.]+)`).FindStringSubmatch(out)[1]
}

const voteLine = "concordat join accepted.json --wait"

func foundInPods(t *testing.T) (all []*release) {
	var votes []*orgs.Process
	for i, o := range initMembers(t, "alice", "bob", "carol") {
		line := joinLine(o)
		if i == 0 {
			line = foundLine(o)
		}
		o.Run(line).Exits(0)
		r := newRelease(t, o)
		prepare := r.prepareNode()
		if i == 0 {
			prepare.WaitOutput("this node knows no service")
		}
		r.startFollower()
		all, votes = append(all, r), append(votes, o.Start(voteLine))
		r.startNodeAfter(prepare)
	}
	for i, vote := range votes {
		fixture.Equal(t, vote.WaitExit(), 0, vote.Output())
		all[i].follower.WaitFollowing()
		all[i].follower.Run("concordat follow status").Prints("it signs with its own key")
	}
	// The Secret is older than the service, and status asks for a new one.
	awaitOpen(t, all, 0, "your last export lacks the service's present certificate authority")
	return all
}

func TestThreeOrganisationsInPods(t *testing.T) {
	t.Parallel()
	all := foundInPods(t)
	alice := all[0]
	for _, line := range []string{"up", "follow", "recover start " + alice.backup} {
		alice.workstation.Run("concordat " + line).Exits(exitUsage).PrintsStderr("Kubernetes")
	}
	alice.workstation.Run("concordat node --config node/config.json").Fails()
	alice.workstation.Run("concordat kubernetes prepare follower --secret-dir " + alice.secret).
		Exits(exitUsage).PrintsStderr("a member's own folder")
	fixture.Contains(t, strings.Join(certifiedNames(t, alice.workstation), " "),
		"ledger ledger.alice ledger.alice.svc ledger.alice.svc.cluster.local")
	alice.runJob("concordat backup run " + alice.backup).Exits(0) // by the first Secret

	checkLostFounderVolume(t, all)
	checkDrain(t, all)
	checkAllVolumesLost(t, all)
}

// The previous release exports the Secret. The pods run this version, and prepare their volumes
// from it.
func TestPodsUseTheSecretOfThePreviousRelease(t *testing.T) {
	t.Parallel()
	alice := orgs.New(t, "alice")[0]
	alice.Program = service.ReleasedBinary(t)
	alice.Run("concordat init member alice").Exits(0)
	alice.Run(foundLine(alice) + " --closed --host-data " +
		fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, service.Binary(t))))).Exits(0)
	r := newRelease(t, alice)
	alice.Program, r.node.Program, r.follower.Program = "", "", ""
	prepare := r.prepareNode()
	r.startFollower()
	vote := alice.Start(voteLine)
	r.startNodeAfter(prepare)
	fixture.Equal(t, vote.WaitExit(), 0, vote.Output())
	r.follower.WaitFollowing()
	r.runJob("concordat backup run " + r.backup).Exits(0)
}

func certifiedNames(t *testing.T, o *orgs.Org) []string {
	conn := fixture.Must(tls.Dial("tcp", o.Address, &tls.Config{InsecureSkipVerify: true}))(t)
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].DNSNames
}

// The Secret is still the one with which the service was founded.
func checkLostFounderVolume(t *testing.T, all []*release) {
	alice := all[0]
	test := "concordat status --wait --memory=none --url=https://" + alice.node.Address
	alice.runJob(test).Exits(0)
	alice.loseNodeVolume()
	prepare := alice.prepareNode()
	prepare.WaitOutput("this node knows no service")
	alice.workstation.Run(voteLine).Exits(0)
	fixture.Equal(t, string(fixture.File(t, alice.node.Path("node/instruction"))), "none\n")
	fixture.Equal(t, prepare.HasExited(), false)

	for _, r := range all {
		r.export("")
	}
	fixture.Equal(t, prepare.WaitExit(), 0)
	alice.runJob(test + " --timeout=1s").Fails()
	alice.startNodeAfter(prepare)
	awaitAllWell(t, all, 0)
}

// Two nodes are told to stop at once. One goes, and the other when that one is back.
func checkDrain(t *testing.T, all []*release) {
	first, second := all[1], all[2]
	first.node.Node.Signal(syscall.SIGTERM)
	second.node.Node.Signal(syscall.SIGTERM)
	service.Wait(t, "one node has stopped", func() bool {
		return first.node.Node.HasExited() || second.node.Node.HasExited()
	})
	if !first.node.Node.HasExited() {
		first, second = second, first
	}
	second.node.Node.WaitOutput("waits with its stop")
	pass(all, "trigger_snapshot")
	fixture.Equal(t, second.node.Node.HasExited(), false)
	first.startNode()
	fixture.Equal(t, second.node.Node.WaitExit(), 0)
	fixture.Equal(t, strings.Contains(second.node.Node.Output(), "breaks the quorum"), false)
	second.startNode()

	first.follower.Follower.Kill()
	first.follower.Run("concordat follow status --running --timeout 1s").Fails().
		PrintsStderr("writes no status")
	first.startFollower()
	first.follower.Run("concordat follow status --running").Prints("verified up to")
	first.follower.WaitFollowing()
	awaitAllWell(t, all, 0)
}

func checkAllVolumesLost(t *testing.T, all []*release) {
	alice, bob := all[0], all[1]
	last := pass(all, "trigger_ledger_chunk")
	for _, r := range []*release{bob, alice} {
		r.runJob("concordat backup run " + r.backup).Exits(0)
	}
	for _, r := range all {
		r.node.Node.Kill()
		r.follower.Follower.Kill()
		r.node, r.follower = r.newVolume(), r.newVolume()
	}
	alice.export("--recover")
	for _, r := range all {
		r.startNode()
		r.startFollower()
	}
	alice.node.Node.WaitOutput("the public ledger is read")
	alice.node.Node.Kill() // the instruction outlasts the pod
	alice.startNode()
	alice.node.Node.WaitOutput("the public ledger is read")
	first := alice.workstation.Start("concordat recover approve --yes --accept SilentNodes " + alice.backup)
	bob.workstation.Run("concordat recover approve --yes --accept SilentNodes " + bob.backup).Exits(0).Prints("the service is open")
	fixture.Equal(t, first.WaitExit(), 0)
	awaitAllWell(t, all, 1)
	id := fixture.Must(ledger.ParseTxID(last))(t)
	fixture.Check(t, bob.workstation.Client().WaitCommitted(t.Context(), id))
	fixture.Equal(t, exists(alice.workstation.Path("node")), false, "a second node")
	fixture.Equal(t, exists(alice.node.Path("node/restoring")), false)

	// The Secret still asks for a recovery.
	alice.loseNodeVolume()
	prepare := alice.prepareNode()
	prepare.WaitOutput("out of date: the service answers")
	alice.startNodeAfter(prepare)
	awaitAllWell(t, all, 1)
	alice.runJob("concordat backup run " + alice.backup).Exits(0)
	for _, r := range all {
		r.node.Node.Kill()
	}
	alice.node = alice.newVolume()
	alice.prepareNode().WaitOutput("out of date: the backup has grown")
}
