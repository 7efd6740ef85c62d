package image

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// layout is what OVMF asks the host of an SEV-SNP machine to prepare.
type layout struct {
	regions       []region
	hashesAddress uint32 // of the kernel's hashes
	otherStart    uint32 // where all processors but the first begin
}

type region struct{ address, size, kind uint32 }

// Kinds of regions (edk2, OvmfPkg/ResetVector/X64/OvmfSevMetadata.asm).
const (
	regionMemory  = 1
	regionSecrets = 2
	regionCPUID   = 3
	regionSVSM    = 4
	regionHashes  = 16
)

var pageKinds = map[uint32]byte{
	regionMemory: pageZero, regionSecrets: pageSecrets, regionCPUID: pageCPUID,
	regionSVSM: pageZero, regionHashes: pageNormal,
}

const (
	maxRegions     = 64
	maxRegionBytes = 64 << 20 // all together
	guidHeadBytes  = 18       // a name and a length
)

// Names in the table at the end of OVMF.
var (
	guidTable    = newGUID(0x96b582de, 0x1fb2, 0x45f7, 0xbaea, 0xa366c55a082d)
	guidHashes   = newGUID(0x7255371f, 0x3a3b, 0x4b04, 0x927b, 0x1da6efa8d454)
	guidReset    = newGUID(0x00f771de, 0x1a7e, 0x4fcb, 0x890e, 0x68c77e2fb44e)
	guidMetadata = newGUID(0xdc886566, 0x984a, 0x4798, 0xa75e, 0x5585a7bf67cc)
)

var (
	errFirmware  = errors.New("is not an OVMF for this platform, or is damaged")
	errUnchecked = errors.New("does not check the kernel: it has no measured place for the digests")
)

// parseLayout parses the metadata of a firmware for SEV-SNP. An error lacks its subject.
func parseLayout(firmware []byte) (*layout, error) {
	const entryBytes = 12
	words := parseFooter(firmware)
	l := &layout{hashesAddress: words[guidHashes], otherStart: words[guidReset]}
	entries := metadataEntries(firmware, words[guidMetadata], "ASEV", entryBytes)
	if entries == nil || l.otherStart == 0 {
		return nil, errFirmware
	}
	for e := range slices.Chunk(entries, entryBytes) {
		l.regions = append(l.regions, region{le.Uint32(e), le.Uint32(e[4:]), le.Uint32(e[8:])})
	}
	if err := l.validate(); err != nil {
		return nil, err
	}
	return l, nil
}

// parseFooter returns the first word of each entry in the table at the end of OVMF, or nil.
func parseFooter(firmware []byte) map[guid]uint32 {
	if len(firmware) == 0 || len(firmware)%pageBytes != 0 {
		return nil
	}
	const resetCodeBytes = 32
	name, table, _ := cutLastEntry(firmware[:len(firmware)-resetCodeBytes])
	if name != guidTable {
		return nil
	}
	words := map[guid]uint32{}
	for len(table) > 0 {
		var content []byte
		name, content, table = cutLastEntry(table)
		if len(content) >= 4 {
			words[name] = le.Uint32(content)
		}
	}
	return words
}

// metadataEntries returns the entries of the metadata that begins with a signature, or nil.
func metadataEntries(firmware []byte, fromEnd uint32, signature string, entryBytes int) []byte {
	const headBytes = 16
	if fromEnd < headBytes || int(fromEnd) > len(firmware) {
		return nil
	}
	metadata := firmware[len(firmware)-int(fromEnd):]
	count := int(le.Uint32(metadata[12:]))
	if !bytes.HasPrefix(metadata, []byte(signature)) || le.Uint32(metadata[8:]) != 1 ||
		count > maxRegions || headBytes+count*entryBytes > len(metadata) {
		return nil
	}
	return metadata[headBytes:][:count*entryBytes]
}

// cutLastEntry cuts off an entry that ends with its length and its name. It returns zero values if
// there is none.
func cutLastEntry(b []byte) (name guid, content, rest []byte) {
	head := len(b) - guidHeadBytes
	if head < 0 {
		return guid{}, nil, nil
	}
	start := len(b) - int(le.Uint16(b[head:]))
	if start < 0 || start > head {
		return guid{}, nil, nil
	}
	return guid(b[head+2:]), b[start:head], b[:start]
}

func (l *layout) validate() error {
	total, checksKernel := 0, false
	for _, r := range l.regions {
		total += int(r.size)
		switch kind, known := pageKinds[r.kind]; {
		case !known:
			return fmt.Errorf("asks for memory of the unknown kind %d", r.kind)
		case total > maxRegionBytes || (r.address|r.size)%pageBytes != 0 ||
			kind != pageZero && r.size != pageBytes:
			return errFirmware
		case r.kind == regionHashes && l.hashesAddress != 0:
			checksKernel = l.hashesAddress-r.address <= pageBytes-hashTableBytes
		}
	}
	if !checksKernel {
		return errUnchecked
	}
	return nil
}
