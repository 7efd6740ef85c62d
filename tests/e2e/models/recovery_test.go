//go:build integration

package models

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestModelsAreRestoredFromABackup(t *testing.T) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	var folders []string
	s.Adjust = func(config map[string]any) {
		config["models"] = map[string]any{"read_only_directories": folders}
		for _, i := range service.Interfaces(config) {
			i.(map[string]any)["enabled_operator_features"] = []string{
				"LedgerChunkRead", "SnapshotRead", "LedgerChunkCreate",
			}
		}
	}
	member := filepath.Join(t.TempDir(), "member0")
	key := member + "_privk.pem"
	fixture.Check(t, os.WriteFile(key, s.Members[0].Key, 0o600))
	upload := func(n *drill.Node, m *model) {
		t.Helper()
		expectExit(t, 0, "is ready", "model", "upload", m.path, "--url", fixture.Must(n.URL())(t),
			"--service-cert", s.CertFile(), "--member-cert", s.File("member0_cert.pem"), "--member-key", key)
	}
	backup := func(want int, words string, args ...string) {
		t.Helper()
		expectExit(t, want, words, append(append([]string{"backup"}, args...), "--service-cert", s.CertFile())...)
	}
	kept, lost := newModel(t, "kept", "Gather", 1), newModel(t, "lost", "Gather", 2)
	first := s.Found()
	s.Pass(first, s.OpenAction(), kept.voteAction("kept"), lost.voteAction("lost"),
		newModel(t, "unsent", "Gather", 3).voteAction("unsent"))
	fixture.Check(t, errors.Join(
		os.WriteFile(member+"_cert.pem", fixture.File(t, s.File("member0_cert.pem")), 0o600),
		os.WriteFile(member+"_enc_privk.pem", fixture.Must(s.Members[0].Encryption.PEM())(t), 0o600)))
	upload(first, kept)
	upload(first, lost)

	remote, local, restored := t.TempDir(), t.TempDir(), t.TempDir()
	backup(0, "copied the model "+kept.digest, "run", remote, "--url", fixture.Must(first.URL())(t))
	backup(0, "copied the model "+kept.digest, "run", local, "--ledger", filepath.Join(first.Dir, "ledger"))
	s.KillAll()
	backup(0, "model "+lost.digest, "restore", remote, restored)
	expectNoPlaintext(t, restored)
	file := waitModelFiles(t, local, 2)[0]
	fixture.Check(t, os.Truncate(file, 100))
	backup(4, "damaged", "verify", local)
	fixture.Check(t, os.Remove(file))
	backup(4, "its file is missing", "verify", local)
	backup(0, "copied the model", "run", local, "--ledger", filepath.Join(first.Dir, "ledger"))
	backup(0, "is valid", "verify", local)

	// A plan and a rehearsal tell which model the copy lacks.
	plan := []string{"recover", "plan", restored, "--service-cert", s.CertFile()}
	rehearse := []string{"recover", "rehearse", restored, "--service-cert", s.CertFile()}
	whole := slices.Concat(rehearse, []string{"--member", member})
	expectExit(t, 0, "models, not rehearsed", rehearse...)
	file = fixture.Must(filepath.Glob(filepath.Join(restored, "models", lost.digest+"*")))(t)[0]
	fixture.Check(t, os.Truncate(file, 100))
	expectExit(t, 4, `no whole file of the model "lost" (`+filepath.Base(file)+"):", whole...)
	fixture.Check(t, os.Remove(file))
	expectExit(t, 0, "model lost "+lost.digest+": NO file", plan...)
	expectExit(t, 0, "model kept "+kept.digest+": a file is in", plan...)
	expectExit(t, 0, "models, proven", append(whole, "--models", filepath.Join(local, "models"))...)

	// Only the second node of the recovery has the folder, and one file is lost everywhere.
	n := s.Recover(drill.NodeFiles{Ledger: filepath.Join(restored, "ledger")})
	folders = []string{filepath.Join(restored, "models")}
	second := s.Add(n, drill.NodeFiles{})
	s.Reopen(n, s.Members[0])
	for _, n := range s.Live() {
		kept.expectInference(t, fixture.Must(n.Client())(t), "kept", 1)
	}
	n.WaitLog("upload the model again")
	upload(second, lost)
	for _, n := range s.Live() {
		lost.expectInference(t, fixture.Must(n.Client())(t), "lost", 2)
		waitModelFiles(t, n.Dir, 2)
	}
}
