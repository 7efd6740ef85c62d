//go:build integration

// apic_test.go gives the firmware a false address of the APIC. On SEV-SNP and TDX the host answers
// each read of that register.

package machine

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/vm"
	"concordat/tests/fixture"
)

// apicMove makes a firmware set the register before its first instruction. QEMU then reports that
// address, and leaves the device in its place.
func apicMove(t *testing.T, firmware []byte, address uint32) {
	const resetVector, jumpBytes, enabledBSP = 0xfff0, 3, 0x900
	const readCR0 = "\x0f\x20\xc0"
	le := binary.LittleEndian
	jump := func(from, to int) []byte {
		return le.AppendUint16([]byte{0xe9}, uint16(to-from-jumpBytes))
	}
	segment := firmware[len(firmware)-1<<16:]
	free := bytes.Index(segment, bytes.Repeat([]byte{0xff}, 256))
	if free < 0 || !bytes.HasPrefix(segment[resetVector:], []byte(readCR0)) {
		t.Fatal("the firmware has another reset vector, or no padding below it")
	}
	code := le.AppendUint32([]byte{0x66, 0xb8}, address|enabledBSP) // mov eax
	code = append(code, 0x66, 0xb9, 0x1b, 0, 0, 0)                  // mov ecx, IA32_APIC_BASE
	code = append(code, 0x66, 0x31, 0xd2, 0x0f, 0x30)               // xor edx, edx; wrmsr
	code = append(code, readCR0...)
	copy(segment[free:], append(code, jump(free+len(code), resetVector+len(readCR0))...))
	copy(segment[resetVector:], jump(resetVector, free))
}

func TestTheHostCannotPointTheAPICAtMemory(t *testing.T) {
	const unusedPage = 128 << 20
	for target, last := range map[image.Target]string{
		image.SNP: "the table of digests is missing",
		image.TDX: "the command line is missing",
	} {
		t.Run(string(target), func(t *testing.T) {
			dir, _ := vmImage(t, target)
			firmware, work := fixture.File(t, dir, image.FirmwareFile), t.TempDir()
			apicMove(t, firmware, unusedPage)
			log := firmwareStart(t, work, fixture.Save(t, "moved.fd", firmware),
				"-object", "memory-backend-file,id=ram,size=512M,share=on,mem-path=memory",
				"-machine", "memory-backend=ram").exits(t, 0)
			memory := fixture.Must(os.Open(filepath.Join(work, "memory")))(t)
			defer memory.Close()
			page := make([]byte, 4096)
			fixture.Must(memory.ReadAt(page, unusedPage))(t)
			fixture.Equal(t, len(page)-bytes.Count(page, []byte{0}), 0, "bytes written to the page")
			fixture.Contains(t, log, vm.RefusalPrefix+last)
		})
	}
}
