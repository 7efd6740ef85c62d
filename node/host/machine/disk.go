// disk.go finds the data disk, and says why one is refused. These checks serve the operator. The
// host can change the disk after them, so what protects the node is the options of the mount.

package machine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math/bits"
	"os"
	"strings"
)

// Label is the label of the data disk's file system.
const Label = "concordat"

const (
	remedyNewDisk = "write a data disk with `concordat image disk`"
	remedyCheck   = "repair it with e2fsck, or " + remedyNewDisk
)

// The superblock of ext4: its place, and the offsets and values of its fields.
const (
	superOffset, superSize = 1024, 1024

	atBlocks, atBlockShift, atMagic, atState = 0x04, 0x18, 0x38, 0x3a
	atIncompatible, atReadOnlyCompatible     = 0x60, 0x64
	atLabel, labelSize                       = 0x78, 16
	atBlocksHigh, atChecksum                 = 0x150, 0x3fc

	ext4Magic        = 0xef53
	stateErrors      = 0x2
	feature64Bit     = 0x80
	featureChecksums = 0x400
	maxBlockShift    = 6
)

// foreignError describes a disk that is not the data disk.
type foreignError string

func (e foreignError) Error() string { return string(e) }

// validateSuperblock returns a foreignError for another disk, and another error for a damaged one.
func validateSuperblock(super *[superSize]byte, diskSize uint64) error {
	u16 := func(at int) uint16 { return binary.LittleEndian.Uint16(super[at:]) }
	u32 := func(at int) uint32 { return binary.LittleEndian.Uint32(super[at:]) }
	if u16(atMagic) != ext4Magic {
		return foreignError("has no ext4")
	}
	label, _, _ := bytes.Cut(super[atLabel:atLabel+labelSize], []byte{0})
	if string(label) != Label {
		return foreignError(fmt.Sprintf("has the label %q", label))
	}
	blocks := uint64(u32(atBlocks))
	if u32(atIncompatible)&feature64Bit != 0 {
		blocks |= uint64(u32(atBlocksHigh)) << 32
	}
	overflow, size := bits.Mul64(blocks, 1024<<min(u32(atBlockShift), maxBlockShift))
	checksum := ^crc32.Checksum(super[:atChecksum], crc32.MakeTable(crc32.Castagnoli))
	switch {
	case u32(atReadOnlyCompatible)&featureChecksums != 0 && u32(atChecksum) != checksum:
		return errors.New("its superblock has a wrong checksum")
	case u16(atState)&stateErrors != 0:
		return errors.New("its file system has recorded errors")
	case overflow != 0 || size > diskSize:
		return fmt.Errorf("it has %d bytes, and its file system needs more", diskSize)
	}
	return nil
}

func validateDisk(device string) error {
	f, err := os.Open(device)
	if err != nil {
		return foreignError("cannot be opened")
	}
	defer f.Close()
	var super [superSize]byte
	size, errSize := f.Seek(0, io.SeekEnd)
	if _, err := f.ReadAt(super[:], superOffset); err != nil || errSize != nil {
		return foreignError("cannot be read")
	}
	return validateSuperblock(&super, uint64(size))
}

var errNoDisk = errors.New("no disk has ext4 with the label " + Label)

// chooseDisk returns the data disk among the devices.
func chooseDisk(devices []string) (string, error) {
	var ours, others []string
	for _, device := range devices {
		err := validateDisk(device)
		if _, foreign := errors.AsType[foreignError](err); foreign {
			others = append(others, fmt.Sprintf("; %s %v", device, err))
			continue
		}
		if err != nil {
			return "", fmt.Errorf("the data disk %s is damaged: %w: %s", device, err, remedyCheck)
		}
		ours = append(ours, device)
	}
	switch len(ours) {
	case 0:
		return "", fmt.Errorf("%w%s: %s", errNoDisk, strings.Join(others, ""), remedyNewDisk)
	case 1:
		return ours[0], nil
	}
	return "", fmt.Errorf("%s and %s both have the label %s: attach one data disk", ours[0], ours[1],
		Label)
}

// minFreeBytes and minFreeFiles are what a node needs to start at all. After that it watches the
// disk itself.
const (
	minFreeBytes = 4 << 20
	minFreeFiles = 64
)

func checkSpace(freeBytes, freeFiles uint64) error {
	if freeBytes < minFreeBytes || freeFiles < minFreeFiles {
		return fmt.Errorf("the data disk is full, with room for %d bytes in %d files: enlarge it, and run resize2fs on it", freeBytes, freeFiles)
	}
	return nil
}

// WalkFiles visits the files and folders of a data disk. It refuses links and all other kinds.
func WalkFiles(disk fs.FS, visit func(name string, info fs.FileInfo) error) error {
	return fs.WalkDir(disk, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		switch {
		case err != nil:
			return err
		case info.Mode()&fs.ModeSymlink != 0:
			return fmt.Errorf("%q is a link, which a machine does not follow: put the file itself there", name)
		case !info.IsDir() && !info.Mode().IsRegular():
			return fmt.Errorf("%q is neither a file nor a folder: remove it", name)
		}
		return visit(name, info)
	})
}
