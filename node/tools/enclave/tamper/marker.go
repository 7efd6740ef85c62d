// marker.go encodes the host's program for UEFI.

package tamper

import (
	"debug/pe"
	"encoding/binary"
	"slices"
)

// markerPrefix begins the line of a marker. The name of the input that brought it follows.
const markerPrefix = "HOST CODE RAN: "

func markerLine(input string) string { return "\r\n" + markerPrefix + input + "\r\n" }

// markerCode prints the text behind it on the serial port. Then it reports a failure, so that the
// firmware tries its next input, and one boot names all that it would run.
const markerCode = "" +
	"\x48\x8d\x0d\x1b\x00\x00\x00" + // lea rcx, [text]
	"\x66\xba\xf8\x03" + // mov dx, 0x3f8
	"\x8a\x01" + // next: mov al, [rcx]
	"\x84\xc0" + // test al, al
	"\x74\x06" + // jz done
	"\xee" + // out dx, al
	"\x48\xff\xc1" + // inc rcx
	"\xeb\xf4" + // jmp next
	"\x48\xb8\x15\x00\x00\x00\x00\x00\x00\x80" + // done: mov rax, EFI_ABORTED
	"\xc3" // ret

// Kinds of programs.
const (
	efiApplication = pe.IMAGE_SUBSYSTEM_EFI_APPLICATION
	efiDriver      = pe.IMAGE_SUBSYSTEM_EFI_BOOT_SERVICE_DRIVER
)

var le = binary.LittleEndian

// encodeProgram returns the marker of an input: a page of headers, and a page of code.
func encodeProgram(subsystem uint16, input string) []byte {
	const page, headerAt, magic64 = 4096, 64, 0x20b
	optional := pe.OptionalHeader64{
		Magic: magic64, SizeOfCode: page, AddressOfEntryPoint: page, BaseOfCode: page,
		SectionAlignment: page, FileAlignment: page, SizeOfImage: 2 * page, SizeOfHeaders: page,
		Subsystem: subsystem, DllCharacteristics: pe.IMAGE_DLLCHARACTERISTICS_NX_COMPAT,
		NumberOfRvaAndSizes: 16,
	}
	file := pe.FileHeader{
		Machine: pe.IMAGE_FILE_MACHINE_AMD64, NumberOfSections: 1,
		SizeOfOptionalHeader: uint16(binary.Size(optional)),
		Characteristics:      pe.IMAGE_FILE_EXECUTABLE_IMAGE | pe.IMAGE_FILE_LARGE_ADDRESS_AWARE,
	}
	section := pe.SectionHeader32{
		VirtualSize: page, VirtualAddress: page, SizeOfRawData: page, PointerToRawData: page,
		Characteristics: pe.IMAGE_SCN_CNT_CODE | pe.IMAGE_SCN_MEM_EXECUTE | pe.IMAGE_SCN_MEM_READ,
	}
	copy(section.Name[:], ".text")
	head := slices.Concat(padded(headerAt-4, []byte("MZ")), word(headerAt), []byte("PE\x00\x00"))
	for _, header := range []any{file, optional, section} {
		head, _ = binary.Append(head, le, header) // a value of fixed size cannot fail
	}
	return append(padded(page, head), padded(page, []byte(markerCode+markerLine(input)))...)
}

// encodeOptionROM returns the ROM of a PCI card with one driver for UEFI.
func encodeOptionROM(driver []byte) []byte {
	const blockBytes, pciDataAt, pciDataBytes = 512, 0x1c, 0x18
	const efiSignature, efiCode, lastImage = 0x0ef1, 3, 0x80
	rom := append(padded(blockBytes, []byte{0x55, 0xaa}), driver...)
	blocks := uint16(len(rom) / blockBytes)
	le.PutUint16(rom[2:], blocks)
	le.PutUint32(rom[4:], efiSignature)
	le.PutUint16(rom[8:], efiDriver)
	le.PutUint16(rom[10:], pe.IMAGE_FILE_MACHINE_AMD64)
	le.PutUint16(rom[22:], blockBytes) // where the driver begins
	le.PutUint16(rom[24:], pciDataAt)

	pciData := rom[pciDataAt:]
	copy(pciData, "PCIR")
	le.PutUint16(pciData[10:], pciDataBytes)
	le.PutUint16(pciData[16:], blocks)
	pciData[20], pciData[21] = efiCode, lastImage
	return rom
}

func word(v int) []byte { return le.AppendUint32(nil, uint32(v)) }

// padded joins parts, and fills them up to a size with zeros.
func padded(size int, parts ...[]byte) []byte {
	b := slices.Concat(parts...)
	return append(b, make([]byte, size-len(b))...)
}
