package node

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger/chunk"
	"concordat/node/host/config"
	"concordat/tests/fixture"
)

func TestANewVolumeIsEmpty(t *testing.T) {
	o := &Options{Config: new(config.Node), Dir: t.TempDir()}
	o.Config.Ledger.Directory = "volume"
	fixture.Check(t, os.MkdirAll(filepath.Join(o.Dir, "volume", "lost+found"), 0o700))
	fixture.Check(t, o.checkLedgerDirEmpty())
	fixture.Equal(t, len(fixture.Must(chunk.OS.List(filepath.Join(o.Dir, "volume")))(t)), 0)
	fixture.Write(t, filepath.Join(o.Dir, "volume", "notes"), "")
	fixture.Fails(t, o.checkLedgerDirEmpty(), "such as notes")
}
