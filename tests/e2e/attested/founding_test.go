//go:build integration

package attested

import (
	"io"
	"strings"
	"testing"

	"concordat/node/tools/cli"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// founded is what the first node of a new service logs.
const founded = "waits for the members' vote that opens it"

// founder is alice, in her folder.
type founder struct {
	t           *testing.T
	dir, binary string
	attestation map[string]any
	initService string // that command, without the flags for the code
}

func newFounder(t *testing.T, attestation map[string]any) *founder {
	f := &founder{t: t, dir: t.TempDir(), binary: service.Binary(t), attestation: attestation}
	t.Chdir(f.dir)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	f.run("init member alice").Exits(0)
	f.initService = "init service alice.card --address " + ports.Address(t) +
		" --peer-address " + ports.Address(t)
	return f
}

func (f *founder) run(line string) fixture.CommandResult {
	args := strings.Fields(line)
	return fixture.Command(f.t, args, func(out, errs io.Writer) int {
		return cli.Program{Name: "concordat"}.Main(args,
			cli.Stdio{In: strings.NewReader(""), Out: out, Err: errs}, func(string) string { return "" })
	})
}

// launch starts the node of `init service`. Only the source of AMD's certificates is the test's.
// The host removes the named keys of attestation.
func (f *founder) launch(removed ...string) *service.Process {
	var config map[string]any
	fixture.Decode(f.t, fixture.File(f.t, "node", "config.json"), &config)
	own := service.ConfigObject(config, "attestation")
	for _, key := range append(removed, "snp_endorsements_servers") {
		delete(own, key)
	}
	own["snp_endorsements_file"] = f.attestation["snp_endorsements_file"]
	return service.Launch(f.t, f.binary, f.dir, config)
}

// The folder of `init service` starts a founder on Azure.
func TestInitServiceOnAzure(t *testing.T) {
	f := newFounder(t, onAzure(t))
	hostData := fixture.Must(simdevice.StartAzure("image 1"))(t).HostData()
	found := f.initService + " --platform AzureSNP"
	f.run(found).Exits(2).PrintsStderr("with --host-data")
	found += " --host-data " + hostData
	f.run(found + " --measurement 00").Exits(2).PrintsStderr("without --measurement")
	f.run(found).Exits(0).Prints("AzureSNP", hostData, "at least de1f000000000000")
	node := f.launch()
	service.Wait(t, "the founding", func() bool { return strings.Contains(node.Log(), founded) })
}
