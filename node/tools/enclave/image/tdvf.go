// tdvf.go predicts what TDX measures of the image's own firmware under QEMU.

package image

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha512"
	"encoding/binary"
	"slices"

	"concordat/node/attest/dcap"
)

// tdvf is a firmware for TDX, with the memory that it asks the host to prepare.
type tdvf struct {
	file     []byte
	sections []tdvfSection // in the order of the launch
	hashesAt int           // offset of the table of digests in the file
}

// tdvfSection is an entry of the metadata (Intel's TDX Virtual Firmware Design Guide).
type tdvfSection struct {
	Offset, FileSize uint32
	Address, Size    uint64
	Kind, Attributes uint32
}

const (
	sectionCode      = 0
	sectionVariables = 1
	sectionHandOff   = 2
	sectionMemory    = 3

	attributeExtend = 1 // MRTD covers the content, and not only the addresses
)

// tdvfKinds are the sections of the firmware: the last four are in the machine's memory.
var tdvfKinds = []uint32{
	sectionCode, sectionVariables, sectionMemory, sectionMemory, sectionHandOff, sectionMemory,
}

var guidTDVF = newGUID(0xe47a6535, 0x984a, 0x4798, 0x865e, 0x4685a7bf8ec2)

// parseTDVF parses the metadata of a firmware. An error lacks its subject.
func parseTDVF(firmware []byte) (*tdvf, error) {
	words := parseFooter(firmware)
	f := &tdvf{file: firmware, sections: make([]tdvfSection, len(tdvfKinds))}
	entries := metadataEntries(firmware, words[guidTDVF], "TDVF", binary.Size(tdvfSection{}))
	used, err := binary.Decode(entries, le, f.sections)
	if err != nil || used != len(entries) {
		return nil, errFirmware
	}
	for i, s := range f.sections {
		if s.Kind != tdvfKinds[i] || !s.valid(len(firmware)) {
			return nil, errFirmware
		}
	}
	code := f.section(sectionCode)
	inCode := uint64(words[guidHashes]) - code.Address
	if code.Attributes != attributeExtend || inCode > code.Size-hashTableBytes {
		return nil, errUnchecked
	}
	f.hashesAt = int(code.Offset) + int(inCode)
	return f, nil
}

func (s tdvfSection) inFile() bool { return s.Kind == sectionCode || s.Kind == sectionVariables }

func (s tdvfSection) valid(fileSize int) bool {
	if s.Size == 0 || s.Size > maxRegionBytes || (s.Address|s.Size)%pageBytes != 0 {
		return false
	}
	if s.inFile() {
		return s.Attributes <= attributeExtend && uint64(s.Offset)+s.Size <= uint64(fileSize)
	}
	return s.Attributes == 0 && s.Address <= MinMemoryMiB<<20-s.Size
}

func (f *tdvf) section(kind uint32) tdvfSection { return f.sections[slices.Index(tdvfKinds, kind)] }

func (f *tdvf) content(s tdvfSection) []byte { return f.file[s.Offset:][:s.Size] }

// withHashes returns a copy that starts the kernel with these digests.
func (f tdvf) withHashes(h kernelHashes) *tdvf {
	f.file = bytes.Clone(f.file)
	copy(f.file[f.hashesAt:], h.encode())
	return &f
}

// predict returns the registers of a machine once its kernel runs.
func (f *tdvf) predict(memoryMiB int) *dcap.TD {
	const hash = crypto.SHA384
	return &dcap.TD{MRTD: f.mrtd(), RTMR: [4][48]byte{
		f.rtmr0(memoryMiB, f.variablesDigest()),
		[48]byte(extend(hash, digest(hash, f.file[f.hashesAt:][:hashTableBytes]))),
	}}
}

func (f *tdvf) variablesDigest() []byte {
	return digest(crypto.SHA384, f.content(f.section(sectionVariables)))
}

func (f *tdvf) rtmr0(memoryMiB int, variablesDigest []byte) [48]byte {
	handOff := f.handOffBlock(uint64(memoryMiB) << 20)
	return [48]byte(extend(crypto.SHA384, digest(crypto.SHA384, handOff), variablesDigest))
}

// mrtd follows KVM, which extends each page right after it has added it.
func (f *tdvf) mrtd() [48]byte {
	const recordBytes, chunkBytes = 128, 256
	h := sha512.New384()
	record := func(operation string, address uint64) {
		var b [recordBytes]byte
		copy(b[:], operation)
		le.PutUint64(b[16:], address)
		h.Write(b[:])
	}
	for _, s := range f.sections {
		for at := uint64(0); at < s.Size; at += chunkBytes {
			if at%pageBytes == 0 {
				record("MEM.PAGE.ADD", s.Address+at)
			}
			if s.Attributes == attributeExtend {
				record("MR.EXTEND", s.Address+at)
				h.Write(f.content(s)[at:][:chunkBytes])
			}
		}
	}
	return [48]byte(h.Sum(nil))
}

// memoryRange is memory of a machine. The launch has accepted that of the firmware's sections.
type memoryRange struct {
	start, end uint64
	accepted   bool
}

// memoryMap returns the memory of QEMU's machine q35, in the order of addresses.
func (f *tdvf) memoryMap(size uint64) []memoryRange {
	const splitFrom, splitAt, highStart = 0xb0000000, 2 << 30, 4 << 30
	low := size
	if size >= splitFrom {
		low = splitAt
	}
	sections := slices.DeleteFunc(slices.Clone(f.sections), tdvfSection.inFile)
	slices.SortFunc(sections, func(a, b tdvfSection) int {
		return cmp.Compare(a.Address, b.Address)
	})
	var ranges []memoryRange
	var at uint64
	for _, s := range sections {
		end := s.Address + s.Size
		ranges = append(ranges, memoryRange{at, s.Address, false},
			memoryRange{s.Address, end, true})
		at = end
	}
	ranges = append(ranges, memoryRange{at, low, false},
		memoryRange{highStart, highStart + size - low, false})
	return slices.DeleteFunc(ranges, func(r memoryRange) bool { return r.start == r.end })
}

// handOffBlock returns the list of HOBs in which QEMU describes the memory (hw/i386/tdvf-hob.c).
// It lacks the end mark, which the firmware does not measure.
func (f *tdvf) handOffBlock(memory uint64) []byte {
	const (
		headType, headBytes, version = 1, 56, 9
		resourceType, resourceBytes  = 3, 48
		endMarkBytes                 = 8
		unaccepted                   = 7
		presentInitializedTested     = 7
	)
	block := make([]byte, headBytes)
	block[0], block[2], block[8] = headType, headBytes, version
	for _, r := range f.memoryMap(memory) {
		hob := [resourceBytes]byte{0: resourceType, 2: resourceBytes, 28: presentInitializedTested}
		if !r.accepted {
			hob[24] = unaccepted
		}
		le.PutUint64(hob[32:], r.start)
		le.PutUint64(hob[40:], r.end-r.start)
		block = append(block, hob[:]...)
	}
	le.PutUint64(block[48:], f.section(sectionHandOff).Address+uint64(len(block))+endMarkBytes)
	return block
}
