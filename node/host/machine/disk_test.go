package machine

import (
	"io/fs"
	"os"
	"testing"
	"testing/fstest"

	"concordat/tests/fixture"
)

// testdata/superblock is that of `mkfs.ext4 -L concordat` on a disk of this size.
const testDiskSize = 64 << 20

func writeDisk(t *testing.T, size int64, change func(super []byte)) string {
	super := fixture.File(t, "testdata", "superblock")
	change(super)
	name := fixture.Save(t, "disk", append(make([]byte, superOffset), super...))
	fixture.Check(t, os.Truncate(name, size))
	return name
}

func TestDisksAreRefusedWithTheirCause(t *testing.T) {
	disk := func(change func([]byte)) string { return writeDisk(t, testDiskSize, change) }
	same := func([]byte) {}
	good, empty := disk(same), disk(func(s []byte) { clear(s) })
	fixture.Returns(chooseDisk([]string{empty, "no such disk", good}))(t, good)
	for want, disks := range map[string][]string{
		"no disk has ext4":        nil,
		"has no ext4":             {empty},
		"cannot be read":          {writeDisk(t, 1500, same)},
		`has the label "\x1bonco`: {disk(func(s []byte) { s[atLabel] = 0x1b })},
		"attach one data disk":    {good, disk(same)},
		"wrong checksum":          {disk(func(s []byte) { s[0]++ })},
		"needs more":              {writeDisk(t, testDiskSize-1, same)},
		"recorded errors": {disk(func(s []byte) {
			s[atState] |= stateErrors
			s[atReadOnlyCompatible+1] &^= featureChecksums >> 8
		})},
	} {
		fixture.Fails(t, fixture.Err(chooseDisk(disks)), want)
	}
}

func FuzzSuperblock(f *testing.F) {
	f.Add(fixture.File(f, "testdata", "superblock"), uint64(testDiskSize))
	f.Fuzz(func(t *testing.T, b []byte, size uint64) {
		var super [superSize]byte
		copy(super[:], b)
		if validateSuperblock(&super, size) == nil {
			fixture.Equal(t, string(super[atLabel:][:len(Label)+1]), Label+"\x00")
		}
	})
}

func TestAFullDiskIsRefused(t *testing.T) {
	fixture.Check(t, checkSpace(minFreeBytes, minFreeFiles))
	fixture.Fails(t, checkSpace(minFreeBytes-1, minFreeFiles), "is full")
	fixture.Fails(t, checkSpace(minFreeBytes, minFreeFiles-1), "is full")
}

func TestOnlyFilesAndFoldersAreWalked(t *testing.T) {
	for mode, want := range map[fs.FileMode]string{
		0: "", fs.ModeSymlink: `"node/x" is a link`, fs.ModeDevice: "neither", fs.ModeNamedPipe: "neither",
	} {
		visited := false
		err := WalkFiles(fstest.MapFS{"node/x": {Mode: mode}}, func(name string, _ fs.FileInfo) error {
			visited = visited || name == "node/x"
			return nil
		})
		fixture.FailsOrNoError(t, err, want, mode)
		fixture.Equal(t, visited, want == "", mode)
	}
}
