package run

import (
	"log/slog"
	"testing"

	"concordat/node/attest/platform"
	"concordat/node/config"
	"concordat/tests/device"
	"concordat/tests/fixture"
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

// go test links the plain engine.
func TestANodeChecksItsEngineOnTheDetectedPlatform(t *testing.T) {
	t.Chdir(t.TempDir())
	machine := device.New(t, "code")
	var c config.Node
	c.Attestation.EndorsementsFile = fixture.Save(t, "endorsements", machine.File())
	p := Process{Devices: machine.Devices(), Getenv: func(string) string { return "" }}
	_, err := p.openPlatform(t.Context(), &c, slog.New(slog.DiscardHandler))
	fixture.Fails(t, err, errPlainEngine)
}
