package attested

import (
	"io"
	"net"
	"strings"
	"testing"

	"concordat/node/tools/cli"
	"concordat/tests/device"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The folder of `init service` starts a founder on Azure. Only the source of AMD's certificates is
// the test's.
func TestInitServiceOnAzure(t *testing.T) {
	attestation, dir := onAzure(t), t.TempDir()
	binary := service.Binary(t)
	t.Chdir(dir)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	run := func(line string) fixture.CommandResult {
		args := strings.Fields(line)
		return fixture.Command(t, args, func(out, errs io.Writer) int {
			return cli.Program{Name: "concordat"}.Main(args,
				cli.Stdio{In: strings.NewReader(""), Out: out, Err: errs}, func(string) string { return "" })
		})
	}
	address := func() string {
		l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
		defer l.Close()
		return l.Addr().String()
	}
	run("init member alice").Exits(0)
	hostData := fixture.Must(device.StartAzure("image 1"))(t).HostData()
	found := "init service alice.card --platform AzureSNP --address " + address() +
		" --peer-address " + address()
	run(found).Exits(2).PrintsStderr("with --host-data")
	found += " --host-data " + hostData
	run(found + " --measurement 00").Exits(2).PrintsStderr("without --measurement")
	run(found).Exits(0).Prints("AzureSNP", hostData)

	var config map[string]any
	fixture.Decode(t, fixture.File(t, "node", "config.json"), &config)
	own := service.ConfigObject(config, "attestation")
	delete(own, "snp_endorsements_servers")
	own["snp_endorsements_file"] = attestation["snp_endorsements_file"]
	node := service.Launch(t, binary, dir, config)
	service.Wait(t, "the founding", func() bool {
		return strings.Contains(node.Log(), "waits for the members' vote that opens it")
	})
}
