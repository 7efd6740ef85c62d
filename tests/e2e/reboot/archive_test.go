//go:build integration

package reboot

import (
	"path/filepath"
	"testing"

	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

// No machine has the beginning of the ledger, and the archive is away when they boot.
func TestMachinesComeBackWithoutTheirOldFiles(t *testing.T) {
	t.Parallel()
	s, all := found(t, 3)
	s.WriteValues(all[0].Node, 5)
	old := s.Written()
	backup, listen := t.TempDir(), ports.Address(t)
	url, stopGateway := s.ServeBackup(nil, backup, "--listen", listen)
	for _, m := range all {
		m.Stop()
		drill.UseArchive(m.config, url)
		powerOn(m)
		m.awaitValues()
		m.WaitWholeWithArchive()
	}
	s.Pass(all[0].Node, drill.Action{Name: "trigger_ledger_chunk"})
	s.Pass(all[0].Node, drill.Action{Name: "trigger_snapshot"})
	s.WriteValues(all[0].Node, 1)
	service.Wait(t, "no machine has the old files", func() bool {
		code, out := service.Run(t, "backup", "run", backup, "--service-cert", s.CertFile(),
			"--ledger", filepath.Join(all[0].Dir, "ledger"))
		fixture.Equal(t, code, 0, out)
		return min(all[0].OldestFile().First, all[1].OldestFile().First,
			all[2].OldestFile().First) >
			old[len(old)-1].ID.Seqno
	})

	stopGateway()
	powerOff(all...)
	powerOn(all...)
	openByVote(s, all...)
	s.ServeBackup(nil, backup, "--listen", listen)
	for _, m := range all {
		m.WaitWholeWithArchive()
		s.VerifyWrites(m.Node, old, "")
	}
}
