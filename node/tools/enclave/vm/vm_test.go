package vm

import (
	"bytes"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/host/machine"
	"concordat/node/tools/enclave/image"
	"concordat/tests/fixture"
)

func testDisk(t *testing.T, bind string) *Disk {
	network := machine.Network{Address: DefaultAddress}
	return &Disk{Size: MinDiskSize, Settings: machine.Settings{Network: network},
		Folder: fixture.Tree(t, t.TempDir(), map[string]string{
			"member_privk.pem": "secret", "node/members/a": "a",
			machine.ConfigFile: `{"network":{"node_to_node_interface":{"bind_address":"10.0.2.15:9000"},
"rpc_interfaces":{"main":{"bind_address":"` + bind + `","published_address":"a.example:8000"}}},
"command":{"type":"Auto","join":{"target_rpc_address":"b.example:8000"}}}`,
		})}
}

func TestADiskHasOnlyTheNodesFolder(t *testing.T) {
	d, root := testDisk(t, "0.0.0.0:8000"), t.TempDir()
	fixture.Check(t, fixture.Err(d.loadConfig()))
	fixture.Check(t, d.stage(root))
	fixture.SlicesEqual(t, fixture.Find(t, root, "*"),
		[]string{filepath.Join(root, machine.SettingsFile), filepath.Join(root, "node")})
	fixture.Equal(t, string(fixture.File(t, root, "node", "members", "a")), "a")

	fixture.Check(t, os.Symlink("../member_privk.pem", filepath.Join(d.Folder, "node", "key")))
	fixture.Fails(t, d.stage(t.TempDir()), `"key" is a link`)
	fixture.Fails(t, fixture.Err(testDisk(t, "127.0.0.1:8000").loadConfig()), "--bind 0.0.0.0")
	fixture.Fails(t, fixture.Err((&Disk{Folder: root + "/none"}).loadConfig()), "concordat init service")
}

func TestAnOldDiskIsNotReplaced(t *testing.T) {
	old := fixture.Save(t, "data.img", "a ledger")
	fixture.Fails(t, testDisk(t, "0.0.0.0:8000").Write(t.Context(), old), "may have a ledger")
	fixture.Equal(t, string(fixture.File(t, old)), "a ledger")
}

func TestConfidentialMachines(t *testing.T) {
	host := fixture.Tree(t, t.TempDir(), map[string]string{
		"sys/module/kvm_amd/parameters/sev_snp": "Y\n",
		"sys/module/kvm_intel/parameters/tdx":   "N\n",
	})
	for _, target := range []image.Target{image.SNP, image.TDX, image.Azure} {
		fixture.Equal(t, HostSupports(host, target), target == image.SNP, target)
	}
	m := Machine{Image: "/i", Disk: "/a,b", Confidential: true, CPUs: 3, MemoryMiB: 512, Isolated: true,
		Manifest: &image.Manifest{For: image.SNP},
		Publish:  []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:81")}}
	fixture.Fails(t, fixture.Err(m.Args()), "has one processor")
	m.CPUs = 1
	fixture.Contains(t, strings.Join(fixture.Must(m.Args())(t), " "), "kernel-hashes=on", "-cpu EPYC-v4",
		"-bios /i/OVMF.fd", "file=/a,,b ", "restrict=on,hostfwd=tcp:127.0.0.1:81-10.0.2.15:81")
	m.Manifest.For = image.TDX
	fixture.Fails(t, fixture.Err(m.Args()), "--firmware")
	m.Firmware = "/f"
	fixture.Contains(t, strings.Join(fixture.Must(m.Args())(t), " "), "tdx-guest", "-bios /f", "/i/boot.img")
}

func TestTheLogStaysText(t *testing.T) {
	var log, keys bytes.Buffer
	serial := "\x1b[2J\x1b[01;01H\r\nx \x1b]0;title\a" + machine.OffLine + "\r\n"
	fixture.Equal(t, copyLog(&log, strings.NewReader(serial+strings.Repeat("y", 2*maxLineSize)), &keys), silent)
	if text := log.String(); !strings.HasPrefix(text, "x ") || strings.ContainsAny(text, "\x1b\a\r") {
		t.Errorf("%.80q", text)
	}
	long := strings.Repeat("y", maxLineSize) + machine.OffLine + "\r\n" // an application's, say
	fixture.Equal(t, copyLog(&log, strings.NewReader(long), &keys), silent)
	fixture.Equal(t, copyLog(&log, strings.NewReader(machine.OffLine+"\r\n"), &keys), poweredOff)
	fixture.Equal(t, keys.String(), quit)
}

func TestASecondRequestCutsThePower(t *testing.T) {
	stop := make(chan os.Signal, 2)
	stop <- os.Interrupt
	stop <- os.Interrupt
	r := Runner{Program: "cat", Log: io.Discard, Stop: stop} // it ignores the break
	fixture.Fails(t, r.Run(), ErrPowerCut)
	r.Program = "false"
	fixture.Fails(t, r.Run(), "exit status 1")
}
