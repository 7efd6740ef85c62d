package run

import (
	"os"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestANodeWithoutSignalsEndsWithItsPIDFile(t *testing.T) {
	name := fixture.Save(t, "node.pid", "1")
	stopped := make(chan struct{})
	go watchPIDFile(t.Context(), name, func() { close(stopped) })
	select {
	case <-stopped:
		t.Fatal("the node ends while the file is there")
	case <-time.After(pidPollInterval + pidPollInterval/2):
	}
	fixture.Check(t, os.Remove(name))
	select {
	case <-stopped:
	case <-time.After(30 * time.Second):
		t.Error("the node goes on without the file")
	}
	watchPIDFile(t.Context(), "", nil) // no file is configured: returns at once
}

func TestTheHostIsAskedAboutItsOwnFolder(t *testing.T) {
	for hostDir, want := range map[string]string{
		"/srv/one":  "/edg/hostfs/srv/one/node/ledger",
		"/":         "/edg/hostfs/node/ledger",
		"/../../up": "/edg/hostfs/up/node/ledger",
	} {
		fixture.Equal(t, hostStatfsPath(hostDir, "/node/ledger"), want)
	}
}
