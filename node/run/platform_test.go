package run

import (
	"os"
	"runtime/debug"
	"testing"
	"time"

	"concordat/ledger/fixture"
)

func TestLoopsThatMakeWay(t *testing.T) {
	for value, want := range map[string]bool{
		"preemptibleloops": true, "synctest,preemptibleloops": true,
		"nopreemptibleloops": false, "": false,
	} {
		fixture.Equal(t, makesWay(&debug.BuildInfo{Settings: []debug.BuildSetting{{
			Key: "-tags", Value: "ego",
		}, {Key: "GOEXPERIMENT", Value: value}}}), want, value)
	}
	if makesWay(nil) {
		t.Error("a program that tells nothing of its build")
	}
}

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
