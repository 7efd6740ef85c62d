package cluster

import (
	"path/filepath"
	"testing"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/cluster/membership"
	"concordat/tests/fixture"
)

func newPastIn(dir string) *LedgerReader {
	return &LedgerReader{cfg: &Config{
		Ledger: func() *consensus.Replica { return nil }, Files: Files{Ledger: []string{dir}},
	}}
}

// A node is trusted before it has caught up, and may start from a snapshot later.
func TestANodeWithoutALedgerHasNoWholeOne(t *testing.T) {
	p := newPastIn(t.TempDir())
	p.cfg.ArchivedExternally = true
	fixture.Equal(t, p.localReport(), membership.LedgerReport{Elsewhere: true})
	p.cfg.Backfills, p.cfg.ArchivedExternally = true, false
	fixture.Equal(t, p.localReport(), membership.LedgerReport{Copying: true})
}

// growingLedger is a ledger of 40 entries, whose newest file begins at this seqno.
type growingLedger ledger.Seqno

func (growingLedger) Committed() ledger.TxID { return ledger.TxID{View: 2, Seqno: 40} }

func (g growingLedger) ReadEntry(s ledger.Seqno) ([]byte, error) {
	if s < ledger.Seqno(g) {
		return nil, chunk.ErrNotFound
	}
	return nil, nil
}

func TestAllFilesMustBeThere(t *testing.T) {
	const first, second, third = "ledger_1-2.committed", "ledger_3-12.committed",
		"ledger_13-34.committed"
	for name, c := range map[string]struct {
		files  []string
		newest growingLedger
		whole  bool
	}{
		"all":                {[]string{first, second, third}, 35, true},
		"none is complete":   {nil, 1, true},
		"one in between":     {[]string{first, third}, 35, false},
		"the last is gone":   {[]string{first, second}, 35, false},
		"all were moved out": {nil, 35, false},
	} {
		dir := t.TempDir()
		for _, file := range c.files {
			fixture.Write(t, filepath.Join(dir, file),
				fixture.Read(t, "ccf-services", "recover_twice_log", "ledger", file))
		}
		fixture.Equal(t, newPastIn(dir).hasAllFiles(c.newest), c.whole, name)
	}
}
