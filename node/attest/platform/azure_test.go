package platform_test

import (
	"encoding/hex"
	"io/fs"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/platform"
	"concordat/tests/fixture"
	"concordat/tests/simdevice"
)

// optionsOn returns options for a simulated machine, with a file of its certificates.
func optionsOn(t *testing.T, m *simdevice.Machine, d *platform.Devices) platform.Options {
	o := optionsFor(nil)
	o.Devices, o.EndorsementsFile = *d, fixture.Save(t, "endorsements", m.File())
	return o
}

func TestAzureMakesEvidenceOnce(t *testing.T) {
	for _, kind := range []platform.Kind{"", platform.AzureSNP} {
		m := fixture.Must(simdevice.StartAzure("image"))(t)
		listed, o := m.HostData(), optionsOn(t, m.Machine, m.Devices())
		o.Kind = kind
		p := mustOpen(t, o)
		if p.Kind != platform.AzureSNP || p.Sealer != nil {
			t.Fatalf("%s, sealer %v", p.Kind, p.Sealer)
		}
		var uses []string
		m.Trace = func(use string) { uses = append(uses, use) }
		c := fixture.Must(m.Verifiers().Verify(fixture.Must(p.Attest(attest.BindKey(nil)))(t)))(t)
		if c.HostData != listed || !c.BoundTo(nil) || m.HostData() == listed {
			t.Errorf("%+v, and later quotes show %s", c, m.HostData())
		}
		fixture.Fails(t, fixture.Err(p.Attest(attest.ReportData{})), "once for each boot")
		fixture.SlicesEqual(t, uses, []string{"open", "quote", "extend", "close"})
	}
}

func TestAzureWithoutCertificatesKeepsItsQuote(t *testing.T) {
	m := fixture.Must(simdevice.StartAzure("image"))(t)
	listed, o := m.HostData(), optionsOn(t, m.Machine, m.Devices())
	o.EndorsementsFile = ""
	fixture.Fails(t, fixture.Err(mustOpen(t, o).Attest(attest.ReportData{})), "snp_endorsements_servers")
	fixture.Equal(t, m.HostData(), listed)
}

func TestAzureIsNeverMistaken(t *testing.T) {
	m := fixture.Must(simdevice.StartAzure("image"))(t)
	noTPM := func() (azure.Device, error) { return nil, fs.ErrNotExist }
	for cause, change := range map[string]func(*platform.Options){
		"set attestation.platform to AzureSNP": func(o *platform.Options) { o.Kind = platform.SNP },
		"needs the TPM":                        func(o *platform.Options) { o.Devices.TPM = noTPM },
		"this kind is not supported":           func(o *platform.Options) { o.Devices.CPUID = hyperv(1<<22, 0xbe3) },
		"of a confidential machine": func(o *platform.Options) {
			o.Kind, o.Devices = platform.AzureSNP, optionsFor(nil).Devices
		},
	} {
		o := optionsOn(t, m.Machine, m.Devices())
		change(&o)
		fixture.Fails(t, fixture.Err(platform.Open(t.Context(), o)), cause)
		fixture.Fails(t, fixture.Err(o.DetectKind()), cause)
	}
}

// A machine that measures only firmware is accepted by name, then seals nothing, and its evidence
// tells others. The key changes nothing on other machines.
func TestFirmwareOnly(t *testing.T) {
	google := fixture.Must(hex.DecodeString("14195fde36852b69f2ac17166ebf3223351b1c34814f110339412652819073e061ed7c47e6e00d02a817aeb4992ce20d"))(t)
	for _, c := range []struct {
		vendor, measurement string
		firmwareOnly        bool
	}{
		{"Google", "new firmware", true}, {"Amazon EC2", "new firmware", true},
		{"QEMU", string(google), true},
		{"QEMU", "image", false}, {"Microsoft Corporation", "utility VM", false},
	} {
		m := simdevice.New(t, c.measurement)
		m.Vendor = c.vendor
		o := optionsOn(t, m, m.Devices())
		if _, err := platform.Open(t.Context(), o); c.firmwareOnly {
			fixture.Fails(t, err, "attestation.snp_allow_firmware_only", c.vendor)
		} else {
			fixture.NoError(t, err, c.vendor)
		}
		o.AllowFirmwareOnly = true
		p := mustOpen(t, o)
		e := fixture.Must(p.Attest(attest.BindKey(nil)))(t)
		claims := fixture.Must(m.Verifiers().Verify(e))(t)
		if claims.FirmwareOnly != c.firmwareOnly || (p.Sealer == nil) != c.firmwareOnly ||
			!claims.BoundTo(nil) {
			t.Errorf("%s: sealer %v, %+v", c.vendor, p.Sealer, claims)
		}
	}
}
