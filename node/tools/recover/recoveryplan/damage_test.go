package recoveryplan

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

// The damage is in the part of an earlier service, and before the newest snapshot.
func TestADamagedLedgerIsNotForeign(t *testing.T) {
	dir, o := recordedService(t, "recover_twice_log")
	_, stranger := recordedService(t, "solo_js")
	name := filepath.Base(fixture.Find(t, dir, "ledger", "ledger_3-*")[0])
	for how, spoil := range map[string]func(file string) error{
		"flipped": func(string) error { return nil }, "removed": os.Remove,
		"cut": func(file string) error { return os.Truncate(file, 100) },
	} {
		bad := damagedCopy(t, dir, name)
		fixture.Check(t, spoil(filepath.Join(bad, name)))
		p := mustSurvey(t, o, bad)
		if c := p.Copies[0]; c.Usable || c.IsForeign() || c.File == "" || hasWarning(p, "another service") {
			t.Errorf("%s: %+v %q", how, c, p.Warnings)
		}

		fixture.Check(t, os.CopyFS(bad, os.DirFS(filepath.Join(dir, "snapshots"))))
		p = mustSurvey(t, o, bad)
		if !p.Safe || !hasWarning(p, "damaged before its snapshot") {
			t.Errorf("%s, with snapshots: %+v %q", how, p.Copies[0], p.Warnings)
		}
		fixture.Equal(t, mustSurvey(t, stranger, bad).Safe, false, how, "another certificate")
		p = mustSurvey(t, o, bad, dir)
		fixture.Equal(t, p.Best, p.Copies[1], how, "a whole copy is better")
		fixture.Contains(t, p.Copies[0].Repair, name)
	}
}
