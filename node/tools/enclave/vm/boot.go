// boot.go chooses the firmware of a machine, and says whom that choice trusts.

package vm

import (
	"cmp"
	"errors"
	"fmt"

	"concordat/node/tools/enclave/image"
)

// emulationFirmware is that of Debian's package ovmf.
const emulationFirmware = "/usr/share/ovmf/OVMF.fd"

// maxSNPMemoryMiB leaves room for devices in the 40 bits of addresses that the firmware maps.
const maxSNPMemoryMiB = 512 << 10

// OwnFirmware reports whether the machine starts under Concordat's firmware, which has one
// processor.
func (m *Machine) OwnFirmware() bool {
	if m.Manifest.For == image.TDX {
		listsAnother := m.Confidential && m.Manifest.MemoryMiB == 0
		if m.Firmware != "" || m.CPUs != image.Processors || listsAnother {
			return false
		}
	}
	return m.Manifest.HasOwnFirmware()
}

// Warnings says whom the machine trusts beside its processor, and what changes its measurement.
func (m *Machine) Warnings() (warnings []string) {
	target, own, listedMiB := m.Manifest.For, m.OwnFirmware(), m.Manifest.MemoryMiB
	switch {
	case target == image.SNP && !own:
		warnings = append(warnings, "this image's firmware lets the host run any program under the image's measurement: build the image with this version")
	case target == image.SNP && m.MemoryMiB > maxSNPMemoryMiB:
		warnings = append(warnings, "the firmware for SEV-SNP may refuse more than 512GB of memory: lower --ram if it does")
	case target == image.SNP && m.Firmware != "":
		warnings = append(warnings, "--firmware has no effect: SEV-SNP measures the image's own firmware")
	case target == image.TDX && !own:
		warnings = append(warnings, "with --firmware, or with --cpus above 1, the machine starts under the host's firmware and ACPI tables: you trust their supplier, because either can take it over")
		if listedMiB != 0 {
			warnings = append(warnings, "the image's measurement is for its own firmware: build it with LIKE=QUOTE for this machine")
		}
	case target == image.TDX && m.Confidential && m.MemoryMiB != listedMiB:
		warnings = append(warnings, fmt.Sprintf("the image's measurement is for %dMB of memory: leave --ram out, or list a build with MEMORY=%dMB", listedMiB, m.MemoryMiB))
	}
	return warnings
}

func (m *Machine) bootArgs(virtio string) ([]string, error) {
	snp := m.Manifest.For == image.SNP
	switch {
	case snp && m.CPUs != image.Processors:
		return nil, errors.New("the image for SEV-SNP has one processor: leave --cpus out")
	case snp && m.Confidential:
		return append(m.kernelArgs(), "-bios", m.path(image.FirmwareFile)), nil
	case m.OwnFirmware():
		return m.fileArgs(), nil
	case snp: // an image of an earlier release has no table of digests for emulation
		return m.kernelArgs(), nil
	case !m.Confidential || m.Firmware != "":
		return m.diskArgs(virtio), nil
	case m.Manifest.MemoryMiB == 0:
		return nil, errors.New("this image is measured for the host's firmware: name that with --firmware")
	}
	return nil, errors.New("the image's firmware starts one processor: leave --cpus out, or name the host's firmware with --firmware, and trust its supplier")
}

// kernelArgs are those from which QEMU makes the table of digests on SEV-SNP.
func (m *Machine) kernelArgs() []string {
	return []string{"-kernel", m.path(image.KernelFile), "-initrd", m.path(image.InitrdFile),
		"-append", m.Manifest.CommandLine}
}

// fileArgs offers the kernel as it is. Outside SEV-SNP, -kernel may change its header.
func (m *Machine) fileArgs() []string {
	file := func(name string) string { return "file=" + quoteOption(m.path(name)) }
	args := []string{"-bios", m.path(image.FirmwareFile),
		"-fw_cfg", "name=etc/boot/kernel," + file(image.KernelFile),
		"-fw_cfg", "name=etc/boot/initrd," + file(image.InitrdFile),
		"-fw_cfg", "name=etc/boot/cmdline," + file(image.TerminatedCommandLineFile)}
	if m.Manifest.For == image.SNP {
		args = append(args, "-device", fmt.Sprintf("loader,force-raw=on,addr=%#x,%s",
			m.Manifest.DigestsAddress, file(image.DigestsFile)))
	}
	return args
}

func (m *Machine) diskArgs(virtio string) []string {
	format, file := "raw", image.DiskFile
	if m.Manifest.For == image.Azure {
		format, file = "vpc", image.VHDFile
	}
	return []string{"-bios", cmp.Or(m.Firmware, emulationFirmware),
		"-drive", "if=none,id=boot,readonly=on,format=" + format + ",file=" + quoteOption(m.path(file)),
		"-device", "virtio-blk-pci,drive=boot,bootindex=0" + virtio}
}
