package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/tests/fixture"
)

// Each command with --at-least takes a follower's folder, its root and a backup, as well as an id.
func TestAtLeastTakesTheSameValuesEverywhere(t *testing.T) {
	run := enterStoredService(t)
	run("follow ledger --into ../copy --once --allow virtual" + withCert).Exits(exitOK)
	run("backup run ../older --ledger short" + withCert).Exits(exitOK)
	for _, known := range []string{"2.40", "../copy", "../copy/memory/root.json", "."} {
		flags := " --at-least " + known + withCert
		run("ledger verify ledger" + flags).Exits(exitOK)
		run("ledger verify short" + flags).Exits(exitRefused).Prints("known to be committed")
		run("backup verify ." + flags).Exits(exitOK)
		run("backup verify ../older" + flags).Exits(exitRefused).
			PrintsStderr("known to be committed")
		run("recover plan ledger" + flags).Exits(exitOK)
		run("recover plan short" + flags).Exits(exitRefused)
	}
	for _, command := range []string{"ledger verify ledger", "backup verify .", "recover plan ."} {
		run(command + " --at-least nothing" + withCert).Exits(exitUsage).
			PrintsStderr(`--at-least "nothing"`)
	}
}

const (
	newestRoot  = "../copy/memory/root.json"
	earlierRoot = "../earlier/memory/root.json"
)

// enterWithRoots is enterStoredService with newestRoot, and with earlierRoot and the backup
// ../older, which both end where the ledger short does.
func enterWithRoots(t *testing.T) func(line string) fixture.CommandResult {
	run := enterStoredService(t)
	run("follow ledger --into ../copy --once --allow virtual" + withCert).Exits(exitOK)
	run("follow short --into ../earlier --once --allow virtual" + withCert).Exits(exitOK)
	run("backup run ../older --ledger short" + withCert).Exits(exitOK)
	return run
}

var commandsOnShort = []string{"ledger verify short", "backup verify ../older", "recover plan short"}

func share(t *testing.T, name string, content []byte) {
	fixture.Check(t, os.MkdirAll(filepath.Dir(name), 0o700))
	fixture.Write(t, name, content)
}

// All members can write to a shared folder, and so make it look like a backup.
func TestAFileInASharedFolderHidesNoRoot(t *testing.T) {
	run := enterWithRoots(t)
	share(t, "../one/alice.json", fixture.File(t, newestRoot))
	share(t, "../one/backup.json", fixture.File(t, "../older/backup.json"))
	share(t, "../two/alice.json", fixture.File(t, newestRoot))
	share(t, "../two/memory/root.json", fixture.File(t, earlierRoot))
	for _, command := range []string{"ledger verify short", "backup verify ../older"} {
		run(command + " --at-least ../one" + withCert).Exits(exitUsage).PrintsStderr("that you trust")
		run(command + " --at-least ../two" + withCert).Exits(exitRefused)
	}
	run("recover plan short --at-least ../one" + withCert).Exits(exitRefused)
	run("recover plan short --at-least ../two" + withCert).Exits(exitRefused)
}

func TestManyFilesInASharedFolderHideNoRoot(t *testing.T) {
	run := enterWithRoots(t)
	fill := func(dir, suffix string) {
		for i := range 1025 {
			share(t, fmt.Sprint(dir, "/", i, suffix), nil)
		}
	}
	share(t, "../one/backup.json", fixture.File(t, "../older/backup.json"))
	share(t, "../two/memory/root.json", fixture.File(t, earlierRoot))
	for _, shared := range []string{"../one", "../two"} {
		// A long ledger has as many files.
		fill(shared+"/ledger", ".committed")
		run("recover plan short --at-least " + shared + withCert).Exits(exitOK)
		fill(shared+"/rival", ".json")
		for _, command := range commandsOnShort {
			run(command + " --at-least " + shared + withCert).Exits(exitError).
				PrintsStderr("not all are read")
		}
	}
}

func TestAtLeastTakesTheLatestOfRootsAndCheckpoints(t *testing.T) {
	run := enterWithRoots(t)
	newest := fixture.Must(witness.Parse(fixture.File(t, newestRoot)))(t)
	earlier := fixture.Must(witness.Parse(fixture.File(t, earlierRoot)))(t)
	// A primary that was voted out can have signed far beyond what its successor has committed.
	takenBack := ledger.TxID{View: newest.ID.View - 1, Seqno: 1000}
	other := strings.Repeat("0", len(newest.Service))
	for _, c := range []struct {
		checkpoint       witness.Checkpoint
		ofWhole, ofShort int
	}{
		{witness.Checkpoint{Service: newest.Service, ID: newest.ID}, exitOK, exitRefused},
		{witness.Checkpoint{Service: newest.Service, ID: takenBack}, exitOK, exitOK},
		{witness.Checkpoint{Service: other, ID: newest.ID}, exitUsage, exitUsage},
		{witness.Checkpoint{Service: other, ID: newest.ID, Voted: true}, exitOK, exitOK},
	} {
		c.checkpoint.Began, c.checkpoint.Tree = 1, newest.Digest
		share(t, "../root.json", earlier.WithCheckpoints([]witness.Checkpoint{c.checkpoint}).Marshal())
		const flags = " --at-least ../root.json" + withCert
		run("ledger verify ledger" + flags).Exits(c.ofWhole)
		run("ledger verify short" + flags).Exits(c.ofShort)
		run("backup verify ../older" + flags).Exits(c.ofShort)
	}
	run(fmt.Sprint("recover plan ledger --at-least ", newest.ID, " --at-least ", takenBack, withCert)).
		Exits(exitOK)
}
