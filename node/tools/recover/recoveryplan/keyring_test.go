package recoveryplan

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/tests/fixture"
)

var fileKey = keyring.Secret{1}

// writeKeyring returns the folder of a copy that has one file of a keyring, and that file.
func writeKeyring(t *testing.T, key keyring.Secret, era, generation uint64) (dir, path string) {
	f := keyring.File{
		Name: keyring.Name{ID: keyring.IDOf(key), Era: era, Generation: generation, Grace: 1},
		Ring: keyring.NewRing(keyring.Secret{}),
	}
	dir = t.TempDir()
	path = filepath.Join(dir, "keyring", f.Name.String())
	fixture.Check(t, os.Mkdir(filepath.Dir(path), 0o755))
	fixture.Write(t, path, f.Seal(key))
	return dir, path
}

// planKeyring plans for a ledger of era 5 and generation 10.
func planKeyring(o Options, dirs ...string) *Plan {
	record := keyring.Record{ID: keyring.IDOf(fileKey), Era: 5, Ready: true}
	p := &Plan{Safe: true, Best: &Copy{Keyring: &Keyring{Record: record, Generation: 10}}}
	for _, dir := range dirs {
		p.Copies = append(p.Copies, &Copy{Dir: dir, Ledger: filepath.Join(dir, "ledger")})
	}
	p.checkKeyring(&o)
	return p
}

func TestAPlanNeedsAKeyringThatFits(t *testing.T) {
	older, olderFile := writeKeyring(t, fileKey, 4, 20)
	newer, _ := writeKeyring(t, fileKey, 5, 13)
	later, _ := writeKeyring(t, fileKey, 6, 11)
	foreign, _ := writeKeyring(t, keyring.Secret{2}, 5, 10)
	renamed, renamedFile := writeKeyring(t, fileKey, 5, 10)
	fixture.Write(t, renamedFile, fixture.File(t, olderFile))
	for i, c := range []struct {
		plan    *Plan
		isSafe  bool
		warning string
	}{
		{planKeyring(Options{}, foreign, older), true, ""},
		{planKeyring(Options{Keyrings: []string{filepath.Dir(olderFile)}}), true, ""},
		{planKeyring(Options{}, newer, later, older), true, "honours up to 3 erasures"},
		{planKeyring(Options{}, later), true, "from after a later recovery"},
		{planKeyring(Options{}, foreign), false, "--accept-keyring-loss"},
		{planKeyring(Options{}, renamed), false, "is damaged"},
		{planKeyring(Options{AcceptKeyringLoss: true}), true, "--keyring " + keyring.IDOf(fileKey) + "_5"},
	} {
		fixture.Equal(t, c.plan.Safe, c.isSafe, i)
		fixture.Equal(t, len(c.plan.Warnings) == 0, c.warning == "", i, c.plan.Warnings)
		fixture.Equal(t, hasWarning(c.plan, c.warning), true, i, c.plan.Warnings)
	}
}

func TestANodeGetsTheKeyringsOfAllCopies(t *testing.T) {
	backup, _ := writeKeyring(t, fileKey, 5, 9)
	follower, good := writeKeyring(t, fileKey, 5, 10)
	node, damaged := writeKeyring(t, fileKey, 5, 10)
	fixture.Write(t, damaged, "torn")
	own := filepath.Dir(damaged)
	fixture.Write(t, damaged+keyring.TempSuffix, "of an interrupted run")
	fixture.Check(t, planKeyring(Options{}, node, backup, follower).Best.Keyring.CopyTo(own))
	fixture.Equal(t, len(fixture.Must(os.ReadDir(own))(t)), 2)
	fixture.Equal(t, string(fixture.File(t, damaged)), string(fixture.File(t, good)))
}

// A follower goes on removing files while a recovery copies its ledger.
func TestAnOlderKeyringMayExpireAfterThePlan(t *testing.T) {
	follower, older := writeKeyring(t, fileKey, 5, 9)
	backup, newest := writeKeyring(t, fileKey, 5, 10)
	k, node := planKeyring(Options{}, follower, backup).Best.Keyring, t.TempDir()
	fixture.Check(t, os.Remove(older))
	fixture.Check(t, k.CopyTo(node))
	fixture.Equal(t, len(fixture.Must(os.ReadDir(node))(t)), 1)
	fixture.Check(t, os.Remove(newest))
	fixture.Fails(t, k.CopyTo(t.TempDir()), os.ErrNotExist)
}

func TestAnOlderLedgerUndoesErasures(t *testing.T) {
	rowsWith := func(key, value string) *governanceRows {
		rows := newGovernanceRows()
		rows.isWhole = true
		rows.apply(ledger.WriteSet{{
			Name:   keyring.PublicTable,
			Writes: []ledger.Write{{Key: []byte(key), Value: []byte(value)}},
		}})
		return rows
	}
	without, later := rowsWith("time", "1"), rowsWith(keyring.GenerationKey, "12")
	fixture.Equal(t, len(without.tables), 0)
	fixture.Equal(t, len(compareRows(without, later).BringsBack), 0, "nothing was sealed yet")
	undone := compareRows(rowsWith(keyring.GenerationKey, "10"), later)
	fixture.Contains(t, strings.Join(undone.BringsBack, ""), "up to 2 erased subjects")
}
