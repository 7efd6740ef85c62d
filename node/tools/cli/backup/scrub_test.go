package backup

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"concordat/ledger/snapshot"
	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
)

func TestTheShareOfACore(t *testing.T) {
	parse := func(args string) (int, error) {
		var s scrubFlags
		c := &cobra.Command{}
		s.addFlags(c)
		fixture.Check(t, c.ParseFlags(strings.Fields(args)))
		err := s.validate(c, t.TempDir())
		return s.percent, err
	}
	for args, want := range map[string]int{"": 0, "--every 1h": 2, "--every 1h --cpu-percent 100": 100} {
		fixture.Returns(parse(args))(t, want, args)
	}
	for _, args := range []string{"--every 0s", "--cpu-percent 0", "--cpu-percent 101"} {
		fixture.Fails(t, fixture.Err(parse(args)), args+": want")
	}
}

func TestTheLastLineNamesTheSnapshotOrTheRemedy(t *testing.T) {
	expect := func(r backup.Result, parts ...string) {
		t.Helper()
		var line strings.Builder
		writeSnapshot(&line, &r)
		fixture.Contains(t, line.String(), parts...)
	}
	const later = "snapshot_20_21.committed"
	have := snapshot.Name{Seqno: 8}
	expect(backup.Result{}, "NO snapshot", "snapshots.time_interval", "trigger_snapshot")
	expect(backup.Result{Waiting: later}, "NO snapshot", later, "run the backup again")
	expect(backup.Result{Newest: have, Missed: later}, "NOT recent", later, "max_snapshots")
	expect(backup.Result{Newest: have, Waiting: later}, "its newest snapshot is of the state after entry 8. ")
}

func TestARestoreEndsWithTheNextStep(t *testing.T) {
	var text strings.Builder
	(&verifyReport{Valid: true, Folder: "out", Recoverable: "2.9"}).writeText(&text)
	fixture.Contains(t, text.String(), "\nrestored to out: audit", "docs/RECOVER.md#recover-by-hand")
}
