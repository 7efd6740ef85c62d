package restore

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

func writeFiles(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	for name, text := range files {
		fixture.Check(t, os.MkdirAll(filepath.Dir(name), 0o755))
		fixture.Check(t, os.WriteFile(name, []byte(text), 0o644))
	}
}

func TestAnImageRecoversFromACopyOfTheFolder(t *testing.T) {
	writeFiles(t, map[string]string{"node/ledger/ledger_1": "entries"})
	dir := fixture.Must(CopyNodeFolder())(t)
	fixture.Equal(t, string(fixture.File(t, dir, "node/ledger/ledger_1")), "entries")
}

func TestAReplacedLedgerIsKept(t *testing.T) {
	writeFiles(t, map[string]string{
		"node/ledger/ledger_1": "short", "best/ledger_1": "long",
		"node/ledger.partial/ledger_1": "of an interrupted run",
	})
	fixture.Check(t, replaceLedger(t.Context(), "best"))
	fixture.Equal(t, string(fixture.File(t, "node/ledger/ledger_1")), "long")
	kept := fixture.Must(filepath.Glob("node/before-recovery-*/ledger/ledger_1"))(t)
	fixture.Equal(t, len(kept), 1)
	fixture.Equal(t, string(fixture.File(t, kept[0])), "short")
}
