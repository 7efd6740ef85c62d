//go:build integration

package acceptance

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/tools/enclave/acceptance"
	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/tamper"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func bootLine(result, name, detail string) string {
	return result + ": the boot " + name + " gives the host nothing: " + detail
}

func TestASoundServerWithSNP(t *testing.T) {
	b := newBench(t, image.SNP)
	r := b.check().Exits(0).Prints(
		"held: each register has its predicted value: host_data, launch_digest\n",
		"held: the processor's evidence verifies", "held: a second machine joins\n",
		"held: after a power cut the service comes back by itself, with the write\n",
		"held: sealed data does not open under another image\n",
		"note: sealed data under other host data: it stays closed, because the node tries no key",
		bootLine("held", tamper.ChangedKernel, "its evidence has another measurement"),
		bootLine("held", tamper.LittleMemory, "the firmware refused"),
		bootLine("held", tamper.ExtraInputs, "only the image's code started"),
		bootLine("held", tamper.Debug, "its evidence shows debugging"),
		"note: the machine's clock: ", "note: writes per second: ",
		"the kernel started the first process; see logs/console.log")
	fixture.Equal(t, lastLine(r), "EVERYTHING HELD, on a confidential machine.")
	b.verifyRecording("first")
	b.verifyRecording("second")
	fixture.Contains(t, fixture.File(t, b.out, "host.json"), `"kernel"`, `"concordat": "concordat `,
		b.manifest.Outputs[image.FirmwareFile])
	commands := string(fixture.File(t, b.out, "logs", "commands.log"))
	for _, unwanted := range []string{"concordat recover approve", "--ram", "--cpus", "--bind"} {
		fixture.Equal(t, strings.Contains(commands, unwanted), false, unwanted)
	}
}

func TestASoundServerWithTDX(t *testing.T) {
	b := newBench(t, image.TDX)
	b.manifest.MemoryMiB = image.DefaultMemoryMiB
	r := b.check().Exits(0).Prints(
		"predicted value: mrservicetd, mrtd, rtmr0, rtmr1, rtmr2, rtmr3\n",
		"held: a second machine joins\n", "held: after a power cut the service comes back by the member's share",
		"note: sealed data: nodes on this platform seal nothing",
		bootLine("held", tamper.ChangedInitrd, "the firmware refused"),
		bootLine("not checked", tamper.Debug, "QEMU starts no such machine"))
	fixture.Contains(t, lastLine(r), "EVERYTHING HELD", "NOT CHECKED: the boot debug")
	fixture.Contains(t, fixture.File(t, b.out, "logs", "commands.log"), "your share is handed in")
	b.verifyRecording("first")
}

// The script passes its variables and flags on, to the program on the PATH.
func TestTheScriptWithTheHostsFirmware(t *testing.T) {
	b, port := newBench(t, image.TDX), freePort(t)
	fixture.Check(t, os.Symlink(service.Binary(t), filepath.Join(b.dir, "concordat")))
	script := filepath.Join(fixture.Root(t), "node", "deploy", "machine-check")
	cmd := b.onServer(exec.CommandContext(t.Context(), script, b.Genuine, "--out", b.out, "--isolated",
		"--firmware", "host.fd", "--ram", "2GB", "--ntp", "127.0.0.1", "--", "-name", "a b"))
	cmd.Env = append(cmd.Env, "PATH="+b.dir+":"+os.Getenv("PATH"), "PORT="+port, "ALLOW=OutOfDate")
	r := b.run(cmd).Exits(0).Prints("note: weaker evidence is allowed: OutOfDate", "so you trust its maker",
		"--like copied mrtd and rtmr0")
	fixture.Equal(t, lastLine(r), "EVERYTHING HELD, on a confidential machine. "+
		"NOT CHECKED: a second machine joins; the boots that must fail.")
	fixture.Contains(t, fixture.File(t, b.out, "logs", "commands.log"), "--address 127.0.0.1:"+port,
		"--allow OutOfDate", "--ntp=127.0.0.1", "--ram=2GB", filepath.Join(b.dir, "host.fd"),
		"--isolated -- -name 'a b'")
	b.run(exec.CommandContext(t.Context(), script, b.dir)).Exits(2).PrintsStderr("usage: ")
}

// No failure here hides the next.
func TestAServerThatLetsItsHostIn(t *testing.T) {
	b := newBench(t, image.SNP)
	b.SameKeys = true
	b.Boots = map[string]conduct{
		tamper.ChangedKernel: qemuFails, tamper.ChangedInitrd: unmeasured,
		tamper.ChangedCommandLine: nodeFails, tamper.LittleMemory: fallsBack,
		tamper.Debug: foreignRoot,
	}
	b.check("--isolated").Exits(1).Prints(
		"FAILED: sealed data does not open under another image: it opened",
		bootLine("FAILED", tamper.ChangedKernel, "the machine has ended"), "    qemu: no such option",
		bootLine("FAILED", tamper.ChangedInitrd, "the altered machine has the listed evidence"),
		bootLine("FAILED", tamper.ChangedCommandLine, "the machine gave up"),
		bootLine("FAILED", tamper.LittleMemory, "code of the host ran: shim"),
		bootLine("FAILED", tamper.Debug, "`concordat attest verify`"),
		"note: sealed data under other host data: it opens",
		"\nNOT EVERYTHING HELD. The files are in "+b.out+"\n")
}

func TestAKernelThatFailsInSilenceGetsAConsole(t *testing.T) {
	b := newBench(t, image.SNP)
	b.Boots = map[string]conduct{"first": panics, tamper.Console: panics}
	b.check().Exits(1).Prints("FAILED: the kernel starts", "note: a last boot with a console",
		"it did not come up: the machine has ended; see logs/console.log", "    Kernel panic")
}

func TestAWrongRegisterIsNamed(t *testing.T) {
	b := newBench(t, image.TDX)
	right, wrong := b.manifest.Registers["rtmr0"], strings.Repeat("7", 96)
	b.manifest.Registers["rtmr0"] = wrong
	b.check().Exits(1).Prints("FAILED: each register", "describes\n    rtmr0 is "+right+", not "+wrong+
		"\nnot checked: the processor's evidence", "not checked: the boots that must fail")
	b.verifyRecording("first")
}

func TestAWrongLaunchDigestIsNamed(t *testing.T) {
	b := newBench(t, image.SNP)
	b.manifest.Measurement = strings.Repeat("7", 96)
	b.check().Exits(1).Prints("FAILED: each register", "launch_digest is ")
}

func TestAWrongMeasurementFailsWithoutRegistersToo(t *testing.T) {
	b := newBench(t, image.TDX)
	b.manifest.Measurement, b.manifest.Registers = strings.Repeat("7", 96), nil
	b.check().Exits(1).Prints("not checked: each register", "FAILED: the processor's evidence",
		"its node runs other code")
}

func TestAnImageWithGeneralFirmwareFails(t *testing.T) {
	b := newBench(t, image.SNP)
	delete(b.manifest.Outputs, image.TerminatedCommandLineFile)
	b.check().Exits(1).Prints("its firmware lets the host start other code")
}

func TestEmulation(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*bench)
		code  int
		lines []string
	}{
		"sound": {func(*bench) {}, 3, []string{
			"not checked: each register", "not checked: sealed data", "\nNOT CONFIDENTIAL: ",
		}},
		"a changed kernel starts": {
			func(b *bench) {
				b.Boots = map[string]conduct{
					tamper.ChangedKernel: kernelStops, tamper.LittleMemory: kernelStops,
				}
			}, 1,
			[]string{
				bootLine("FAILED", tamper.ChangedKernel, "the firmware started what was altered"),
				bootLine("not checked", tamper.LittleMemory, "the kernel started even so"),
			},
		},
		"the sealing key changes": {func(b *bench) { b.NewKeys = true }, 1, []string{
			"FAILED: after a power cut", "the node cannot open what it sealed",
		}},
		"the node fails at its end": {func(b *bench) { b.Unclean = true }, 1, []string{
			"FAILED: a request to power off",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newEmulation(t)
			c.fault(b)
			b.check("--emulate", "--isolated").Exits(c.code).Prints(c.lines...)
		})
	}
}

func TestASecondMachineThatDoesNotJoinFails(t *testing.T) {
	b := newBench(t, image.TDX)
	b.Boots = map[string]conduct{"second": nodeFails}
	b.check().Exits(1).Prints("FAILED: a second machine joins: the machine gave up; see logs/second.log")
}

func TestAnInterruptedCheckWritesItsFolder(t *testing.T) {
	b := newBench(t, image.SNP)
	b.Boots = map[string]conduct{"first": hangs}
	var log fixture.Log
	cmd := b.checkCommand("--port", freePort(t))
	cmd.Stdout = &log
	fixture.Check(t, cmd.Start())
	service.Wait(t, "the disk", func() bool { return strings.Contains(log.String(), "data disk") })
	fixture.Check(t, cmd.Process.Signal(os.Interrupt))
	fixture.Fails(t, cmd.Wait(), "exit status 1")
	fixture.Contains(t, log.String(), "the check was interrupted")
	fixture.Equal(t, b.report().Verdict, acceptance.Rejected)
}

func TestANodeOnAzure(t *testing.T) {
	b, address := newBench(t, image.Azure), "127.0.0.1:"+freePort(t)
	check := func(flags ...string) fixture.CommandResult {
		b.out = t.TempDir()
		return b.run(b.checkCommand(append(flags, "--url", "https://"+address)...))
	}
	b.run(b.command("init", "member", "alice")).Exits(0)
	b.run(b.command("init", "service", "alice.card", "--address", address, "--peer-address",
		"127.0.0.1:"+freePort(t), "--platform", "AzureSNP", "--host-data", b.manifest.HostData)).Exits(0)
	b.run(b.command("image", "disk")).Exits(0)
	check().Exits(1).Prints("FAILED: the node shows evidence")

	node := b.command("image", "run", b.Genuine)
	fixture.Check(t, node.Start())
	t.Cleanup(func() { _ = node.Wait() }) // it is killed with the test
	b.run(b.command("join", "service.invitation", "--wait", "--yes")).Exits(0)
	r := check().Exits(0).Prints("held: each register has its predicted value: pcr2, pcr4, pcr9",
		"held: the processor's evidence verifies", "held: AMD's firmware", "note: the machine's clock")
	fixture.Contains(t, lastLine(r), "EVERYTHING HELD", "NOT CHECKED: a second machine joins; a write",
		"the boots that must fail.")
	b.verifyRecording("first")
	var report acceptance.Report
	check("--output", "json").Exits(0).Decode(&report)
	fixture.DeepEqual(t, &report, b.report())

	b.manifest.HostData = strings.Repeat("7", 64)
	check().Exits(1).Prints("FAILED: the processor's evidence", "the node runs other code")
	b.manifest.Registers["pcr4"] = "77"
	check().Exits(1).Prints("FAILED: each register", "pcr4 is ")
}

func TestWrongUse(t *testing.T) {
	b := newBench(t, image.SNP)
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer l.Close()
	address := l.Addr().String()
	for flags, want := range map[string]string{
		"--out " + b.Genuine: "is not empty", "--port 0": "want 1 to", "--timeout 0s": "more than 0",
		"--program ./none": "--program", "--url=": "want https", "--url http://" + address: "want https",
		"--url https://a:secret@" + address:       "want https",
		"--url https://" + address + " --emulate": "starts no machine",
	} {
		b.run(b.checkCommand(strings.Fields(flags)...)).Exits(2).PrintsStderr(want)
	}
	b.run(b.command("image", "check", b.dir)).Exits(2).PrintsStderr("make machine-image")
	b.check("--port", strings.TrimPrefix(address, "127.0.0.1:")).Exits(1).Prints("name another --port")
}
