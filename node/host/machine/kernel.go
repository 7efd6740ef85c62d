// kernel.go has what an image tells its kernel, and the drivers that it brings. Both are measured.

package machine

import (
	"slices"
	"strings"
)

// The places that an image is built for.
const (
	SNP   = "snp"
	TDX   = "tdx"
	Azure = "azure"
)

// commonParameters keep the kernel silent, because its dumps show registers, and take away what a
// node does not need. The kernel hands the first one to the program as a variable.
const commonParameters = roleVariable + "=" + roleFirst + " rdinit=" + program +
	" console=null panic=-1 oops=panic lockdown=confidentiality module.sig_enforce=1 nohibernate" +
	" ia32_emulation=0 efi=noruntime ipv6.disable=1 random.trust_cpu=on" +
	" random.trust_bootloader=off sysctl.kernel.sysrq=0 sysctl.kernel.kexec_load_disabled=1"

// noACPIPrograms keeps the kernel from running the programs in ACPI tables. The image's own
// firmware has none, but on TDX a host's firmware passes the host's tables on.
//
//   - Without acpi_init it loads no AML, which can reach all memory.
//   - ERST has instructions of its own, and BERT names memory to read. Their drivers start without
//     acpi_init.
const noACPIPrograms = "initcall_blacklist=acpi_init erst_disable bert_disable"

// withoutACPI has the kernel search the PCI buses itself. A restart through ACPI would write a byte
// of the host's choice to an address of its choice.
const withoutACPI = "pci=lastbus=1 reboot=triple"

// noTimerCheck skips a test of the timer that fails in emulation on a busy host. The kernel's
// fallback crashes a QEMU without an 8259. Under KVM the kernel skips that test by itself.
const noTimerCheck = "no_timer_check"

// CommandLine returns the kernel's command line for a place. Azure's TPM and devices need ACPI, and
// there the tables come from Microsoft's firmware inside the machine.
func CommandLine(place string) string {
	if place == Azure {
		return commonParameters
	}
	return commonParameters + " " + noACPIPrograms + " " + withoutACPI + " " + noTimerCheck
}

// driverGroups has the drivers in the order of loading: each after those that it needs. NVMe, ext4
// and the TPM are built into Debian's kernel for clouds.
var driverGroups = []struct {
	names  string
	places []string
}{
	// sev-guest needs AES-GCM, and does not list that among its dependencies.
	{"cryptd crypto_simd gf128mul aesni-intel", []string{SNP}},
	{"configfs tsm", []string{SNP, TDX}},
	{"sev-guest", []string{SNP}},
	{"tdx-guest gve", []string{TDX}},
	{"virtio_blk failover net_failover virtio_net", []string{SNP, TDX, Azure}},
	{"hv_vmbus hv_utils hv_netvsc pci-hyperv-intf pci-hyperv", []string{Azure}},
	{"scsi_common scsi_mod scsi_transport_fc hv_storvsc sd_mod", []string{Azure}},
}

// Drivers returns the kernel's modules for any of the places, in the order of loading. An image has
// each as /modules/NAME.ko.xz.
func Drivers(places ...string) (names []string) {
	for _, g := range driverGroups {
		needs := func(place string) bool { return slices.Contains(g.places, place) }
		if slices.ContainsFunc(places, needs) {
			names = append(names, strings.Fields(g.names)...)
		}
	}
	return names
}
