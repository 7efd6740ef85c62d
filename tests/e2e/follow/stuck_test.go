//go:build integration

package follow

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"concordat/ledger"
	"concordat/ledger/snapshot"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

// expectCommand runs a command, and checks its exit code and words in its output, which it returns.
func (o *organisation) expectCommand(code int, words string, args ...string) string {
	o.Helper()
	got, out := service.Run(o, args...)
	fixture.Equal(o, got, code, args, out)
	fixture.Contains(o, out, words)
	return out
}

// followOnce runs the follower once.
func (o *organisation) followOnce(code int, words, source string) {
	o.Helper()
	o.expectCommand(code, words, append(o.args(source), "--once")...)
}

func (o *organisation) expectStatus(code int, words string) {
	o.Helper()
	o.expectCommand(code, words, "follow", "status", o.file("copy"))
}

// rootsCheckArgs returns the command that holds the newest service against the memory.
func (o *organisation) rootsCheckArgs(s *drill.Service, n *drill.Node) []string {
	return []string{
		"roots", "check", "--url", nodeURL(o.T, n), "--service-cert", s.CertFile(),
		"--memory", o.file("copy"),
	}
}

// refuseThenAcceptLoss checks that the memory refuses the newest service with some words, and
// accepts the loss.
func (o *organisation) refuseThenAcceptLoss(s *drill.Service, n *drill.Node, words string) {
	o.Helper()
	out := o.expectCommand(4, words, o.rootsCheckArgs(s, n)...)
	from := regexp.MustCompile(`--accept-loss ([0-9.]+)`).FindStringSubmatch(out)
	if from == nil {
		o.Fatalf("the refusal names no loss: %s", out)
	}
	o.expectCommand(0, "recorded in", append(o.rootsCheckArgs(s, n), "--accept-loss", from[1])...)
}

// expectFeedThrough checks that the feed is whole, and reaches a transaction.
func (o *organisation) expectFeedThrough(id ledger.TxID) {
	o.Helper()
	_, has := checkFeedComplete(o.T, string(fixture.File(o, o.file("feed"))))[id.String()]
	fixture.Equal(o, has, true, "the feed has", id)
}

// sealedService is a service of one node that sealed its secret, and has stopped.
type sealedService struct {
	*drill.Service
	first *drill.Node
	// unattended lets the next recovery open without members.
	unattended bool
}

// newStoppedSealedService returns such a service with some rules, and an organisation that has
// followed it.
func newStoppedSealedService(t *testing.T, rules ...drill.Action) (*sealedService, *organisation) {
	t.Parallel()
	s := &sealedService{
		Service: drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "", "")),
	}
	sealed := filepath.Join(s.Dir, "sealed")
	s.Adjust = func(config map[string]any) {
		config["attestation"] = map[string]any{"virtual_sealing_key_file": sealed + ".key"}
		service.ConfigObject(config, "output_files")["sealed_ledger_secret_location"] = sealed
		command := service.ConfigObject(config, "command", "recover")
		command["previous_sealed_ledger_secret_location"] = sealed
		if s.unattended {
			address := ports.Address(t)
			command["self_healing_open"] = map[string]any{"addresses": []string{address}}
			service.ConfigObject(config, "network")["rpc_interfaces"] = map[string]any{
				"primary_rpc_interface": map[string]any{"bind_address": address},
			}
		}
		sandbox.ServeFiles(0, config)
	}
	s.first = s.Found()
	s.Pass(s.first, append(rules, drill.App(), s.OpenAction())...)
	s.first.WaitLog("is sealed for this machine")
	writeValues(s.Service, s.first)
	s.first.Stop()
	o := newOrganisation(t, s.Cert, "--uncommitted")
	o.followOnce(0, "verified", s.first.Files().Ledger)
	return s, o
}

// rollBack ends the second service, and recovers the first one again, for members with shares.
func (s *sealedService) rollBack() *drill.Node {
	s.Abort()
	s.Adjust = func(config map[string]any) { sandbox.ServeFiles(0, config) }
	return s.Recover(s.first.Files())
}

// Members reopen the service by their vote alone, because its machine unseals the secret.
func TestAFollowerFollowsARecoveryWithoutShares(t *testing.T) {
	s, o := newStoppedSealedService(t)
	n := s.Recover(s.first.Files())
	s.Pass(n, s.OpenAction())
	s.WaitOpen()
	end := writeValues(s.Service, n)
	o.followOnce(0, "following a service", nodeURL(t, n))
	o.expectFeedThrough(end)
	o.expectStatus(0, "ALERT recovered")
	o.expectCommand(0, "", "ledger", "show", o.file("copy/ledger"), "--governance", "--replay")
	o.expectCommand(1, "the newest recovery began", "follow", "acknowledge", o.file("copy"),
		end.String())
}

// One organisation follows the second service. The follower of another is stopped, and its member
// proposes to open that service. Neither lets the operator go back to the first one.
func TestNoRollbackPastRecoveryWithoutShares(t *testing.T) {
	s, running := newStoppedSealedService(t)
	stopped := newOrganisation(t, s.Cert, "--uncommitted")
	stopped.followOnce(0, "verified", s.first.Files().Ledger)
	fixture.Write(t, stopped.file("key.pem"), s.Members[0].Key)
	propose := func(code int, words string, n *drill.Node) {
		t.Helper()
		fixture.Write(t, stopped.file("open.json"),
			fixture.Encode(t, map[string]any{"actions": []drill.Action{s.OpenAction()}}))
		stopped.expectCommand(code, words, "gov", "propose", stopped.file("open.json"), "--vote",
			"--accept", "SilentNodes",
			"--url", nodeURL(t, n), "--service-cert", s.CertFile(), "--memory",
			stopped.file("copy"),
			"--member-cert", s.File(s.Members[0].Name+"_cert.pem"),
			"--member-key", stopped.file("key.pem"))
	}
	n := s.Recover(s.first.Files())
	propose(0, "the service continues the ledger", n)
	s.Pass(n, s.OpenAction())
	s.WaitOpen()
	writeValues(s.Service, n)
	running.followOnce(0, "following a service", nodeURL(t, n))

	n = s.rollBack()
	running.expectCommand(4, "are missing", running.rootsCheckArgs(s.Service, n)...)
	propose(4, "cannot tell", n)
	s.ReopenWithAnyShares(n)
	running.followOnce(4, "lacks the transactions", nodeURL(t, n))
	running.expectStatus(4, "ALERT turned_back")
	stopped.followOnce(0, "following a service", nodeURL(t, n))
	stopped.expectStatus(3, "if it opened, its transactions are lost")
	stopped.refuseThenAcceptLoss(s.Service, n, "If it did not, nothing is lost")
	stopped.followOnce(0, "verified", nodeURL(t, n))
	stopped.expectStatus(0, "ALERT recovered")
}

// No vote opens the second service, so the follower waits for its certificate. It remembers the
// service all the same.
func TestNoRollbackPastUnattendedRecovery(t *testing.T) {
	s, o := newStoppedSealedService(t, drill.Action{
		Name: "set_service_configuration", Args: map[string]any{"unattended_recovery": true},
	})
	previous := fixture.Save(t, "previous.pem", s.Cert)
	s.unattended = true
	n := s.TryRecover(s.first.Files())
	s.ReadIdentity(n)
	s.WaitOpen()
	writeValues(s.Service, n)
	o.followOnce(3, "members have not opened by vote", nodeURL(t, n))
	const known = "was open and had committed"
	o.expectStatus(3, known)

	n = s.rollBack()
	root := fixture.Save(t, "root.json", fixture.File(t, o.file("copy/memory/root.json")))
	o.expectCommand(4, known, append(o.rootsCheckArgs(s.Service, n), "--memory", root)...)
	o.expectCommand(4, known, "recover", "plan", s.first.Files().Ledger, "--service-cert", previous,
		"--at-least", o.file("copy"))
	s.ReopenWithAnyShares(n)
	end := writeValues(s.Service, n)
	for _, cert := range [][]byte{s.Cert, s.CertHistory[0]} {
		fixture.Write(t, o.file("cert.pem"), cert)
		o.followOnce(4, known, nodeURL(t, n))
		o.expectStatus(4, "ALERT turned_back")
	}
	o.refuseThenAcceptLoss(s.Service, n, known)
	o.followOnce(0, "following a service", nodeURL(t, n))
	o.expectFeedThrough(end)
	o.expectStatus(0, "ALERT recovered")
}

// The service is recovered from a snapshot alone, so no node has the signature at the snapshot. One
// follower ends exactly there, and one has to give up what came after it.
func TestFollowerResumesAfterSnapshotOnlyRecovery(t *testing.T) {
	t.Parallel()
	s, n, further := foundService(t)
	service.Wait(t, "the opening has its snapshot", func() bool {
		files, _ := filepath.Glob(filepath.Join(n.Files().Snapshots, "*.committed"))
		return len(files) > 0
	})
	writeValues(s, n)
	further.followOnce(0, "verified", nodeURL(t, n))
	n.Stop()
	var name snapshot.Name
	for _, file := range fixture.Must(os.ReadDir(n.Files().Snapshots))(t) {
		if other, _ := snapshot.ParseName(file.Name()); other.Seqno > name.Seqno {
			name = other
		}
	}
	exact, before := newOrganisation(t, s.Cert), t.TempDir()
	fixture.Check(t, os.CopyFS(before, os.DirFS(n.Files().Ledger)))
	cutLedger(t, before, name.Seqno)
	exact.followOnce(0, fmt.Sprintf(".%d ", name.Seqno), before)

	n = s.Recover(drill.NodeFiles{Snapshots: n.Files().Snapshots})
	s.ReopenWithAnyShares(n)
	end := writeValues(s, n)
	exact.expectCommand(0, "the service continues the ledger", exact.rootsCheckArgs(s, n)...)
	further.followOnce(4, "lacks the transactions", nodeURL(t, n))
	further.refuseThenAcceptLoss(s, n, fmt.Sprintf(".%d to ", name.Seqno+1))
	for _, o := range []*organisation{exact, further} {
		o.followOnce(0, "following a service", nodeURL(t, n))
		o.expectFeedThrough(end)
		o.expectStatus(0, "ALERT recovered")
		service.Verify(t, s.CertFile(), o.file("copy/ledger"))
	}
}

// cutLedger removes the files after a seqno at which one ends.
func cutLedger(t *testing.T, dir string, last ledger.Seqno) {
	for _, file := range fixture.Must(os.ReadDir(dir))(t) {
		var first ledger.Seqno
		if _, err := fmt.Sscanf(file.Name(), "ledger_%d", &first); err == nil && first > last {
			fixture.Check(t, os.Remove(filepath.Join(dir, file.Name())))
		}
	}
}
