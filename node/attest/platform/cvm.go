// cvm.go detects a confidential virtual machine: a guest whose memory its host cannot read. It uses
// what Linux shows, and works even where no evidence is available, so that such a machine is never
// treated as an ordinary one.
//
// A host that can run such guests is not one itself, although its processor has the same flags. Its
// /dev/sev serves to start them.

package platform

import (
	"bufio"
	"io"
	"io/fs"
	"slices"
	"strings"
)

// Guest is a confidential guest.
type Guest struct {
	Name       string // the vendor's name
	DetectedBy string // where it was detected
	Advice     string // how to get evidence of it, or why nodes cannot
}

// CPUID executes the instruction, which the hypervisor may answer; nil where it is not available.
type CPUID func(leaf uint32) (eax, ebx, ecx, edx uint32)

// Texts for Guest.Advice.
const (
	needTDX = "its evidence comes from the kernel's files: use Linux 6.7 or newer, and let this process write to /sys/kernel/config/tsm/report, in a container too"
	needSNP = "load the kernel's module sev-guest (Linux 5.19 or newer), and let this process open /dev/sev-guest or write to /sys/kernel/config/tsm/report, in a container too"
)

// Azure's confidential machines.
var (
	azureSNPGuest = Guest{
		"a confidential virtual machine of Azure", "Microsoft's hypervisor says so",
		"its evidence comes from a virtual TPM: set attestation.platform to AzureSNP",
	}
	azureTDXGuest = Guest{
		"a confidential virtual machine of Azure", "Microsoft's hypervisor says so",
		"it has TDX behind a virtual TPM, and this kind is not supported: take one with SEV-SNP",
	}
)

// FindGuest examines the folders /dev, /proc and /sys below root. It returns nil for an ordinary
// machine.
func FindGuest(root fs.FS, cpuid CPUID) *Guest {
	flags := readCPUFlags(root)
	switch {
	case fileExists(root, "dev/tdx_guest"):
		return &Guest{"an Intel TDX guest", "/dev/tdx_guest", needTDX}
	case fileExists(root, "dev/tdx-guest"): // kernels before Linux 6.2
		return &Guest{"an Intel TDX guest", "/dev/tdx-guest", needTDX}
	case flags["tdx_guest"]: // Linux sets it in guests only
		return &Guest{"an Intel TDX guest", "tdx_guest in /proc/cpuinfo", needTDX}
	case fileExists(root, "sys/devices/system/cpu/sev"): // since Linux 6.11, in guests only
		return &Guest{"an AMD SEV-SNP guest", "/sys/devices/system/cpu/sev", needSNP}
	case fileExists(root, "sys/devices/platform/sev-guest"): // since Linux 5.19, in guests only
		return &Guest{"an AMD SEV-SNP guest", "/sys/devices/platform/sev-guest", needSNP}
	case !flags["hypervisor"] || isSEVHost(root):
		return nil
	case fileExists(root, "dev/sev"): // kernels before Linux 5.19
		return &Guest{"an AMD SEV-SNP guest", "/dev/sev", needSNP}
	case flags["sev_snp"]:
		return &Guest{"an AMD SEV-SNP guest", "sev_snp in /proc/cpuinfo", needSNP}
	}
	return detectAzureGuest(cpuid)
}

func fileExists(root fs.FS, name string) bool {
	_, err := fs.Stat(root, name)
	return err == nil
}

// isSEVHost reports whether the machine has AMD's security processor itself, or may start guests.
// It may still run under a hypervisor, like Xen's first machine.
func isSEVHost(root fs.FS) bool {
	for _, bus := range []string{"pci", "platform"} {
		entries, _ := fs.ReadDir(root, "sys/bus/"+bus+"/drivers/ccp") // no folder: no device
		if slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
			return strings.Contains(e.Name(), ":")
		}) {
			return true
		}
	}
	enabled, _ := fs.ReadFile(root, "sys/module/kvm_amd/parameters/sev") // no file: no
	return len(enabled) > 0 && (enabled[0] == 'Y' || enabled[0] == '1')
}

// maxCPUInfo bounds the part of /proc/cpuinfo that is read: the first processor takes 2 KiB.
const maxCPUInfo = 64 << 10

// readCPUFlags returns the flags of the first processor.
func readCPUFlags(root fs.FS) map[string]bool {
	flags := map[string]bool{}
	f, err := root.Open("proc/cpuinfo")
	if err != nil {
		return flags
	}
	defer f.Close()
	lines := bufio.NewScanner(io.LimitReader(f, maxCPUInfo))
	for lines.Scan() {
		if name, list, _ := strings.Cut(lines.Text(), ":"); strings.TrimSpace(name) == "flags" {
			for _, flag := range strings.Fields(list) {
				flags[flag] = true
			}
			break
		}
	}
	return flags
}

// Microsoft's hypervisor's description of a guest (Hypervisor Top-Level Functional Specification,
// feature and interface discovery).
const (
	leafVendor    = 0x40000000
	leafFeatures  = 0x40000003
	leafIsolation = 0x4000000c
	lastLeaf      = 0x4000ffff

	featureRoot     = 1 << 12 // the host's own machine, in EBX of the features
	featureIsolated = 1 << 22
	kindMask        = 0xf // in EBX of the isolation
	kindSNP         = 2
	kindTDX         = 3
)

// detectAzureGuest detects Azure's confidential machines. A layer of Azure's own hides the
// processor's features from Linux there.
func detectAzureGuest(cpuid CPUID) *Guest {
	if cpuid == nil {
		return nil
	}
	last, b, c, d := cpuid(leafVendor)
	if last < leafIsolation || last > lastLeaf || registersToString(b, c, d) != "Microsoft Hv" {
		return nil
	}
	if _, features, _, _ := cpuid(leafFeatures); features&featureIsolated == 0 ||
		features&featureRoot != 0 {
		return nil
	}
	switch _, kind, _, _ := cpuid(leafIsolation); kind & kindMask {
	case kindSNP:
		return new(azureSNPGuest)
	case kindTDX:
		return new(azureTDXGuest)
	}
	return nil
}

func registersToString(registers ...uint32) string {
	var b []byte
	for _, r := range registers {
		b = append(b, byte(r), byte(r>>8), byte(r>>16), byte(r>>24))
	}
	return string(b)
}
