// qemu.go makes QEMU's command line. That for SEV-SNP and TDX follows QEMU's manual, and has not
// run on hardware.

package vm

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/base/textfile"
	"concordat/node/tools/enclave/image"
)

// QEMU is the program that runs machines.
const QEMU = "qemu-system-x86_64"

// The network in which QEMU puts a machine.
var (
	DefaultAddress = netip.MustParsePrefix("10.0.2.15/24")
	DefaultGateway = netip.MustParseAddr("10.0.2.2")
	DefaultDNS     = netip.MustParseAddr("10.0.2.3")
)

// Machine describes a machine to run. Its paths are absolute, so that QEMU takes none for a
// protocol.
type Machine struct {
	Image    string // folder
	Manifest *image.Manifest
	Disk     string
	// Confidential asks for SEV-SNP or TDX. Without it the processors are emulated.
	Confidential bool
	Firmware     string // the host's, which starts the image's disk; see OwnFirmware
	CPUs         int
	MemoryMiB    int
	// Publish has addresses of the host. Each leads to the same port of the machine.
	Publish []netip.AddrPort
	// Isolated lets the machine open no connection.
	Isolated bool
	// More are further arguments of QEMU.
	More []string
}

// maxParameterSize is the size that the kernel gives each file in /sys.
const maxParameterSize = 4096

// HostSupports reports whether the host can run an image confidentially. root is its root folder.
func HostSupports(root string, target image.Target) bool {
	parameter, known := map[image.Target]string{
		image.SNP: "sys/module/kvm_amd/parameters/sev_snp",
		image.TDX: "sys/module/kvm_intel/parameters/tdx",
	}[target]
	if !known {
		return false
	}
	text, _ := textfile.ReadBounded(filepath.Join(root, parameter), maxParameterSize) // no file: no
	return strings.TrimSpace(string(text)) == "Y"
}

// Args returns QEMU's arguments. The serial port is its standard input and output.
func (m *Machine) Args() ([]string, error) {
	virtio := ",disable-legacy=on"
	if m.Confidential {
		virtio += ",iommu_platform=on"
	}
	boot, err := m.bootArgs(virtio)
	if err != nil {
		return nil, err
	}
	return slices.Concat(m.processorArgs(), boot, []string{
		"-smp", strconv.Itoa(m.CPUs), "-m", strconv.Itoa(m.MemoryMiB),
		"-nodefaults", "-no-user-config", "-display", "none", "-no-reboot",
		"-chardev", "stdio,id=log,mux=on,signal=off", "-serial", "chardev:log",
		"-drive", "if=none,id=data,format=raw,file=" + quoteOption(m.Disk),
		"-device", "virtio-blk-pci,drive=data" + virtio,
		// The card's own driver for the firmware would change the TPM's register 2.
		"-netdev", m.network(), "-device", "virtio-net-pci,netdev=net,romfile=" + virtio,
	}, m.More), nil
}

// quoteOption keeps a comma from ending the value of an option.
func quoteOption(value string) string { return strings.ReplaceAll(value, ",", ",,") }

func (m *Machine) path(name string) string { return filepath.Join(m.Image, name) }

// tdxObject names the socket at which Intel's service for quotes listens.
const tdxObject = `{"qom-type":"tdx-guest","id":"guest","quote-generation-socket":` +
	`{"type":"unix","path":"/var/run/tdx-qgs/qgs.socket"}}`

func (m *Machine) processorArgs() []string {
	const confidential = "q35,confidential-guest-support=guest"
	tdx := m.Manifest.For == image.TDX
	switch {
	case !m.Confidential && tdx && m.OwnFirmware(): // as on TDX, which has no 8259
		return []string{"-accel", "tcg", "-machine", "q35,pic=off", "-cpu", "max"}
	case !m.Confidential && m.OwnFirmware():
		// Here Linux can calibrate the TSC only against the PIT. If the host preempts QEMU
		// meanwhile, the machine's clock runs many times too fast.
		return []string{"-accel", "tcg", "-machine", "q35", "-cpu", "max,tsc=off"}
	case !m.Confidential && m.CPUs > 1:
		// If each processor has a thread, one may run a stale translation of code that Linux has
		// patched on another, and the kernel panics at an int3.
		return []string{"-accel", "tcg,thread=single", "-machine", "q35", "-cpu", "max"}
	case !m.Confidential:
		return []string{"-accel", "tcg", "-machine", "q35", "-cpu", "max"}
	case tdx:
		return []string{"-accel", "kvm", "-machine", confidential + ",kernel-irqchip=split",
			"-cpu", "host", "-object", tdxObject}
	}
	return []string{"-accel", "kvm", "-machine", confidential + ",memory-backend=ram,vmport=off",
		"-cpu", "EPYC-v4",
		"-object", fmt.Sprintf("memory-backend-memfd,id=ram,share=on,size=%dM", m.MemoryMiB),
		"-object", "sev-snp-guest,id=guest,cbitpos=51,reduced-phys-bits=1,kernel-hashes=on"}
}

func (m *Machine) network() string {
	options := "user,id=net,ipv6=off"
	if m.Isolated {
		options += ",restrict=on"
	}
	for _, at := range m.Publish {
		options += fmt.Sprintf(",hostfwd=tcp:%s-%s:%d", at, DefaultAddress.Addr(), at.Port())
	}
	return options
}
