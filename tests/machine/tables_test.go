//go:build integration

// tables_test.go starts a machine with tables and programs of the host, which it must ignore.

package machine

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/tamper"
	"concordat/tests/fixture"
)

// One boot shows both: the first process runs, and names the damage. A machine that hangs before
// has obeyed the host's list of processors.
func TestTheHostsInputsAreIgnoredAndADamagedDiskIsRefused(t *testing.T) {
	boot := tamperBoots(t, image.TDX)[tamper.ExtraInputs]
	path := filepath.Join(vmFound(t), "data.img")
	const inSuperblock = 1024 + 0x200
	disk := fixture.Must(os.OpenFile(path, os.O_WRONLY, 0))(t)
	fixture.Must(disk.WriteAt([]byte("damage"), inSuperblock))(t)
	fixture.Check(t, disk.Close())

	boot.Args = append(boot.Args, "-smp", "2")
	p := tamperStart(t, boot, path)
	tamperExpect(t, p.String(), tamper.Started)
	p.prints(t, "the machine restarts in", 1)
	fixture.Check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	log := p.exits(t, 0)
	tamperExpect(t, log, tamper.Started)
	fixture.Contains(t, log, "ACPI's interpreter is off; processors: 1",
		"the data disk /dev/vda is damaged: its superblock has a wrong checksum", "e2fsck")
}
