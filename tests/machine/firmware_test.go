//go:build integration

// firmware_test.go tests the firmware's pins, and those of its paths that image run does not take
// in emulation.

package machine

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/vm"
	"concordat/tests/fixture"
)

var longFlag = flag.Bool("long", false, "also boot the disk for TDX under Debian's firmware")

// firmwareStart starts a firmware in a machine without disk and network.
func firmwareStart(t *testing.T, dir, firmware string, args ...string) *vmProcess {
	return vmStart(t, dir, slices.Concat(strings.Fields(vm.QEMU+
		" -accel tcg -machine q35 -cpu max -m 512 -nodefaults -no-user-config -display none"+
		" -serial stdio -bios"), []string{firmware}, args)...)
}

// QEMU ends only if the machine powers off: here it would start again after a reset.
func TestTheFirmwareSaysWhyAndPowersOff(t *testing.T) {
	vmImage(t, image.SNP)
	const line = "-fw_cfg name=etc/boot/cmdline,file=tdx/cmdline0"
	huge := fixture.Save(t, "huge", "")
	fixture.Check(t, os.Truncate(huge, 130<<20))
	for _, tt := range []struct{ firmware, args, want string }{
		{"snp/OVMF.fd", "", "the table of digests is missing"},
		{buildCached("inputs/tdx.fd"), "", "the table of digests is missing"},
		{"tdx/OVMF.fd", "-smp 2", "the command line is missing"},
		{"tdx/OVMF.fd", line, "the kernel is missing"},
		{"tdx/OVMF.fd", line + " -m 128 -fw_cfg name=etc/boot/kernel,file=" + huge, "the kernel does not fit"},
		{"snp/OVMF.fd", "-m 64", "MemDetect.c:"},
		{"tdx/OVMF.fd", "-m 64", "MemDetect.c:"},
	} {
		log := firmwareStart(t, *imagesFlag, tt.firmware, strings.Fields(tt.args)...).exits(t, 0)
		fixture.Contains(t, log, "\n"+vm.RefusalPrefix+tt.want)
	}
}

// firmwarePatchedKernel returns the kernel with the values that QEMU's -kernel writes into its
// header when the machine has no SEV-SNP, and 512 MiB (hw/i386/x86.c).
func firmwarePatchedKernel(t *testing.T, dir string) []byte {
	const acpiBytes = 0x28000
	kernel, initrd := fixture.File(t, dir, image.KernelFile), fixture.File(t, dir, image.InitrdFile)
	le := binary.LittleEndian
	kernel[0x210] = 0xb0                                                         // type_of_loader
	kernel[0x211] |= 0x80                                                        // CAN_USE_HEAP
	le.PutUint32(kernel[0x218:], uint32(512<<20-acpiBytes-1-len(initrd))&^0xfff) // ramdisk_image
	le.PutUint32(kernel[0x21c:], uint32(len(initrd)))                            // ramdisk_size
	le.PutUint16(kernel[0x224:], 0xfe00)                                         // heap_end_ptr
	le.PutUint32(kernel[0x228:], 0x20000)                                        // cmd_line_ptr
	return kernel
}

// On SEV-SNP the three blobs come from -kernel, -initrd and -append, and not as named files.
func TestTheFirmwareChecksTheNumberedItems(t *testing.T) {
	dir, m := vmImage(t, image.SNP)
	kernel, digests := firmwarePatchedKernel(t, dir), fixture.File(t, dir, image.DigestsFile)
	sum := sha256.Sum256(kernel)
	copy(digests[len(digests)-len(sum):], sum[:])
	start := func(more ...string) *vmProcess {
		return firmwareStart(t, dir, image.FirmwareFile, append([]string{
			"-kernel", fixture.Save(t, "kernel", kernel), "-initrd", image.InitrdFile,
			"-append", m.CommandLine, "-device", fmt.Sprintf("loader,force-raw=on,addr=%#x,file=%s",
				m.DigestsAddress, fixture.Save(t, "digests", digests)),
		}, more...)...)
	}
	fixture.Contains(t, start("-append", "init=/bin/sh").exits(t, 0),
		"the command line is not the measured one")
	start().prints(t, "\nloader: starting the measured kernel\r\nEFI stub: Loaded initrd", 1)
}

func TestTheFirmwareExtendsThePredictedRTMRsInTheModel(t *testing.T) {
	dir, m := vmImage(t, image.TDX)
	script := filepath.Join(fixture.Root(t), "tests/machine/model/registers.py")
	buildRun(t, dir, buildCached("python/bin/python"), "-B", script).
		PrintsOnly(m.Registers["rtmr0"] + " " + m.Registers["rtmr1"] + "\n")
}

func TestTheVariablesOfRTMR0AreThoseOfARealMachine(t *testing.T) {
	dir, _ := vmImage(t, image.TDX)
	const variableBytes = 0x84000
	sum := sha512.Sum384(fixture.File(t, dir, image.FirmwareFile)[:variableBytes])
	fixture.Equal(t, bytes.Contains(fixture.Read(t, "more/clouds/qemu-tdx-ccel/ccel.bin"), sum[:]), true)
}

func TestOnlyThePinnedFirmwareGoesIntoAnImage(t *testing.T) {
	vmImage(t, image.SNP)
	inputs := t.TempDir()
	buildOutput(t, inputs, "cp", "-rs", buildCached("inputs")+"/.", ".")
	changed := fixture.File(t, inputs, "snp.fd")
	changed[0]++
	for target, content := range map[string][]byte{"snp": changed, "tdx": fixture.File(t, inputs, "snp.fd")} {
		name := filepath.Join(inputs, target+".fd")
		fixture.Check(t, os.Remove(name))
		fixture.Write(t, name, content)
		buildImage(t, "--for", target, "--inputs", inputs).Exits(cmdutil.ExitError).
			PrintsStderr(target + ".fd is not the firmware of this version")
	}
}

// The stage has built the real source. Here a script stands in for that build.
func TestAFirmwareThatCannotBeHadSaysWhatToDo(t *testing.T) {
	first, _ := vmImage(t, image.SNP)
	root := t.TempDir()
	buildOutput(t, fixture.Root(t), "cp", "--parents", "node/deploy/machine-image",
		"node/deploy/firmware/build", "node/tools/enclave/image/firmware.sha256", root)
	build := func(kept, script string) fixture.CommandResult {
		fixture.Check(t, os.WriteFile(filepath.Join(root, "node/deploy/firmware/build"),
			[]byte("#!/bin/sh\n"+script), 0o700))
		return buildRun(t, root, "env", "MIRROR=file://"+t.TempDir(), "KEPT="+kept, "APP=.",
			"node/deploy/machine-image", "firmware").Exits(1)
	}
	build("", "").PrintsStderr("orig.tar.xz could not be fetched", "snapshot.debian.org", "KEPT=DIR")
	kept := filepath.Join(first, "../kept")
	build(kept, "exit 1").PrintsStderr("could not be built", "firmware.log", "KEPT=DIR")
	build(kept, `mkdir "$2" && cp "$KEPT"/*-snp.fd "$2/snp.fd" && echo >"$2/tdx.fd"`).
		PrintsStderr("the firmware is not the pinned one")
}

func TestTheDiskForTDXStartsUnderAHostsFirmware(t *testing.T) {
	if !*longFlag {
		t.Skip("run by `make soak`")
	}
	dir, _ := vmImage(t, image.TDX)
	p := vmShell(t, vmFound(t), "exec concordat image run %q data.img --publish= --cpus 2 %s", dir,
		vmFlags)
	p.prints(t, "node started", 1)
	fixture.Check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	fixture.Contains(t, p.exits(t, 0), "you trust", "ACPI's interpreter is off; processors: 2")
}
