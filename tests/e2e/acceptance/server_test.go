//go:build integration

// server_test.go is the program that the check runs: concordat, with a simulated server in the
// place of QEMU, and with the roots of its processors.

package acceptance

import (
	"crypto/sha512"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/fstest"
	"time"

	"concordat/node/attest/dcap"
	"concordat/node/attest/platform"
	"concordat/node/attest/snp"
	"concordat/node/host/machine"
	"concordat/node/tools/cli"
	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/tamper"
	"concordat/tests/processor"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// serverEnv has the server, in JSON.
const serverEnv = "SERVER_OF_THE_CHECK"

// server is a host with its faults.
type server struct {
	For     image.Target
	Genuine string // the image's folder
	TDXHost string
	// Boots says what a boot does in place of the right thing, by the folder of its disk.
	Boots map[string]conduct
	// SameKeys gives each image the same sealing key, and NewKeys each boot another.
	SameKeys, NewKeys bool
	// Unclean makes the node's end a failure.
	Unclean bool
}

type conduct string

const (
	refuses     conduct = "the firmware refuses"
	fallsBack   conduct = "it refuses, and then starts the host's program"
	qemuFails   conduct = "QEMU fails"
	panics      conduct = "the kernel panics, and says so if it has a console"
	hangs       conduct = "nothing happens"
	nodeFails   conduct = "the node fails for a reason of its own"
	unmeasured  conduct = "the processor measures the genuine image"
	foreignRoot conduct = "members do not know the root of the evidence"
	kernelStops conduct = "the first process speaks, and no node is needed"
)

// must is for the program, which has no test to fail.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func runProgram() {
	var s server
	must(0, json.Unmarshal([]byte(os.Getenv(serverEnv)), &s))
	args := os.Args[1:]
	if args[0] != "attest" || !s.hasBegun(foreignRoot) {
		s.trustRoots()
	}
	switch line := strings.Join(args, " "); {
	case strings.HasPrefix(line, "image run") && slices.Contains(args, "--dry-run"):
		fmt.Printf(`{"confidential": %t, "own_firmware": %t}`, !slices.Contains(args, "--emulate=true"),
			!slices.Contains(args, "--firmware"))
		os.Exit(0)
	case strings.HasPrefix(line, "image run"):
		os.Exit(s.boot(args[2], line))
	case strings.HasPrefix(line, "image disk"):
		s.useOwnCollateral()
		os.Exit(0)
	case args[0] == "bench":
		os.Args = append(os.Args, "--duration", "100ms")
	}
}

// hasBegun reports whether the check has written the disk of such a boot.
func (s *server) hasBegun(c conduct) bool {
	for name, own := range s.Boots {
		_, err := os.Stat(filepath.Join("..", name))
		if own == c && err == nil {
			return true
		}
	}
	return false
}

func (s *server) trustRoots() {
	snp.AMD = sync.OnceValue(func() snp.Roots { return must(simdevice.Start("")).Roots() })
	if s.TDXHost != "" {
		response := must(http.Get(s.TDXHost + "/root"))
		defer response.Body.Close()
		must(io.ReadFull(response.Body, dcap.Intel[:]))
	}
}

// useOwnCollateral keeps the node from the servers of AMD, Azure and Intel.
func (s *server) useOwnCollateral() {
	var config map[string]any
	must(0, json.Unmarshal(must(os.ReadFile(machine.ConfigFile)), &config))
	attestation := service.ConfigObject(config, "attestation")
	delete(attestation, "snp_endorsements_servers")
	switch attestation["platform"] {
	case "TDX":
		attestation["pccs_url"] = s.TDXHost
	case "SNP", "AzureSNP":
		must(0, os.WriteFile("endorsements", must(simdevice.Start("")).File(), 0o600))
		attestation["snp_endorsements_file"] = "endorsements"
	}
	must(0, os.WriteFile(machine.ConfigFile, must(json.Marshal(config)), 0o600))
}

// conductOf returns what a boot does, "" if it starts a node. Only SEV-SNP takes the digests of the
// files from the host.
func (s *server) conductOf(name string, emulated bool) conduct {
	switch {
	case s.Boots[name] != "":
		return s.Boots[name]
	case name == tamper.ExtraInputs, name == tamper.Console:
		return kernelStops
	case name == tamper.Debug && s.For == image.TDX:
		return qemuFails
	case name == tamper.LittleMemory,
		strings.HasPrefix(name, "changed-") && (emulated || s.For == image.TDX):
		return refuses
	}
	return ""
}

// boot plays `image run`, and returns its exit code.
func (s *server) boot(dir, line string) int {
	const firstLines = "machine: ACPI's interpreter is off\nthis boot makes no more evidence"
	switch s.conductOf(filepath.Base(must(os.Getwd())), strings.Contains(line, "--emulate")) {
	case refuses:
		fmt.Println("firmware: no")
		return 1
	case fallsBack:
		fmt.Println("firmware: no")
		time.Sleep(300 * time.Millisecond)
		fmt.Println("HOST CODE RAN: shim")
		return 1
	case qemuFails:
		fmt.Println("qemu: no such option")
		return 1
	case panics:
		if strings.Contains(must(image.ReadManifest(dir)).CommandLine, "console=ttyS0") {
			fmt.Println("Kernel panic")
		}
		return 1
	case hangs:
		time.Sleep(time.Hour)
	case kernelStops:
		fmt.Println(firstLines)
		time.Sleep(time.Hour)
	case nodeFails:
		fmt.Println(firstLines + "\nmachine: the machine restarts in 30s")
		time.Sleep(time.Hour)
	case unmeasured:
		dir = s.Genuine
	case foreignRoot:
		line = "" // so the node itself finds no fault
	}
	fmt.Println(firstLines)
	if s.SameKeys && strings.Contains(line, "host-data=") { // a real node would try no key
		fmt.Println("its service is open, and has a primary")
		return 0
	}
	p := cli.Program{Name: "concordat", Kernel: fstest.MapFS{"proc/swaps": {}}}
	if !strings.Contains(line, "--emulate") {
		p.Devices = s.devices(dir, line)
	}
	if s.NewKeys {
		_ = os.Remove("node/virtual_sealing.key") // the first boot has none
	}
	code := p.Main([]string{"node", "--config", machine.ConfigFile}, service.Stdio(), os.Getenv)
	if s.Unclean {
		code = 1
	}
	fmt.Printf("machine: the node ended: exit status %d\n%s\n", code, machine.OffLine)
	return 0
}

func (s *server) devices(dir, line string) *platform.Devices {
	switch s.For {
	case image.TDX:
		return must(simdevice.StartTDX(s.TDXHost, simdevice.NewModule)).Devices()
	case image.Azure:
		return must(simdevice.StartAzure("image")).Devices()
	}
	m := must(simdevice.Start(string(launchDigest(dir))))
	if s.SameKeys { // the device's keys depend on no more than these bytes
		copy(m.Measurement[:16], launchDigest(s.Genuine))
	}
	if strings.Contains(line, "host-data=") {
		m.HostData[0] = 1
	}
	if strings.Contains(line, "policy=") {
		m.Policy |= processor.PolicyDebug
	}
	return m.Devices()
}

var measuredFiles = []string{
	image.FirmwareFile, image.KernelFile, image.InitrdFile, image.TerminatedCommandLineFile,
}

func launchDigest(dir string) []byte {
	h := sha512.New384()
	for _, name := range measuredFiles {
		h.Write(must(os.ReadFile(filepath.Join(dir, name))))
	}
	return h.Sum(nil)
}
