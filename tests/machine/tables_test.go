// tables_test.go starts a machine with ACPI tables of the test's own.

package machine

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"concordat/node/tools/image"
	"concordat/tests/fixture"
)

// tablesWithMailbox returns QEMU's arguments for tables that name a mailbox for waking processors,
// at which no processor listens. A kernel that obeys them writes there, and hangs.
func tablesWithMailbox(t *testing.T) string {
	const file, mailbox, rsdtAt, madtAt, headSize = "opt/tables", 0x8000, 32, 72, 36
	word := func(v int) []byte { return binary.LittleEndian.AppendUint32(nil, uint32(v)) }
	padded := func(size int, parts ...[]byte) []byte {
		b := slices.Concat(parts...)
		return append(b, make([]byte, size-len(b))...)
	}
	table := func(name string, parts ...[]byte) []byte {
		body := slices.Concat(parts...)
		return append(padded(headSize, []byte(name), word(headSize+len(body))), body...)
	}
	tables := slices.Concat(
		padded(rsdtAt, padded(16, []byte("RSD PTR ")), word(rsdtAt)), table("RSDT", word(madtAt)),
		table("APIC", word(0xfee00000), word(1),
			[]byte{0, 8, 0, 0, 1, 0, 0, 0}, []byte{0, 8, 1, 1, 1, 0, 0, 0}, // two processors
			padded(12, []byte{1, 12, 0, 0}, word(0xfec00000)), // the I/O APIC
			padded(16, padded(8, []byte{0x10, 16}), word(mailbox))))
	// The firmware places the file, and fills in two pointers and a checksum (QEMU's
	// bios-linker-loader.c).
	name := padded(56, []byte(file))
	loader := slices.Concat(padded(128, word(1), name, word(16), []byte{2}),
		padded(128, word(2), name, name, word(16), []byte{4}),
		padded(128, word(2), name, name, word(rsdtAt+headSize), []byte{4}),
		padded(128, word(3), name, word(8), word(0), word(20)))
	return fmt.Sprintf("-machine acpi=off -fw_cfg %s,file=%q -fw_cfg etc/table-loader,file=%q", file,
		fixture.Save(t, "tables", tables), fixture.Save(t, "loader", loader))
}

// One boot shows both: the first process runs, and names the damage.
func TestTheHostsTablesAreIgnoredAndADamagedDiskIsRefused(t *testing.T) {
	dir, _ := vmImage(t, image.SNP)
	folder := vmFound(t)
	const inSuperblock = 1024 + 0x200
	disk := fixture.Must(os.OpenFile(filepath.Join(folder, "data.img"), os.O_WRONLY, 0))(t)
	fixture.Must(disk.WriteAt([]byte("damage"), inSuperblock))(t)
	fixture.Check(t, disk.Close())
	p := vmShell(t, folder, "exec concordat image run %q data.img --publish= %s -- -smp 2 %s", dir,
		vmFlags, tablesWithMailbox(t))
	p.prints(t, "the machine restarts in", 1)
	fixture.Check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	fixture.Contains(t, p.exits(t, 0), "ACPI's interpreter is off; processors: 1",
		"the data disk /dev/vda is damaged: its superblock has a wrong checksum", "e2fsck")
}
