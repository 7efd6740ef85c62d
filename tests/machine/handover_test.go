//go:build integration

package machine

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/node/tools/enclave/image"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ntp"
	"concordat/tests/fixture/ports"
)

// The founder runs in the image for TDX, and a second node beside the machine. The machine is not
// isolated: QEMU leads its gateway's address to this host's loopback, where that node listens.
// The second node needs the founder's vote to lead, and no election begins by itself.
//
// The machine boots in 2001, and gets the time from this host before its node starts.
func TestAPrimaryHandsOverAtPowerOff(t *testing.T) {
	dir, m := vmImage(t, image.TDX)
	root := t.TempDir()
	names := fmt.Sprintf(`alice=127.0.0.1:%d peer=127.0.0.1:%d bob=127.0.0.1:%d gateway=10.0.2.2:%d
no_elections() {
  jq '.consensus.election_timeout = "10min"' node/config.json >new && mv new node/config.json
}`, ports.Reserve(t, 1), ports.Reserve(t, 1), ports.Reserve(t, 1), ports.Reserve(t, 1))
	shell := func(format string, args ...any) *vmProcess {
		return vmShell(t, root, "%s\n%s", names, fmt.Sprintf(format, args...))
	}
	timeServer := ntp.Serve(t, func(request []byte) [][]byte {
		return [][]byte{ntp.Response(request, time.Now())}
	})
	shell(`for name in bob alice; do mkdir $name; (cd $name; concordat init member $name); done
cd alice
concordat init service ../*/*.card --platform virtual --address $alice --peer-address $peer --bind 0.0.0.0 --host-data %s
no_elections
concordat image disk data.img --size 1GB --ntp 10.0.2.2:%d`,
		m.Inputs["program"], timeServer.Port).exits(t, 0)
	founder := shell(`exec concordat image run %q alice/data.img --emulate --ram 1536MB \
  --publish $alice,$peer -- -rtc base=2001-01-01`, dir)
	founder.prints(t, "node started", 1)
	fixture.Contains(t, founder.String(), "ACPI's interpreter is off; processors: 1")
	_, step, _ := strings.Cut(founder.String(), "with a step of ")
	step, _, _ = strings.Cut(step, "\n")
	if fixture.Must(time.ParseDuration(step))(t) < 20*365*24*time.Hour {
		t.Errorf("the clock took a step of only %s", step)
	}
	if strings.Contains(founder.String(), "time=2001-") {
		t.Error("the node ran before the clock was set")
	}

	shell(`cd alice; concordat join service.invitation`).exits(t, 0)
	second := shell(`cd bob
concordat join ../alice/service.invitation --yes --allow virtual --address $bob --peer-address $gateway --bind 127.0.0.1
no_elections
exec concordat-node --config node/config.json`)
	second.prints(t, "node started", 1)
	shell(`cd bob
until concordat call /node/consensus |
  jq -e '.details.configs | length == 1 and (.[0].nodes | length == 2)'; do sleep 0.5; done`).exits(t, 0)

	fixture.Check(t, founder.cmd.Process.Signal(syscall.SIGTERM))
	fixture.Contains(t, founder.exits(t, 0), "the node ended: exit status 0", "the machine is off")
	second.prints(t, "role=Leader", 1)
}
