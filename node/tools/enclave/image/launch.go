package image

import (
	"crypto/sha256"
	"crypto/sha512"
	"slices"
)

const (
	pageBytes = 4096
	// epycV4 is family, model and stepping of QEMU's processor EPYC-v4, which every machine with
	// SEV-SNP can show.
	epycV4 = 0x800f12

	resetVector  = 0xfffffff0
	stateAddress = 0xfffffffff000
)

// Kinds of pages in SNP_LAUNCH_UPDATE (AMD's publication 56860).
const (
	pageNormal  = 1
	pageState   = 2
	pageZero    = 3
	pageSecrets = 5
	pageCPUID   = 6
)

// launchDigest is the measurement of an SEV-SNP machine, while QEMU adds its pages.
type launchDigest [sha512.Size384]byte

// withPage returns the digest after one more page. Only normal pages and states have a content.
func (d launchDigest) withPage(kind byte, address uint64, content []byte) launchDigest {
	var info [0x70]byte // PAGE_INFO
	copy(info[:], d[:])
	if content != nil {
		sum := sha512.Sum384(content)
		copy(info[48:], sum[:])
	}
	info[96], info[98] = byte(len(info)), kind
	le.PutUint64(info[104:], address)
	return sha512.Sum384(info[:])
}

// measureFirmware returns the digest after the firmware, which ends at 4 GiB.
func measureFirmware(firmware []byte) (d launchDigest) {
	address := 1<<32 - uint64(len(firmware))
	for page := range slices.Chunk(firmware, pageBytes) {
		d, address = d.withPage(pageNormal, address, page), address+pageBytes
	}
	return d
}

// kernelHashes are what QEMU's kernel-hashes=on tells the firmware.
type kernelHashes struct{ commandLine, initrd, kernel [sha256.Size]byte }

func (p payload) hashes() kernelHashes {
	return kernelHashes{
		sha256.Sum256([]byte(p.commandLine + "\x00")), sha256.Sum256(p.initrd),
		sha256.Sum256(p.kernel),
	}
}

const (
	hashEntryBytes = guidHeadBytes + sha256.Size
	hashTableBytes = guidHeadBytes + 3*hashEntryBytes
)

func (h kernelHashes) encode() []byte {
	head := func(name guid, length uint16) []byte { return le.AppendUint16(name[:], length) }
	return slices.Concat(
		head(newGUID(0x9438d606, 0x4f22, 0x4cc9, 0xb479, 0xa793d411fd21), hashTableBytes),
		head(newGUID(0x97d02dd8, 0xbd20, 0x4c94, 0xaa78, 0xe7714d36ab2a), hashEntryBytes),
		h.commandLine[:],
		head(newGUID(0x44baf731, 0x3a2f, 0x4bd7, 0x9af1, 0x41e29169781d), hashEntryBytes),
		h.initrd[:],
		head(newGUID(0x4de79437, 0xabd2, 0x427f, 0xb835, 0xd5b172d2045b), hashEntryBytes),
		h.kernel[:])
}

// withMemory returns the digest after the memory that the firmware asks for.
func (d launchDigest) withMemory(l *layout, h kernelHashes) launchDigest {
	for _, r := range l.regions {
		var content []byte
		if r.kind == regionHashes {
			content = make([]byte, pageBytes)
			copy(content[l.hashesAddress%pageBytes:], h.encode())
		}
		for at := uint64(0); at < uint64(r.size); at += pageBytes {
			d = d.withPage(pageKinds[r.kind], uint64(r.address)+at, content)
		}
	}
	return d
}

// withProcessors returns the digest after the states of all processors, which completes it.
func (d launchDigest) withProcessors(l *layout, cpus int) launchDigest {
	d = d.withPage(pageState, stateAddress, processorState(resetVector))
	other := processorState(l.otherStart)
	for range cpus - 1 {
		d = d.withPage(pageState, stateAddress, other)
	}
	return d
}

// processorState returns a processor after a reset, as QEMU and KVM prepare it (AMD's publication
// 24593, "VMSA layout").
func processorState(start uint32) []byte {
	s := make([]byte, pageBytes)
	// ES, CS, SS, DS, FS, GS, GDTR, LDTR, IDTR, TR
	for i, attributes := range []uint16{0x93, 0x9b, 0x93, 0x93, 0x93, 0x93, 0, 0x82, 0, 0x8b} {
		le.PutUint16(s[16*i+2:], attributes)
		le.PutUint32(s[16*i+4:], 0xffff)
	}
	le.PutUint16(s[0x10:], 0xf000) // the selector of CS
	for at, v := range map[int]uint64{
		0x018: uint64(start &^ 0xffff), 0x178: uint64(start & 0xffff), // the base of CS, RIP
		0x0d0: 0x1000, 0x148: 0x40, 0x158: 0x10, // EFER, CR4, CR0
		0x160: 0x400, 0x168: 0xffff0ff0, 0x170: 2, // DR7, DR6, RFLAGS
		0x268: 0x0007040600070406, 0x310: epycV4, // PAT, RDX
		0x3b0: 1, 0x3e8: 1, 0x408: 0x1f80, 0x410: 0x37f, // SEV_FEATURES, XCR0, MXCSR, FCW
	} {
		le.PutUint64(s[at:], v)
	}
	return s
}
