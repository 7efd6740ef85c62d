package platform_test

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"concordat/node/attest/platform"
)

// fakeRoot has these files, and a processor with these flags.
func fakeRoot(flags string, names ...string) fs.FS {
	m := fstest.MapFS{"proc/cpuinfo": {Data: []byte("processor\t: 0\nmodel name\t: flags: none\nflags\t\t: fpu " + flags + " lm\n\nprocessor\t: 1\n")}}
	for _, name := range names {
		name, content, _ := strings.Cut(name, "=")
		m[name] = &fstest.MapFile{Data: []byte(content)}
	}
	return m
}

// Confidential machines without a device for evidence are detected.
func TestGuests(t *testing.T) {
	for name, c := range map[string]struct {
		root fs.FS
		want string
	}{
		"a pod of Google's plugin":    {fakeRoot("hypervisor", "dev/tdx_guest"), "TDX"},
		"TDX of an old kernel":        {fakeRoot("hypervisor", "dev/tdx-guest"), "TDX"},
		"TDX without its device":      {fakeRoot("hypervisor tdx_guest"), "TDX"},
		"SNP of an old kernel":        {fakeRoot("hypervisor", "dev/sev"), "SNP"},
		"SNP without its module":      {fakeRoot("hypervisor", "sys/devices/platform/sev-guest/uevent"), "SNP"},
		"SNP of a new kernel":         {fakeRoot("hypervisor", "sys/devices/system/cpu/sev/vmpl=0\n"), "SNP"},
		"SNP in a bare container":     {fakeRoot("hypervisor sev sev_es sev_snp"), "SNP"},
		"SNP that may not run guests": {fakeRoot("hypervisor", "dev/sev", "sys/module/kvm_amd/parameters/sev=N\n"), "SNP"},
	} {
		if got := platform.FindGuest(c.root, nil); got == nil ||
			!strings.Contains(got.Name, c.want) || got.DetectedBy == "" || got.Advice == "" {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Devices and flags of a host for confidential guests, or for enclaves, do not count.
func TestOrdinaryMachines(t *testing.T) {
	for name, root := range map[string]fs.FS{
		"without files":     fstest.MapFS{},
		"a laptop with SGX": fakeRoot("sgx sgx_lc", "dev/sgx_enclave", "dev/sgx_provision"),
		"a host of SNP": fakeRoot("sev sev_es sev_snp",
			"dev/sev", "sys/bus/pci/drivers/ccp/0000:22:00.1/uevent"),
		"a host of TDX":     fakeRoot("tdx_host_platform", "dev/kvm"),
		"an ordinary guest": fakeRoot("hypervisor", "dev/kvm", "sys/kernel/config/tsm/report/x"),
		"a host below Xen": fakeRoot("hypervisor",
			"dev/sev", "sys/bus/pci/drivers/ccp/0000:22:00.1/uevent"),
		"a guest that has some": fakeRoot("hypervisor sev_snp",
			"dev/sev", "sys/module/kvm_amd/parameters/sev=Y\n"),
		"a driver without work": fakeRoot("hypervisor", "sys/bus/pci/drivers/ccp/bind"),
	} {
		if got := platform.FindGuest(root, nil); got != nil {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// hyperv answers as Microsoft's hypervisor does.
func hyperv(features, isolation uint32) platform.CPUID {
	return func(leaf uint32) (eax, ebx, ecx, edx uint32) {
		switch leaf {
		case 0x40000000:
			return 0x4000000c, 0x7263694d, 0x666f736f, 0x76482074 // "Microsoft Hv"
		case 0x40000003:
			return 0, features, 0, 0
		case 0x4000000c:
			return 0, isolation, 0, 0
		}
		return 0, 0, 0, 0
	}
}

func TestAzure(t *testing.T) {
	root := fakeRoot("hypervisor", "dev/tpm0")
	for name, c := range map[string]struct {
		cpuid platform.CPUID
		is    bool
	}{
		"SEV-SNP":             {hyperv(1<<22, 0xba2), true},
		"TDX":                 {hyperv(1<<22, 0xbe3), true},
		"isolated by Windows": {hyperv(1<<22, 0x1), false},
		"ordinary":            {hyperv(0, 0), false},
		"the host's own":      {hyperv(1<<22|1<<12, 0xba2), false},
		"KVM":                 {func(uint32) (eax, ebx, ecx, edx uint32) { return 0x40000001, 0x4b4d564b, 0x564b4d56, 0x4d }, false},
	} {
		if got := platform.FindGuest(root, c.cpuid); (got != nil) != c.is {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if got := platform.FindGuest(fakeRoot(""), hyperv(1<<22, 0xba2)); got != nil {
		t.Errorf("without a hypervisor: %+v", got)
	}
	if a, b, _, _ := platform.Processor(0); a == 0 && b != 0 {
		t.Errorf("the processor answers %#x, %#x", a, b)
	}
}
