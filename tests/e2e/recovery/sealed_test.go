//go:build integration

package recovery

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

// sealingMachine is where nodes seal their ledger secrets: each in a folder of its own, all under
// one key.
type sealingMachine struct {
	key string
	// previous is the folder from which a recovering node unseals, "" for none. healing are the
	// addresses of all nodes that recover without members, and own is the address of this node.
	previous string
	healing  []string
	own      string
	failover string // how long a node waits for the others; "" means a minute
	minority bool   // then the node continues without them
	// hasNewKey: the nodes have sealing_recovery, as in a file of CCF 7.
	hasNewKey bool
}

// useNewKey replaces the older keys. A node in a new folder still names that of the old secrets.
func (m *sealingMachine) useNewKey(config, command map[string]any) {
	location := func(address string) map[string]any {
		return map[string]any{"name": "node at " + address, "address": address}
	}
	section := map[string]any{"location": location(m.own)}
	if command["self_healing_open"] != nil {
		var expected []any
		for _, address := range m.healing {
			expected = append(expected, location(address))
		}
		section["recovery_decision_protocol"] = map[string]any{
			"expected_locations": expected, "failover_timeout": m.failover,
			"message_retry_timeout": "50ms",
		}
	}
	config["sealing_recovery"] = section
	delete(command, "self_healing_open")
	delete(service.ConfigObject(config, "output_files"), "sealed_ledger_secret_location")
}

func (m *sealingMachine) adjust(config map[string]any) {
	config["attestation"] = map[string]any{"virtual_sealing_key_file": m.key}
	service.ConfigObject(config, "output_files")["sealed_ledger_secret_location"] = "sealed"
	command, ok := config["command"].(map[string]any)["recover"].(map[string]any)
	if !ok { // a joining node may have parts of an earlier configuration
		command = map[string]any{}
		config["command"].(map[string]any)["recover"] = command
	}
	if m.previous != "" {
		command["previous_sealed_ledger_secret_location"] = m.previous
	}
	if ok && m.healing != nil {
		command["self_healing_open"] = map[string]any{
			"addresses": m.healing, "failover_timeout": cmp.Or(m.failover, "60s"),
			"without_majority": m.minority,
		}
	}
	if m.hasNewKey {
		m.useNewKey(config, command)
	}
	if m.own != "" {
		service.ConfigObject(config, "network")["rpc_interfaces"] =
			map[string]any{"primary_rpc_interface": map[string]any{"bind_address": m.own}}
	}
}

// newSealingConsortium returns a consortium whose nodes seal their secrets.
func newSealingConsortium(t *testing.T, threshold int,
	roles ...string) (*drill.Service, *sealingMachine) {
	s := newConsortium(t, threshold, roles...)
	m := &sealingMachine{key: filepath.Join(s.Dir, "machine.key")}
	s.Adjust = m.adjust
	return s, m
}

// killedSealedService is a service of one node that had sealed its secret before it was killed.
// Its members had passed these actions.
func killedSealedService(t *testing.T,
	actions ...drill.Action) (*drill.Service, *sealingMachine, *drill.Node) {
	s, m := newSealingConsortium(t, 1, "", "")
	first := openService(s, 1)
	for _, action := range actions {
		s.Pass(first, action)
	}
	s.WriteValues(first, 5)
	m.previous = waitSealed(t, first, 1)
	s.KillAll()
	return s, m, first
}

var unattended = drill.Action{
	Name: "set_service_configuration", Args: map[string]any{"unattended_recovery": true},
}

// waitSealed waits until a node has sealed some number of secrets, and returns the folder.
func waitSealed(t *testing.T, n *drill.Node, want int) string {
	t.Helper()
	dir := filepath.Join(n.Dir, "sealed")
	service.Wait(t, fmt.Sprintf("%s has %d secrets", dir, want), func() bool {
		files, err := filepath.Glob(filepath.Join(dir, "*.sealed.json"))
		return err == nil && len(files) == want
	})
	return dir
}

// TestWithoutShares: if a machine had sealed the ledger secret, the members' vote is enough, also
// after a rekey, and again after that. A machine that cannot unseal reports the reason, and members
// can still use their shares.
func TestWithoutShares(t *testing.T) {
	s, m := newSealingConsortium(t, 2, "", "", "")
	first := openService(s, 1)
	s.WriteValues(first, 8)
	before := waitSealed(t, first, 1)
	old := filepath.Join(s.Dir, "old")
	fixture.Check(t, os.CopyFS(old, os.DirFS(before)))
	s.Pass(first, rekey)
	s.WriteValues(first, 8)
	m.previous = waitSealed(t, first, 2)
	s.KillAll()

	n := s.Recover(first.Files())
	s.Pass(n, s.OpenAction())
	s.WaitOpen()
	s.CheckLatestValues(n)
	s.WriteValues(n, 4)
	m.previous = waitSealed(t, n, 1)
	s.KillAll()

	n = s.Recover(n.Files())
	s.Pass(n, s.OpenAction())
	s.WaitOpen()
	s.CheckLatestValues(n)
	s.WriteValues(n, 4)
	waitSealed(t, n, 1)
	s.KillAll()

	refused := func(why string) {
		t.Helper()
		n = s.Recover(n.Files())
		s.Reopen(n, s.Members[0], s.Members[2])
		fixture.Contains(t, n.Log(), why, "members submit their shares instead")
		s.CheckLatestValues(n)
		s.WriteValues(n, 2)
		waitSealed(t, n, 1)
		s.KillAll()
	}
	m.previous = old
	refused("has those from [1]")
	m.previous, m.key = filepath.Join(n.Dir, "sealed"), filepath.Join(s.Dir, "other_machine.key")
	refused("cannot be unsealed here")
	s.Verify(n.Files().Ledger)
}

// Somebody who has the service's key, but not its newest ledger secret, can sign a ledger but not
// seal one. With the true ledger, a node that joined the recovery can also unseal, once it is the
// primary.
func TestNoUnsealingForForgedLedger(t *testing.T) {
	s, _, first := killedSealedService(t)
	forged := filepath.Join(s.Dir, "forged")
	fixture.Check(t, os.CopyFS(forged, os.DirFS(first.Files().Ledger)))
	breakLastSeal(t, forged)
	n := s.Recover(drill.NodeFiles{Ledger: forged})
	s.VoteToOpen(n)
	fixture.Contains(t, n.Log(), "forged or damaged, and nobody gets the secrets")
	share := fixture.Must(s.Members[0].Share(n))(t)
	fixture.Fails(t, fixture.Err(s.Members[0].Submit(n, share)),
		"Failed to initiate private recovery.", "a member's share")
	s.Abort()

	n = s.Recover(first.Files())
	for range 2 {
		s.Add(n, drill.NodeFiles{})
	}
	n.Kill()
	n = s.Leader()
	s.Pass(n, s.OpenAction())
	s.WaitOpen()
	s.CheckLatestValues(n)
}

// The operator recovers with a manipulated program, which can write anything into the tables, and
// adds nodes that can unseal. These do not, and leave the recovery to the members' shares.
func TestNoUnsealingForOtherCode(t *testing.T) {
	s, _, first := killedSealedService(t)
	genuine := s.Binary
	s.Binary = otherProgram(t, genuine)
	his := s.Recover(first.Files())
	s.Binary = genuine
	for range 2 {
		s.Add(his, drill.NodeFiles{})
	}
	his.Kill()
	n := s.Leader()
	s.VoteToOpen(n)
	fixture.Contains(t, n.Log(), "vouches for how this recovery began")
	s.SubmitOwn(s.Members[0], n)
	s.WaitOpen()
	s.CheckLatestValues(n)
}

// breakLastSeal changes the tag of the last signature transaction, which nothing public covers.
func breakLastSeal(t *testing.T, dir string) {
	t.Helper()
	files := fixture.Must(chunk.OpenDir(dir))(t)
	var last chunk.Item
	if err := files.Walk(1, func(it chunk.Item) error {
		if bytes.Contains(it.Raw, []byte(tables.SignaturesTable)) {
			last = it
		}
		return nil
	}); err != nil && !errors.Is(err, chunk.ErrTorn) {
		t.Fatal(err)
	}
	b := fixture.File(t, last.File)
	b[last.Offset+ledger.HeaderSize] ^= 1
	fixture.Write(t, last.File, b)
}

// TestWithoutMembers: members allowed it before the disaster. Of two nodes the one with the longer
// ledger opens the service, and the other one logs what to do with it.
func TestWithoutMembers(t *testing.T) {
	s, m, first := killedSealedService(t)

	addresses := []string{ports.Address(t), ports.Address(t)}
	slices.Sort(addresses)
	m.healing, m.own = addresses[:1], addresses[0]
	n := s.Recover(first.Files())
	if status, _ := n.Status(); status != "Recovering" ||
		!strings.Contains(n.Log(), "members have not allowed") {
		t.Errorf("nobody allowed it, and the service is %s:\n%s", status, n.Log())
	}
	s.Pass(n, s.OpenAction())
	s.WaitOpen()
	shorter := filepath.Join(s.Dir, "shorter")
	s.Pass(n, unattended)
	s.WriteValues(n, 5)
	m.previous = waitSealed(t, n, 1)
	n.CopyLedger(shorter)
	s.WriteValues(n, 5)
	s.KillAll()

	m.healing, m.own = addresses, addresses[1]
	loser := s.TryRecover(drill.NodeFiles{Ledger: shorter})
	m.own = addresses[0]
	winner := s.TryRecover(n.Files())
	if said := loser.WaitFailure(); !strings.Contains(said,
		addresses[0]+" goes on with the service") ||
		!strings.Contains(said, "command Join") {
		t.Errorf("the node with the shorter ledger says: %s", said)
	}
	s.ReadIdentity(winner)
	s.WaitOpen()
	s.CheckLatestValues(winner)
	s.WriteValues(winner, 3)
	s.VerifyWrites(winner, s.Written(), findPython(t))
	winner.Stop()
	// The node keeps its vote beside the ledger's files, where the package ccf accepts no other.
	fixture.Check(t, os.Remove(filepath.Join(winner.Files().Ledger, "self-healing-vote.json")))
	auditLedgers(s, t, winner)
}

// TestWithoutMajority: the other machine is gone for good, and the operator lets this one go on.
func TestWithoutMajority(t *testing.T) {
	s, m, first := killedSealedService(t, unattended)
	m.own = ports.Address(t)
	m.healing, m.failover, m.minority = []string{m.own, ports.Address(t)}, "1s", true
	n := s.TryRecover(first.Files())
	s.ReadIdentity(n)
	s.WaitOpen()
	s.CheckLatestValues(n)
}

// TestUnattendedOpeningWaitsToBePrimary: nodes joined while this one waited for others, and one of
// them is primary when this one wants to open the service. It waits until it is primary again, and
// members may still be faster.
func TestUnattendedOpeningWaitsToBePrimary(t *testing.T) {
	s, m, first := killedSealedService(t, unattended)
	lost := first.Files()
	lost.Identity = s.Cert
	m.healing = []string{ports.Address(t), ports.Address(t)}
	slices.Sort(m.healing) // of equal ledgers, the one at the first address is elected
	m.own = m.healing[0]
	n := s.Recover(lost)
	m.own = ""
	s.Add(n, drill.NodeFiles{})
	s.Add(n, drill.NodeFiles{})
	for s.Leader() == n {
		n.Pause(4 * time.Second)
	}
	// The election has no quorum until this node starts, however long the steps above take.
	m.own = m.healing[1]
	voter := s.TryRecover(lost)
	n.WaitLog("another node leads now")
	voter.Kill()
	s.Pass(s.Leader(), s.OpenAction())
	s.WaitOpen()
	for _, n := range s.Live() {
		s.CheckLatestValues(n)
	}
	fixture.Equal(t, len(s.Live()), 3, "of 3 nodes live")
}
