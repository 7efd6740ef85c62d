//go:build integration

// tamper_test.go has the boots that must fail. The one that starts a kernel is in tables_test.go,
// and for SEV-SNP in the test of `concordat image check`.

package machine

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/tamper"
	"concordat/node/tools/enclave/vm"
	"concordat/tests/fixture"
)

// tamperBoots returns the boots of an image by their names. They have the arguments for hardware,
// since emulation takes its memory backend too.
func tamperBoots(t *testing.T, target image.Target) map[string]tamper.Boot {
	dir, _ := vmImage(t, target)
	work := filepath.Join(t.TempDir(), "with, comma")
	boots := map[string]tamper.Boot{}
	for _, b := range fixture.Must(tamper.Prepare(dir, work, true))(t) {
		boots[b.Name] = b
	}
	return boots
}

// tamperStart starts a boot, and waits for its first outcome.
func tamperStart(t *testing.T, b tamper.Boot, disk string) *vmProcess {
	p := vmStart(t, t.TempDir(), slices.Concat(
		[]string{*concordatFlag, "image", "run", b.Image, disk, "--publish="},
		strings.Fields(vmFlags), []string{"--"}, b.Args)...)
	for tamper.Classify(p.String()) == tamper.Pending {
		select {
		case <-p.ended:
			return p
		case <-time.After(100 * time.Millisecond):
		}
	}
	return p
}

func tamperExpect(t *testing.T, log string, want tamper.Outcome) {
	t.Helper()
	if got := tamper.Classify(log); got != want {
		t.Fatalf("%q, want %q; markers: %v", got, want, tamper.Markers(log))
	}
}

var tamperRefusals = map[string]string{
	tamper.ChangedKernel:      "firmware: the kernel is not the measured one",
	tamper.ChangedInitrd:      "firmware: the initrd is not the measured one",
	tamper.ChangedCommandLine: "firmware: the command line is not the measured one",
	tamper.LittleMemory:       "firmware: the kernel returned: give the machine more memory",
}

func tamperRefused(t *testing.T, b tamper.Boot) {
	p := tamperStart(t, b, fixture.Save(t, "data.img", make([]byte, 4096)))
	tamperExpect(t, p.String(), tamper.Refused)
	log := p.exits(t, 1)
	tamperExpect(t, log, tamper.Refused)
	fixture.Contains(t, log, "\n"+tamperRefusals[b.Name]+"\n")
}

func tamperAllRefused(t *testing.T, target image.Target) {
	boots := tamperBoots(t, target)
	for name := range tamperRefusals {
		t.Run(name, func(t *testing.T) { tamperRefused(t, boots[name]) })
	}
}

func TestTheFirmwareForTDXStartsNothingElse(t *testing.T) { tamperAllRefused(t, image.TDX) }

func TestTheFirmwareForSNPStartsNothingElse(t *testing.T) { tamperAllRefused(t, image.SNP) }

// tamperControl starts Debian's general firmware, and returns the markers up to the last one.
func tamperControl(t *testing.T, last string, args ...string) []string {
	p := vmStart(t, t.TempDir(), slices.Concat(strings.Fields(vm.QEMU+
		" -accel tcg -machine q35 -cpu max -m 512 -nodefaults -no-user-config -display none"+
		" -no-reboot -serial stdio -bios /usr/share/ovmf/OVMF.fd"), args)...)
	p.prints(t, "HOST CODE RAN: "+last, 1)
	p.kill()
	tamperExpect(t, p.String(), tamper.HostCodeRan)
	return tamper.Markers(p.String())
}

// Without this control, the other tests would pass with markers that do not work.
func TestAGeneralFirmwareRunsEveryMarker(t *testing.T) {
	boots := tamperBoots(t, image.SNP)
	extra := boots[tamper.ExtraInputs].Args
	// Debian 12's firmware does not know the shim's name yet, so it gets that file as its kernel.
	var shim string
	for _, arg := range extra {
		if path, isShim := strings.CutPrefix(arg, "name=etc/boot/shim,file="); isShim {
			shim = strings.ReplaceAll(path, ",,", ",")
		}
	}
	got := tamperControl(t, "usb", append(boots[tamper.LittleMemory].Args, "-kernel", shim)...)
	fixture.SlicesEqual(t, got, strings.Fields("cd-rom nvme sata shim usb virtio-blk virtio-scsi"))

	// The tables need a kernel. The changed one shows that it still boots. A later firmware would
	// prefer the shim to it, and without nosmp it would hang at the mailbox.
	for i := range extra {
		extra[i] = strings.Replace(extra[i], "name=etc/boot/shim", "name=opt/unused", 1)
	}
	kernel := filepath.Join(boots[tamper.ChangedKernel].Image, image.KernelFile)
	got = tamperControl(t, "acpi",
		append(extra, "-kernel", kernel, "-append", "console=ttyS0 nosmp panic=-1")...)
	fixture.SlicesEqual(t, got, strings.Fields("acpi option-rom smbios"))
}
