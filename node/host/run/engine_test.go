package run

import (
	"log/slog"
	"testing"

	"concordat/js-apps/runtime"
	"concordat/node/attest/platform"
	"concordat/node/host/config"
	"concordat/tests/fixture"
	"concordat/tests/simdevice"
)

func TestHardwareRefusesThePlainEngine(t *testing.T) {
	var p Process
	fixture.NoError(t, p.checkEngine(platform.Virtual, false))
	hardware := []platform.Kind{platform.SGX, platform.SNP, platform.AzureSNP, platform.TDX}
	for _, kind := range hardware {
		fixture.Fails(t, p.checkEngine(kind, false), errPlainEngine, kind)
		fixture.NoError(t, p.checkEngine(kind, true))
	}
}

// The stage engine runs this with the plain engine, and unit-long with a confined one.
func TestANodeChecksItsEngineOnTheDetectedPlatform(t *testing.T) {
	t.Chdir(t.TempDir())
	machine := simdevice.New(t, "code")
	var c config.Node
	c.Attestation.EndorsementsFile = fixture.Save(t, "endorsements", machine.File())
	p := Process{Devices: machine.Devices(), Getenv: func(string) string { return "" }}
	_, err := p.openPlatform(t.Context(), &c, slog.New(slog.DiscardHandler))
	if runtime.Form() == runtime.PlainForm {
		fixture.Fails(t, err, errPlainEngine)
	} else {
		fixture.NoError(t, err)
	}
}
