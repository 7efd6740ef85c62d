//go:build integration

package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"concordat/node/tools/enclave/image"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/manual"
)

func bootCheckScript(t *testing.T) string {
	return filepath.Join(fixture.Root(t), "node", "deploy", "machine-check")
}

// checkCommand is the manual's command for hardware.
const checkCommand = "concordat image check dist/machine/snp"

// checkPort reserves the ports of one check, and returns the first.
func checkPort(t *testing.T) int { return ports.Reserve(t, 10) }

// stepTimeout lets a check that hangs write its logs before vmTimeout ends it.
const stepTimeout = vmTimeout / 2

func printLogsOfFailedCheck(t *testing.T, folder string) {
	if !t.Failed() {
		return
	}
	for _, file := range fixture.Must(filepath.Glob(filepath.Join(folder, "logs", "*")))(t) {
		text := fixture.File(t, file)
		t.Logf("the end of %s:\n%s", filepath.Base(file), text[max(0, len(text)-3000):])
	}
}

// These machines are not isolated, so that they reach each other through the host's loopback.
// Virtual nodes connect to nothing else.
func TestTheCheckOfHardwareHoldsButIsNotConfidential(t *testing.T) {
	dir, m := vmImage(t, image.SNP)
	folder := t.TempDir()
	t.Cleanup(func() { printLogsOfFailedCheck(t, folder) })
	out := vmShell(t, folder, "%s --out . --port %d --timeout %s %s",
		strings.Replace(checkCommand, "dist/machine/snp", dir, 1), checkPort(t), stepTimeout,
		strings.Replace(vmFlags, "--isolated", "", 1)).exits(t, 3)
	fixture.Contains(t, out, "held: the kernel starts, without ACPI's interpreter",
		"held: a second machine joins", "held: a write is committed, and its receipt verifies",
		"held: after a power cut the service comes back", "held: a request to power off",
		"held: the boot changed-kernel", "held: the boot extra-inputs", "note: the machine's clock",
		"note: writes per second", "NOT CONFIDENTIAL")
	fixture.Contains(t, fixture.File(t, folder, "logs", "console.log"), "Linux version",
		"machine: ACPI's interpreter is off")
	fixture.Contains(t, fixture.File(t, folder, "host.json"), "QEMU emulator version",
		m.Outputs[image.FirmwareFile])
	if strings.Contains(out, "EVERYTHING HELD") || strings.Contains(out, "processor's evidence") {
		t.Error("it claims too much")
	}
}

// A host says that it has SEV-SNP, and starts an ordinary machine.
func TestAMachineThatIsNotConfidentialIsRefused(t *testing.T) {
	dir, _ := vmImage(t, image.SNP)
	bin := t.TempDir()
	fixture.Check(t, os.WriteFile(filepath.Join(bin, "concordat"), fmt.Appendf(nil, `#!/bin/bash
[[ $* = *--dry-run* ]] || exec %[1]q "$@"
%[1]q "$@" | jq '.confidential = true'
`, *concordatFlag), 0o700))
	out := vmShell(t, bin, "PATH=$PWD:$PATH PORT=%d bash %q %q %s", checkPort(t), bootCheckScript(t),
		dir, vmFlags).exits(t, 1)
	fixture.Contains(t, out, "attestation.platform is SNP: this machine has no device that makes evidence",
		"the machine restarts in 30s", "NOT EVERYTHING HELD")
}

// manualScript returns the lines of docs/ENCLAVES.md that boot and stop a machine, with the
// machine's terminal in the background. The stage runs their first block, and the tests above
// their last.
func manualScript(t *testing.T) (script string) {
	page := manual.Read(t, "ENCLAVES.md")
	steps := append(page.Section(t, "## Confidential VMs").Steps(),
		page.Section(t, "## Test your hardware").Steps()...)
	fixture.Equal(t, steps[0].Script, "make machine-image FOR=snp\n")
	fixture.Equal(t, steps[len(steps)-1].Script, checkCommand+"\n")
	for _, step := range steps[1 : len(steps)-1] {
		script += strings.TrimSpace(step.Script)
		if step.Terminal != "" {
			script += " > machine.log &"
		}
		script += "\n"
	}
	return script
}

func TestTheManual(t *testing.T) {
	dir, _ := vmImage(t, image.SNP)
	address := ports.Address(t)
	script := strings.NewReplacer("127.0.0.1:8000", address, "dist/machine/snp", dir,
		"image run", "image run "+vmFlags+" --publish "+address,
	).Replace(manualScript(t))
	out := vmShell(t, t.TempDir(), "trap 'cat machine.log' EXIT\n%s\n"+
		"cmp service_cert.pem copy/node/service_cert.pem\ne2fsck -fn data.img", script).exits(t, 0)
	fixture.Contains(t, out, "emulated, and not confidential", "nodecert.pem",
		"closed=/sys/kernel/config/tsm/report", "the host asks for a power-off", "node stopping",
		"the node ended: exit status 0", "the machine is off")
	if strings.Contains(out, "does not load") {
		t.Error("a driver does not load")
	}
}

func TestARefusedMachineRestartsByItself(t *testing.T) {
	dir, _ := vmImage(t, image.SNP)
	folder := vmFound(t)
	vmShell(t, folder, "debugfs -w -R 'symlink node/ledger /dev' data.img").exits(t, 0)
	p := vmShell(t, folder, "exec concordat image run %q data.img --publish= %s", dir, vmFlags)
	p.prints(t, `no node starts: the data disk: "node/ledger" is a link`, 2)
	fixture.Check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	fixture.Contains(t, p.exits(t, 0), "the machine restarts in 30s", "the machine is off")
}
