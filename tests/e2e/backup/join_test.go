//go:build integration

package backup

import (
	"path/filepath"
	"testing"

	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The new node needs the ledger from its first entry, which only the archive has.
func TestANodeJoinsWithoutASnapshot(t *testing.T) {
	t.Parallel()
	s, backup := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "")), t.TempDir()
	url, _ := s.ServeBackup(nil, backup)
	s.Adjust = func(config map[string]any) {
		drill.UseArchive(config, url)
		service.ConfigObject(config, "command", "join")["fetch_recent_snapshot"] = false
	}
	first := s.Found()
	s.Pass(first, drill.App(), s.OpenAction())
	s.WaitOpen()
	s.Pass(first, drill.Action{Name: "trigger_snapshot"})
	s.WriteValues(first, 1)
	service.Wait(t, "the oldest files are removed", func() bool {
		code, out := service.Run(t, "backup", "run", backup, "--service-cert", s.CertFile(),
			"--ledger", filepath.Join(first.Dir, "ledger"))
		fixture.Equal(t, code, 0, out)
		return first.OldestFile().First > 1
	})
	s.VerifyWrites(s.Add(first, drill.NodeFiles{}), s.Written(), "")
}
