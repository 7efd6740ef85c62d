package vm

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"concordat/node/host/machine"
	"concordat/tests/fixture"
)

func cloudDisk(t *testing.T, c *Cloud, size int64) *Disk {
	d := testDisk(t, "0.0.0.0:8000")
	d.Size, d.Settings.Network.MTU = size, machine.DefaultMTU
	fixture.Check(t, d.FitTo(c))
	return d
}

func TestSizesAreRoundedUp(t *testing.T) {
	fixture.Equal(t, cloudDisk(t, &azure, 64<<20+1).Size, 65<<20)
	fixture.Equal(t, cloudDisk(t, &azure, 2040<<30).Size, 2040<<30)
	fixture.Equal(t, cloudDisk(t, &google, 1<<30+1).Size, 2<<30)
	fixture.Equal(t, cloudDisk(t, &google, 2048<<30).Size, 2048<<30)
}

func TestTheEndsOfASubnet(t *testing.T) {
	for address, c := range map[string]*Cloud{
		"10.0.0.12/29": &azure, "10.0.0.14/29": &azure, "10.0.0.10/29": &google, "10.0.0.13/29": &google,
	} {
		dns := []netip.Addr{netip.MustParseAddr("192.0.2.53")}
		var d Disk
		d.Settings.Network = machine.Network{
			Address: netip.MustParsePrefix(address), DNS: dns, MTU: 1500,
		}
		fixture.Check(t, d.FitTo(c), address)
		fixture.Equal(t, d.Settings.Network.Gateway.String(), "10.0.0.9")
		fixture.SlicesEqual(t, d.Settings.Network.DNS, dns)
	}
}

func TestANodeThatCannotRunInTheCloudIsRefused(t *testing.T) {
	plan := func(c *Cloud, platform, port string) error {
		d := cloudDisk(t, c, MinDiskSize)
		fixture.Write(t, filepath.Join(d.Folder, machine.ConfigFile), `{"attestation":{"platform":"`+platform+`"},
"network":{"node_to_node_interface":{"bind_address":"10.0.2.15:9000"},
"rpc_interfaces":{"main":{"bind_address":"10.0.2.15:`+port+`"}}},
"command":{"type":"Join","join":{"target_rpc_address":"b.example:8000"}}}`)
		return fixture.Err(d.Plan("data"))
	}
	fixture.Check(t, plan(&google, "TDX", "8000"))
	fixture.Fails(t, plan(&google, "TDX", "0"), "a fixed one")
	fixture.Fails(t, plan(&google, "SNP", "8000"), "--platform TDX")
	fixture.Fails(t, plan(&azure, "SNP", "8000"), "--platform AzureSNP")
}

func TestACloudsDiskReplacesNoFile(t *testing.T) {
	for _, c := range Clouds {
		old := fixture.Save(t, "data", "a ledger")
		fixture.Fails(t, cloudDisk(t, c, MinDiskSize).Write(t.Context(), old), "may have a ledger")
		fixture.Equal(t, string(fixture.File(t, old)), "a ledger")
	}
}

func TestAFailedArchiveLeavesNoKeyBehind(t *testing.T) {
	bin, dir := t.TempDir(), t.TempDir()
	fixture.Check(t, os.WriteFile(filepath.Join(bin, "mkfs.ext4"), []byte("#!/bin/sh\n"), 0o700))
	t.Setenv("PATH", bin)
	err := cloudDisk(t, &google, MinDiskSize).Write(t.Context(), filepath.Join(dir, "data"))
	fixture.Fails(t, err, "needs GNU tar")
	fixture.Equal(t, len(fixture.Must(os.ReadDir(dir))(t)), 0)
}
