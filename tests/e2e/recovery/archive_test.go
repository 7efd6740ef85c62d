//go:build integration

package recovery

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"concordat/node/storage/snapshots"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The manual's steps, on a node whose old files are only in the archive. The follower's root is in
// those. The second recovery has only a snapshot of the first service.
func TestRecoveriesWithAnArchive(t *testing.T) {
	t.Parallel()
	s, backup := newApprovingService(t), t.TempDir()
	s.follow()
	n, seen := s.first, s.first.Commit().Seqno
	s.Pass(n, drill.Action{Name: "trigger_ledger_chunk"})
	s.Pass(n, drill.Action{Name: "trigger_snapshot"})
	service.Wait(t, "there is a snapshot after the follower's root", func() bool {
		name, _, _ := (&snapshots.Files{Dir: n.Files().Snapshots}).Newest(seen)
		return name.Committed
	})
	s.WriteValues(n, 1)
	runExpecting(t, 0, "backup", "run", backup, "--url", fixture.Must(n.URL())(t),
		"--service-cert", s.ca)
	n.Kill()
	for n.OldestFile().First <= seen {
		fixture.Check(t, os.Remove(filepath.Join(n.Files().Ledger, n.OldestFile().String())))
	}
	gateway, _ := s.ServeBackup(nil, backup)
	s.Adjust = func(config map[string]any) {
		sandbox.ServeFiles(0, config)
		service.ConfigObject(config, "ledger")["archive_url"] = gateway
	}
	files := n.Files()
	bare := s.TryRecover(drill.NodeFiles{Ledger: files.Ledger})
	service.SkipAudit(t, bare.Dir, "it has neither the first files nor a snapshot")
	fixture.Contains(t, bare.WaitFailure(), "concordat backup restore")
	plan := []string{"recover", "plan", n.Dir, "--service-cert", s.ca, "--at-least", s.followerFolder}
	runExpecting(t, cmdutil.ExitRefused, plan...)
	runExpecting(t, 0, append(plan, "--archive", filepath.Join(backup, "ledger"))...)

	for _, memory := range []string{s.followerFolder, "none"} {
		runExpecting(t, 0, "recover", "rehearse", files.Ledger, "--snapshots", files.Snapshots,
			"--service-cert", s.CertFile())
		n = s.Recover(files)
		var members sync.WaitGroup
		for i, memory := range []string{memory, "none"} {
			members.Go(func() {
				s.approve(n, i, s.ca, 0, "the service is open", "--pin", s.pin, "--memory", memory)
			})
		}
		members.Wait()
		s.WaitOpen()
		s.WriteValues(n, 1)
		s.VerifyWrites(n, s.Written(), "")
		s.WaitNoRecoveryFiles(n)
		n.Kill()
		fixture.Check(t, os.RemoveAll(n.Files().Snapshots))
		files.Ledger = n.Files().Ledger
	}
}
