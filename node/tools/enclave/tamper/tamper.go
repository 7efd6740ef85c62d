// Package tamper prepares the boots of a machine image in which no code of the host may run, and
// classifies their logs. The host's code is a marker, which only prints a line.
//
// The package writes files, and starts nothing.
package tamper

import (
	"fmt"
	"slices"

	"concordat/node/tools/enclave/image"
)

// Boot is one start of a machine: `concordat image run Image DISK -- Args`.
type Boot struct {
	Name  string   // fit for a file
	Image string   // folder
	Args  []string // further arguments of QEMU
	// Altered says that the boot changes something that evidence covers. A start is then right only
	// with other evidence.
	Altered bool
}

// The names of the boots that Prepare returns.
const (
	ChangedKernel      = "changed-kernel"
	ChangedInitrd      = "changed-initrd"
	ChangedCommandLine = "changed-command-line"
	// LittleMemory makes the kernel return to the firmware, and offers bootable disks.
	LittleMemory = "little-memory-and-disks"
	// ExtraInputs offers a shim, an option ROM, and tables of ACPI and SMBIOS. The machine must
	// start as it does without them.
	ExtraInputs = "extra-inputs"
	// Debug lets the host read the machine's memory. The measurement stays, and the evidence has a
	// flag. It needs hardware. On TDX, a QEMU or KVM without patches refuses to start it.
	Debug = "debug"
)

// Prepare returns the boots for an image for SEV-SNP or TDX, and writes their files below workDir.
// confidential says that they will run on such hardware.
func Prepare(imageDir, workDir string, confidential bool) ([]Boot, error) {
	w, err := openWorkspace(imageDir, workDir)
	if err != nil {
		return nil, err
	}
	boots := []Boot{
		w.changedKernel(), w.changedInitrd(), w.changedCommandLine(ChangedCommandLine),
		w.littleMemory(confidential), w.extraInputs(),
	}
	if confidential {
		boots = append(boots, debugBoot(w.image, w.manifest.For))
	}
	if w.err != nil {
		return nil, w.err
	}
	return boots, nil
}

// OtherImage returns a boot in which SEV-SNP hardware starts the node under another measurement.
// Elsewhere the firmware refuses it.
func OtherImage(imageDir, workDir string) (Boot, error) {
	w, err := openWorkspace(imageDir, workDir)
	if err != nil {
		return Boot{}, err
	}
	boot := w.changedCommandLine("other-image")
	return boot, w.err
}

func (w *workspace) littleMemory(confidential bool) Boot {
	size := littleMemoryMiB(w.size(image.KernelFile), w.size(image.InitrdFile))
	args := []string{"-m", fmt.Sprint(size)}
	if confidential {
		args = append(args, backendArgs(size)...)
	}
	return Boot{
		Name: LittleMemory, Image: w.image, Args: append(args, w.diskArgs()...),
		Altered: w.manifest.For == image.TDX, // RTMR0 covers the size
	}
}

// littleMemoryMiB returns a size in which the firmware can check the kernel and the initrd, and
// load a second copy of the kernel. What is left does not hold the unpacked kernel and its own copy
// of the initrd, so the kernel returns.
func littleMemoryMiB(kernelBytes, initrdBytes int64) int64 {
	const firmwareMiB, stepMiB = 96, 8
	size := firmwareMiB + (2*kernelBytes+initrdBytes)>>20
	return size - size%stepMiB
}

func (w *workspace) extraInputs() Boot {
	shim := w.offer("shim.efi", encodeProgram(efiApplication, "shim"))
	rom := w.offer("option.rom", encodeOptionROM(encodeProgram(efiDriver, "option-rom")))
	return Boot{Name: ExtraInputs, Image: w.image, Args: slices.Concat([]string{
		"-fw_cfg", "name=etc/boot/shim,file=" + shim,
		"-device", "virtio-rng-pci,romfile=" + rom,
	}, w.acpiArgs(), smbiosArgs())}
}
