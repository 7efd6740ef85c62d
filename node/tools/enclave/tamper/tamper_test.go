package tamper

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/vm"
	"concordat/tests/fixture"
)

// tests/machine runs the boots, and shows that the markers work.

func smallImage(t *testing.T, target image.Target) string {
	m := image.Manifest{Version: 1, For: target, CommandLine: "line", MemoryMiB: 4096}
	if target != image.Azure {
		m.Outputs = map[string]string{image.TerminatedCommandLineFile: "digest"}
	}
	return fixture.Tree(t, t.TempDir(), map[string]string{
		"manifest.json": string(fixture.Encode(t, m)), "OVMF.fd": "firmware", "digests": "table",
		"vmlinuz": "kernel0", "initrd": "archive", "cmdline": "line", "cmdline0": "line\x00",
	})
}

// contents returns the files of an image, and of its manifest only the command line.
func contents(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	for _, path := range fixture.Find(t, dir, "*") {
		files[filepath.Base(path)] = string(fixture.File(t, path))
	}
	files[image.ManifestFile] = fixture.Must(image.ReadManifest(dir))(t).CommandLine
	return files
}

func TestEachBootChangesOnlyItsOwnFiles(t *testing.T) {
	dir := smallImage(t, image.SNP)
	original := contents(t, dir)
	line := map[string]string{
		"manifest.json": "line quiet", "cmdline": "line quiet", "cmdline0": "line quiet\x00",
	}
	changes := map[string]map[string]string{
		ChangedKernel: {"vmlinuz": "kernel1"}, ChangedInitrd: {"initrd": "archive\x00\x00\x00\x00"},
		ChangedCommandLine: line, "other-image": line,
	}
	t.Chdir(filepath.Dir(dir))
	boots := fixture.Must(Prepare(filepath.Base(dir), "work", true))(t)
	for range 2 { // a folder can be used again
		boots = append(boots, fixture.Must(OtherImage(filepath.Base(dir), "work"))(t))
	}
	for _, b := range boots {
		want := maps.Clone(original)
		maps.Copy(want, changes[b.Name])
		fixture.DeepEqual(t, contents(t, b.Image), want, b.Name)
	}
}

func TestWhichBootsAlterTheEvidence(t *testing.T) {
	for _, c := range []struct {
		target       image.Target
		confidential bool
		more         map[string]bool
	}{
		{image.SNP, false, map[string]bool{LittleMemory: false}},
		{image.SNP, true, map[string]bool{LittleMemory: false, Debug: true}},
		{image.TDX, true, map[string]bool{LittleMemory: true, Debug: true}},
	} {
		want := map[string]bool{
			ChangedKernel: true, ChangedInitrd: true, ChangedCommandLine: true, ExtraInputs: false,
		}
		maps.Copy(want, c.more)
		got := map[string]bool{}
		dir := smallImage(t, c.target)
		for _, b := range fixture.Must(Prepare(dir, t.TempDir(), c.confidential))(t) {
			got[b.Name] = b.Altered
		}
		fixture.DeepEqual(t, got, want, c.target)
	}
}

// With a second difference, sealed data could stay closed for the wrong reason.
func TestAnotherGuestDiffersInOneProperty(t *testing.T) {
	snp, tdx := smallImage(t, image.SNP), smallImage(t, image.TDX)
	for property, b := range map[string]Boot{
		",policy=0xb0000":         debugBoot(snp, image.SNP),
		`,"attributes":268435457`: debugBoot(tdx, image.TDX),
		",host-data=AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=": OtherHostData(snp),
	} {
		m := vm.Machine{Image: b.Image, Confidential: true, CPUs: 1, MemoryMiB: 4096}
		m.Manifest = fixture.Must(image.ReadManifest(b.Image))(t)
		object := b.Args[1]
		fixture.Contains(t, object, property)
		usual := strings.NewReplacer(property, "", "other", "guest").Replace(object)
		fixture.Equal(t, slices.Contains(fixture.Must(m.Args())(t), usual), true, usual)
		fixture.SlicesEqual(t, b.Args,
			[]string{"-object", object, "-machine", "confidential-guest-support=other"})
	}
}

func TestAnIncompleteImageIsRefused(t *testing.T) {
	_, err := Prepare(smallImage(t, image.Azure), t.TempDir(), false)
	fixture.Fails(t, err, "has no firmware of its own")
	for _, name := range []string{image.ManifestFile, image.KernelFile, image.InitrdFile} {
		dir := smallImage(t, image.SNP)
		fixture.Check(t, os.Remove(filepath.Join(dir, name)))
		fixture.Fails(t, fixture.Err(Prepare(dir, t.TempDir(), false)), name)
	}
}

var logs = map[string]Outcome{
	"":                                          Pending,
	"qemu: -machine: no firmware: x\n":          Pending,
	"firmware: no\n":                            Refused,
	"EFI stub: ERROR\r\nfirmware: no\r\n":       Refused,
	"warning\nmachine: up\n":                    Started,
	"firmware: no\nmachine: up\n":               Started,
	"machine: up\nHOST CODE RAN: acpi\n":        HostCodeRan,
	"\x1b[2JHOST CODE RAN: usb\nfirmware: no\n": HostCodeRan,
}

func TestClassify(t *testing.T) {
	for log, want := range logs {
		fixture.Equal(t, Classify(log), want, log)
	}
}

func FuzzNoTextHidesAMarker(f *testing.F) {
	for log := range logs {
		f.Add(log, log)
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		log := before + markerLine(cdROM) + after
		fixture.Equal(t, Classify(log), HostCodeRan)
		fixture.Equal(t, slices.Contains(Markers(log), cdROM), true)
	})
}
