//go:build integration

package datacentre

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// openFile returns the ledger file that still grows, in a node's or a follower's folder.
func openFile(t *testing.T, dir string) (path string) {
	t.Helper()
	service.Wait(t, "a file is open in "+dir, func() bool {
		files := fixture.Must(filepath.Glob(filepath.Join(dir, "ledger", "ledger_*")))(t)
		i := slices.IndexFunc(files, func(f string) bool { return filepath.Ext(f) == "" })
		if i >= 0 {
			path = files[i]
		}
		return i >= 0
	})
	return path
}

// Only the two nodes that have lost the file come back, so the third disk cannot save a write.
func TestCommitsOutlastTheRemovalOfTheOpenFileAtTwoNodes(t *testing.T) {
	t.Parallel()
	c := found(t)
	victims := c.all[:2]
	c.write(c.all[0])
	for _, o := range victims {
		fixture.Check(t, os.Remove(openFile(t, o.Path("node"))))
		fixture.Check(t, os.RemoveAll(o.Path("node/sealed")))
	}
	for range 20 {
		c.write(c.all[0])
	}
	for _, o := range victims {
		o.Node.WaitOutput("which the node has written again")
		o.Node.WaitOutput("is sealed again")
	}
	c.write(c.all[0])
	orgs.CutPower(c.all)
	for _, o := range victims {
		o.Boot()
	}
	c.checkValues(victims[1])
}

func TestANodeStopsForWhatItCannotUndoAndThenRejoins(t *testing.T) {
	t.Parallel()
	c := found(t)
	carol := c.all[2]
	dir := carol.Path("node/ledger")
	c.pass("new set_node_replacement --silent-seconds 2 --settle-seconds 1") // as after a crash

	restartNode(carol, "true") // in a mount namespace of its own
	for _, fault := range []struct {
		says  string
		cause func() error
	}{
		{"has cut this file", func() error {
			return os.Truncate(openFile(t, carol.Path("node")), 100)
		}},
		{"removed, moved or mounted over", func() error { return os.Rename(dir, dir+".moved") }},
		{"removed, moved or mounted over", func() error {
			return exec.Command("nsenter", "-m", "-t", strconv.Itoa(carol.Node.PID()),
				"mount", "-t", "tmpfs", "new", dir).Run()
		}},
	} {
		c.checkValues(carol)
		fixture.Check(t, fault.cause())
		c.write(c.all[0]) // after which a cut file has its size again
		fixture.Equal(t, carol.Node.WaitExit(), 1)
		fixture.Contains(t, carol.Node.Output(), fault.says)
		carol.StartNode()
	}
	c.checkValues(carol)
}

func TestAFollowerKeepsItsCopyAndItsMemory(t *testing.T) {
	t.Parallel()
	c := found(t, orgs.By(orgs.New(t, "alice")...))
	alice := c.all[0]
	c.write(alice)
	fixture.Check(t, os.Remove(openFile(t, alice.Path("follower"))))
	alice.Follower.WaitOutput("which the follower has written again")
	for range 2 {
		c.pass("new trigger_ledger_chunk")
		c.write(alice)
	}
	service.Wait(t, "the follower has two complete files", func() bool {
		return len(fixture.Find(t, alice.Path("follower/ledger/*.committed"))) >= 2
	})
	fixture.Check(t, os.Remove(fixture.Find(t, alice.Path("follower/ledger/ledger_1-*"))[0]))
	awaitStatus(t, alice, "lacks the file with entry 1")
	alice.Node.Kill() // so that no newer root replaces the file
	memory := alice.Path("follower/memory/root.json")
	service.Wait(t, "the memory is written again", func() bool {
		_ = os.Remove(memory) // it may not be back yet
		return strings.Contains(alice.Follower.Output(), "has removed or changed the memory")
	})
	fixture.Check(t, os.Rename(alice.Path("follower/ledger"), alice.Path("moved")))
	fixture.Equal(t, alice.Follower.WaitExit() != 0, true)
	fixture.Contains(t, alice.Follower.Output(), "removed, moved or mounted over")
}

// The founder's configuration names no other node, and here no follower runs beside it.
func TestTheFoundersNodeRejoinsWithAnEmptyDiskAfterARecovery(t *testing.T) {
	t.Parallel()
	c := found(t)
	alice, bob := c.all[0], c.all[1]
	c.write(alice)
	fixture.Check(t, os.Remove(alice.Path("node/rejoin.json")))
	service.Wait(t, "the node writes its file again", func() bool {
		return len(fixture.Find(t, alice.Path("node/rejoin.json"))) == 1
	})
	orgs.CutPower(c.all)
	for _, o := range c.all[1:] {
		o.Boot()
	}
	c.write(bob)
	fixture.Check(t, os.RemoveAll(alice.Path("node/ledger")))
	memo := fixture.File(t, alice.Path("node/rejoin.json"))

	// A node of an earlier release has left no such file.
	fixture.Check(t, os.Remove(alice.Path("node/rejoin.json")))
	alice.StartNode()
	awaitStatus(t, bob, "but gets no further, because it has no ledger")
	alice.Node.Kill()

	fixture.Write(t, alice.Path("node/rejoin.json"), memo)
	alice.StartNode()
	c.checkValues(alice)
}

func TestAFollowerGivesItsNodeTheAuthority(t *testing.T) {
	t.Parallel()
	c := found(t)
	carol := c.all[2]
	orgs.CutPower(c.all)
	fixture.Check(t, os.RemoveAll(carol.Path("node/ledger")))
	fixture.Check(t, os.Remove(carol.Path("node/rejoin.json")))
	for _, o := range c.all {
		o.Boot()
	}
	c.checkValues(carol)
}

func TestABackupThatIsGoneFailsItsJob(t *testing.T) {
	t.Parallel()
	alice := orgs.Found(t, orgs.By(orgs.New(t, "alice")...))[0]
	const run, gone = "concordat backup run nas/backup", "the backup at nas/backup is gone"
	alice.Run("concordat gov new trigger_ledger_chunk --vote").Exits(0)
	alice.Run(run).Exits(0).Prints("this backup is new").PrintsNoStderr()
	for _, name := range []string{"ledger/.DS_Store", "ledger/._ledger_1", "snapshots/Thumbs.db"} {
		fixture.Tree(t, alice.Path("nas/backup"), map[string]string{name: "view"})
	}
	alice.Run("concordat backup verify nas/backup").Exits(0)
	second := alice.Run(run).Exits(0).PrintsNoStderr()
	fixture.Equal(t, strings.Contains(second.Out, "is new"), false)
	fixture.Write(t, alice.Path("nas/backup/ledger/ledger_1-2.committed.bak"), "data")
	alice.Run("concordat backup verify nas/backup").Exits(4)

	fixture.Check(t, os.RemoveAll(alice.Path("nas")))
	alice.LoseHome() // so only the node knows the job
	for range 2 {
		alice.Run(run).Exits(5).PrintsStderr(gone)
	}
	awaitStatus(t, alice, "was gone from its place")
	alice.Run("concordat backup retire nas/backup").Exits(0)
	alice.Run(run).Exits(0).PrintsNoStderr()

	fixture.Check(t, os.RemoveAll(alice.Path("nas")))
	orgs.CutPower([]*orgs.Org{alice}) // so only the user's note knows it
	alice.Boot()
	awaitStatus(t, alice, "no backup has reported")
	alice.Run(run).Exits(5).PrintsStderr(gone)
	awaitStatus(t, alice, "was gone from its place")

	// Another user retires it, as for a job under systemd.
	operator := *alice
	operator.LoseHome()
	operator.Run("concordat backup retire nas/backup").Exits(0)
	alice.Run(run).Exits(0).PrintsNoStderr()
}
