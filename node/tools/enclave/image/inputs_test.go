package image

import (
	"bytes"
	"crypto"
	"debug/elf"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// The inputs here have the forms of real ones, and little else. tests/machine has the real ones.

// fakeProgram returns an ELF file with the build information of a Go program.
func fakeProgram(compiler, setting string, segment elf.ProgType) []byte {
	frame := strings.Repeat("-", 16)
	info := []byte("\xff Go buildinf:\x08\x02" + frame)
	for _, s := range []string{compiler, frame + "build\t" + setting + "\n" + frame} {
		info = append(binary.AppendUvarint(info, uint64(len(s))), s...)
	}
	header := elf.Header64{Type: uint16(elf.ET_EXEC), Machine: uint16(elf.EM_X86_64), Version: 1,
		Phoff: 64, Ehsize: 64, Phentsize: 56, Phnum: 2,
		Shoff: 176, Shentsize: 64, Shnum: 3, Shstrndx: 2}
	const names = "\x00.go.buildinfo\x00"
	size := uint64(len(info))
	copy(header.Ident[:], "\x7fELF\x02\x01\x01")
	b, _ := binary.Append(nil, le, header)
	b, _ = binary.Append(b, le, []elf.Prog64{{Type: uint32(segment), Filesz: 1}, {
		Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_R | elf.PF_W),
		Off: fakeInfoAt, Vaddr: fakeInfoAt, Filesz: size, Memsz: size,
	}})
	b, _ = binary.Append(b, le, []elf.Section64{
		{}, {Name: 1, Type: uint32(elf.SHT_PROGBITS), Addr: fakeInfoAt, Off: fakeInfoAt, Size: size},
		{Type: uint32(elf.SHT_STRTAB), Off: fakeInfoAt + size, Size: uint64(len(names))},
	})
	return slices.Concat(b, info, []byte(names))
}

// fakeInfoAt is the offset of a fakeProgram's build information: after the headers.
const fakeInfoAt = 176 + 3*64

const fakeOptional = 0x40 - atSignature

// fakeExecutable returns a PE file with one section, which is also a kernel and a stub.
func fakeExecutable() []byte {
	b := make([]byte, 2048)
	copy(b, "MZ")
	b[0x3c] = 0x40
	copy(b[0x40:], "PE\x00\x00\x64\x86\x01\x00")
	const optionalSize = 240
	for at, v := range map[int]uint32{
		atOptionalSize: optionalSize, 0: magicPE32Plus, atFileAlignment: 512, atImageSize: 8192,
		atHeadersSize: 1024, atDirectories: 16, optionalSize + 16: 512, optionalSize + 20: 1024,
	} {
		le.PutUint32(b[fakeOptional+at:], v)
	}
	copy(b[0x202:], "HdrS")
	copy(b[1024:], stubMark)
	return b
}

// fakeFirmware returns one page with OVMF's metadata.
func fakeFirmware(l layout) []byte {
	b := le.AppendUint32([]byte("ASEV\x00\x00\x00\x00\x01\x00\x00\x00"), uint32(len(l.regions)))
	for _, r := range l.regions {
		b, _ = binary.Append(b, le, []uint32{r.address, r.size, r.kind})
	}
	return fakeLastPage(b, fakeWord(guidHashes, l.hashesAddress), fakeWord(guidReset, l.otherStart),
		fakeWord(guidMetadata, pageBytes))
}

func fakeEntry(name guid, content []byte) []byte {
	return append(le.AppendUint16(content, uint16(len(content)+guidHeadBytes)), name[:]...)
}

func fakeWord(name guid, v uint32) []byte { return fakeEntry(name, le.AppendUint32(nil, v)) }

// fakeLastPage begins with the metadata, and ends with a table of the entries.
func fakeLastPage(metadata []byte, entries ...[]byte) []byte {
	end := append(fakeEntry(guidTable, slices.Concat(entries...)), make([]byte, 32)...)
	return slices.Concat(metadata, make([]byte, pageBytes-len(metadata)-len(end)), end)
}

func fakeLayout() layout {
	return layout{hashesAddress: 0x810c00, otherStart: 0x80b004, regions: []region{
		{0x800000, 2 * pageBytes, regionMemory}, {0x810000, pageBytes, regionHashes},
	}}
}

func fakeInputs(target Target) *Inputs {
	firmware := fakeFirmware(fakeLayout())
	if target == TDX {
		firmware = fakeTDVF(fakeSections(), fakeHashesAddress)
	}
	return &Inputs{
		Target: target, Revision: "r1", CommandLine: "quiet",
		Program: fakeProgram("go1.26.1", "GOAMD64=v1", elf.PT_NULL), Kernel: fakeExecutable(),
		Drivers: []Driver{{"disk", []byte("code")}}, Roots: []byte("-----BEGIN CERTIFICATE-----"),
		Stub: fakeExecutable(), Firmware: firmware, MemoryMiB: DefaultMemoryMiB,
	}
}

func build(t testing.TB, in *Inputs) *Image {
	t.Helper()
	return fixture.Must(Build(in))(t)
}

func TestBadInputsAreRefused(t *testing.T) {
	stub := func(at int, v uint32) func(*Inputs) {
		return func(in *Inputs) { in.Target = Azure; le.PutUint32(in.Stub[fakeOptional+at:], v) }
	}
	firmware := func(change func(*layout)) func(*Inputs) {
		l := fakeLayout()
		change(&l)
		return func(in *Inputs) { in.Firmware = fakeFirmware(l) }
	}
	for i, tt := range []struct {
		want   string
		change func(*Inputs)
	}{
		{"want snp, tdx or azure", func(in *Inputs) { in.Target = "sgx" }},
		{"each other input 64", func(in *Inputs) { in.Roots = make([]byte, maxInputBytes+1) }},
		{"MiB of memory", func(in *Inputs) { in.Target, in.MemoryMiB = TDX, 511 }},
		{"not a vmlinuz", func(in *Inputs) { in.Kernel = nil }},
		{"no certificate", func(in *Inputs) { in.Roots = nil }},
		{"printable", func(in *Inputs) { in.CommandLine += "\n" }},
		{"1 to 2047", func(in *Inputs) { in.CommandLine = strings.Repeat("a", 2048) }},
		{"not one for Linux", func(in *Inputs) { in.Program = []byte("#!/bin/sh") }},
		{"not one for Linux", func(in *Inputs) { in.Program[18] = byte(elf.EM_AARCH64) }},
		{"needs libraries", func(in *Inputs) { in.Program = fakeProgram("go1", "a=b", elf.PT_INTERP) }},
		{"not written in Go", func(in *Inputs) { in.Program[fakeInfoAt+1] = 0 }},
		{"not an OVMF", func(in *Inputs) { in.Firmware = in.Firmware[1:] }},
		{"not an OVMF", func(in *Inputs) { in.Firmware[15] = 0xff }},
		{"not an OVMF", firmware(func(l *layout) { l.regions[0].size = 1 << 31 })},
		{"unknown kind 9", firmware(func(l *layout) { l.regions[0].kind = 9 })},
		{"does not check the kernel", firmware(func(l *layout) { l.regions = l.regions[:1] })},
		{"does not check the kernel", firmware(func(l *layout) { l.hashesAddress = 0 })},
		{"does not check the kernel", firmware(func(l *layout) { l.hashesAddress = 0x810ff0 })},
		{"the kernel is not a program for UEFI", func(in *Inputs) { in.Target, in.Kernel[0] = TDX, 0 }},
		{"the stub is not a program for UEFI", stub(atHeadersSize, 1536)},
		{"the stub is not a program for UEFI", stub(atCertificates+4, 513)},
		{"the stub is not a program for UEFI", stub(atFileAlignment, 0)},
		{"no room", stub(atHeadersSize, 400)},
		{"not that of systemd 252", func(in *Inputs) {
			in.Target, in.Stub = TDX, bytes.Replace(in.Stub, []byte("252"), []byte("257"), 1)
		}},
	} {
		in := fakeInputs(SNP)
		tt.change(in)
		fixture.Fails(t, fixture.Err(Build(in)), tt.want, "row", i)
	}
}

func FuzzFirmware(f *testing.F) {
	f.Add(fakeFirmware(fakeLayout()))
	f.Fuzz(func(t *testing.T, firmware []byte) {
		l, err := parseLayout(firmware)
		if err != nil {
			return
		}
		var d launchDigest
		if d.withMemory(l, kernelHashes{}) == d.withMemory(l, kernelHashes{kernel: [32]byte{1}}) {
			t.Error("the firmware is accepted, and its measurement does not cover the kernel")
		}
	})
}

func FuzzExecutable(f *testing.F) {
	f.Add(fakeExecutable())
	f.Fuzz(func(t *testing.T, stub []byte) {
		if e, err := parseExecutable(stub); err == nil {
			e.authenticode(crypto.SHA256)
		}
		one, err := unify(stub, payload{[]byte("kernel"), []byte("initrd"), "a"})
		if err != nil {
			return
		}
		other := fixture.Must(unify(stub, payload{[]byte("kernel"), []byte("initrd"), "b"}))(t)
		if bytes.Equal(one.authenticode(crypto.SHA256), other.authenticode(crypto.SHA256)) {
			t.Error("the digest does not cover the command line")
		}
	})
}

func FuzzProgram(f *testing.F) {
	f.Add(fakeInputs(SNP).Program)
	f.Fuzz(func(t *testing.T, program []byte) {
		if compiler, _, err := describeProgram(program); err == nil && compiler == "" {
			t.Error("a program without a compiler is accepted")
		}
	})
}
