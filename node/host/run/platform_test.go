package run

import (
	"log/slog"
	"runtime/debug"
	"testing"

	"concordat/tests/fixture"
)

func TestLoopsPreemptible(t *testing.T) {
	for value, want := range map[string]bool{
		"preemptibleloops": true, "synctest,preemptibleloops": true,
		"nopreemptibleloops": false, "": false,
	} {
		fixture.Equal(t, loopsPreemptible(&debug.BuildInfo{Settings: []debug.BuildSetting{{
			Key: "-tags", Value: "ego",
		}, {Key: "GOEXPERIMENT", Value: value}}}), want, value)
	}
	if loopsPreemptible(nil) {
		t.Error("a program that tells nothing of its build")
	}
}

func TestAnEnclaveNeedsTheRewrittenEngine(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	fixture.Fails(t, checkEnclaveBuild(false, log), "make enclave")
	fixture.NoError(t, checkEnclaveBuild(true, log))
}
