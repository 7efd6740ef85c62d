package image

import (
	"crypto"
	"encoding/binary"
	"fmt"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
	"concordat/tests/fixture"
)

const fakeHashesAddress = 0xffffe000

// fakeSections has the memory of edk2's OvmfPkgX64, and a file of three pages.
func fakeSections() []tdvfSection {
	return []tdvfSection{
		{pageBytes, 2 * pageBytes, fakeHashesAddress, 2 * pageBytes, sectionCode, attributeExtend},
		{0, pageBytes, 0xffffd000, pageBytes, sectionVariables, 0},
		{Address: 0x811000, Size: 0xf000, Kind: sectionMemory},
		{Address: 0x80b000, Size: 0x2000, Kind: sectionMemory},
		{Address: 0x809000, Size: 0x2000, Kind: sectionHandOff},
		{Address: 0x800000, Size: 0x6000, Kind: sectionMemory},
	}
}

func fakeTDVF(sections []tdvfSection, hashesAddress uint32) []byte {
	b := le.AppendUint32([]byte("TDVF\x00\x00\x00\x00\x01\x00\x00\x00"), uint32(len(sections)))
	b, _ = binary.Append(b, le, sections)
	return append(make([]byte, 2*pageBytes),
		fakeLastPage(b, fakeWord(guidHashes, hashesAddress), fakeWord(guidTDVF, pageBytes))...)
}

func parsedTDVF(t *testing.T) *tdvf {
	return fixture.Must(parseTDVF(fakeInputs(TDX).Firmware))(t)
}

func TestTheHandOffBlockIsThatOfARealMachine(t *testing.T) {
	digests, _ := loggedEvents(t, "more/clouds/qemu-tdx-ccel/ccel.bin", 0)
	fixture.SlicesEqual(t, digest(crypto.SHA384, parsedTDVF(t).handOffBlock(2<<30)), digests[0])
}

// dstack-mr (Dstack-TEE/dstack, commit 312dc605) computed these values from the same firmware.
func TestMRTDAndHandOffBlocksAreThoseOfDstack(t *testing.T) {
	f := parsedTDVF(t)
	fixture.Equal(t, fmt.Sprintf("%x", f.mrtd()),
		"5ff011ba38c3928b7933dd928fc72dace1403e37c9ca9e78176fa8ca4042f4f08b5a4c954f57d0ae386bf7fe6fac5f01")
	for mib, want := range map[uint64]string{
		512:   "3653127c9758814e38202c1cfa16085121f615842cf5bb2f707fefd5005c42d613f4aecd3ba05837cefce44e0a83ccf3",
		2815:  "401647c04de8a94d8a34e9a1aa66339bff0fb0471b10634e7b464cd076613e77e589fde0cc133d9acbce711de7f1a58b",
		2816:  "3d4bd514230f69783c7318328fb67e634a5e765235761ca199ff128ef1431b7d0140b08a659f8234e26ccf804bf22538",
		4096:  "02a008e63d55a77823c04a5513a5810d4e592dc41bf2596267c09eae5d4b4e3b329ae614973fb192297d8833d37a08fd",
		65536: "519245d8b6b54b48b57143e6647d41e5e6f3b4ef10a73c95be4d9a9c0f54115b707e7af5e38f7be6852229b18573690d",
	} {
		got := digest(crypto.SHA384, f.handOffBlock(mib<<20))
		fixture.Equal(t, fmt.Sprintf("%x", got), want, mib)
	}
}

func TestNodesAdmitTheRegistersOfTheOwnFirmware(t *testing.T) {
	m := build(t, fakeInputs(TDX)).Manifest
	claims := attest.MachineClaims{RTMR: [4]string{1: m.Registers["rtmr1"]}}
	fixture.Equal(t, claims.Booted(), true)
}

func TestBadFirmwareForTDXIsRefused(t *testing.T) {
	for i, tt := range []struct {
		want   error
		change func([]tdvfSection)
	}{
		{errUnchecked, func(s []tdvfSection) { s[0].Attributes = 0 }},
		{errUnchecked, func(s []tdvfSection) { s[0].Address += pageBytes }},
		{errUnchecked, func(s []tdvfSection) { s[0].Address -= 2 * pageBytes }},
		{errFirmware, func(s []tdvfSection) { s[0].Offset++ }},
		{errFirmware, func(s []tdvfSection) { s[0].Size = 0 }},
		{errFirmware, func(s []tdvfSection) { s[2].Size = 1 << 40 }},
		{errFirmware, func(s []tdvfSection) { s[2].Address = 1 << 30 }},
		{errFirmware, func(s []tdvfSection) { s[2].Attributes = attributeExtend }},
		{errFirmware, func(s []tdvfSection) { s[4].Kind = sectionMemory }},
	} {
		sections := fakeSections()
		tt.change(sections)
		_, err := parseTDVF(fakeTDVF(sections, fakeHashesAddress))
		fixture.Fails(t, err, tt.want, "row", i)
	}
	more := append(fakeSections(), fakeSections()[2])
	fixture.Fails(t, fixture.Err(parseTDVF(fakeTDVF(more, fakeHashesAddress))), errFirmware)
	fixture.Fails(t, fixture.Err(parseTDVF(fakeFirmware(fakeLayout()))), errFirmware)
}

// measuredLike returns the image of fakeInputs for a quote, without its files.
func measuredLike(t *testing.T, like *dcap.TD) (*Image, error) {
	in, e := fakeInputs(TDX), fixture.Must(parseExecutable(fakeExecutable()))(t)
	in.Like = like
	i := &Image{Manifest: &Manifest{Registers: map[string]string{}}}
	return i, i.measureTDX(in, parsedTDVF(t).predict(in.MemoryMiB), diskBoot{unified: e, linux: e})
}

func TestLikeRefusesRegistersThatMeasureNothing(t *testing.T) {
	for name, like := range map[string]dcap.TD{
		"mrtd":  {RTMR: [4][48]byte{{1}, {1}, {1}}},
		"rtmr0": {MRTD: [48]byte{1}, RTMR: [4][48]byte{{}, {1}, {1}}},
		"rtmr1": {MRTD: [48]byte{1}, RTMR: [4][48]byte{{1}, {}, {1}}},
		"rtmr2": {MRTD: [48]byte{1}, RTMR: [4][48]byte{{1}, {1}, {}}},
	} {
		fixture.Fails(t, fixture.Err(measuredLike(t, &like)), name+" is zero")
	}
}

func TestLikeCopiesOnlyTheFirmwaresRegisters(t *testing.T) {
	own := parsedTDVF(t).predict(DefaultMemoryMiB)
	otherMap := *own
	otherMap.RTMR[0][0]++
	for _, tt := range []struct {
		like              *dcap.TD
		different, copied string
		memoryMiB         int
	}{
		{own, "[]", "[]", DefaultMemoryMiB},
		{&otherMap, "[rtmr0]", "[rtmr0]", DefaultMemoryMiB},
		{&dcap.TD{MRTD: [48]byte{1}, RTMR: [4][48]byte{{1}, {1}, {1}, {1}}},
			"[mrtd rtmr0 rtmr1 rtmr2 rtmr3]", "[mrtd rtmr0]", 0},
	} {
		i := fixture.Must(measuredLike(t, tt.like))(t)
		var different, copied []string
		for _, r := range i.Like {
			if r.Quoted != r.Predicted {
				different = append(different, r.Name)
			}
			if r.Copied {
				copied = append(copied, r.Name)
			}
		}
		fixture.Equal(t, fmt.Sprint(different), tt.different)
		fixture.Equal(t, fmt.Sprint(copied), tt.copied)
		fixture.Equal(t, i.Manifest.MemoryMiB, tt.memoryMiB)
		fixture.Equal(t, i.Manifest.Measurement == dcap.Measure(tt.like), tt.different == tt.copied)
	}
}

// The manifest would name a size that its measurement does not admit, and image run would take it.
func TestLikeRefusesTheOwnFirmwareAtAnotherSize(t *testing.T) {
	in := fakeInputs(TDX)
	p := payload{kernel: in.Kernel, initrd: encodeInitrd(in), commandLine: in.CommandLine}
	firmware := fixture.Must(parseTDVF(in.Firmware))(t).withHashes(p.hashes())
	in.Like = firmware.predict(8 << 10)
	fixture.Fails(t, fixture.Err(Build(in)), "MEMORY=8192MB")
	fixture.NoError(t, firmware.checkMemory(in.Like, 8<<10))
}

func FuzzTDVF(f *testing.F) {
	f.Add(fakeTDVF(fakeSections(), fakeHashesAddress))
	f.Fuzz(func(t *testing.T, firmware []byte) {
		blank, err := parseTDVF(firmware)
		if err != nil {
			return
		}
		one := blank.withHashes(kernelHashes{})
		other := blank.withHashes(kernelHashes{kernel: [32]byte{1}})
		if one.predict(MinMemoryMiB).MRTD == other.predict(MinMemoryMiB).MRTD {
			t.Error("the firmware is accepted, and MRTD does not cover the kernel")
		}
	})
}
