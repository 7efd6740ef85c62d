// disks.go offers a bootable disk of each kind.

package tamper

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"concordat/node/tools/enclave/image"
)

const cdROM = "cd-rom"

// disks has QEMU's devices for each kind.
var disks = []struct{ kind, controller, device string }{
	{"virtio-blk", "", "virtio-blk-pci"},
	{"virtio-scsi", "virtio-scsi-pci,id=scsi", "scsi-hd,bus=scsi.0"},
	{"sata", "ich9-ahci,id=ahci", "ide-hd,bus=ahci.0"},
	{cdROM, "", "ide-cd,bus=ahci.1"},
	{"nvme", "", "nvme,serial=marker"},
	{"usb", "qemu-xhci,id=xhci", "usb-storage,bus=xhci.0"},
}

func (w *workspace) diskArgs() (args []string) {
	for i, d := range disks {
		path := filepath.Join(w.dir, d.kind+".img")
		w.record(image.WriteBootDisk(path, encodeProgram(efiApplication, d.kind)))
		if d.kind == cdROM {
			w.record(writeElTorito(path))
		}
		if d.controller != "" {
			args = append(args, "-device", d.controller)
		}
		args = append(args,
			"-drive", fmt.Sprintf("if=none,id=%s,format=raw,file=%s", d.kind, quoteOption(path)),
			"-device", fmt.Sprintf("%s,drive=%s,bootindex=%d", d.device, d.kind, i+1))
	}
	return args
}

// The descriptors of a CD lie where a boot disk has a gap, behind its table of partitions.
const cdSectorBytes, descriptorSector = 2048, 16

// writeElTorito makes a boot disk into a bootable CD.
func writeElTorito(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	descriptors := encodeElTorito(int(info.Size() / cdSectorBytes))
	_, err = f.WriteAt(descriptors, descriptorSector*cdSectorBytes)
	return errors.Join(err, f.Close())
}

// encodeElTorito returns three descriptors, and a catalog that names the disk's file system.
func encodeElTorito(sectors int) []byte {
	const catalogSector, bootable = descriptorSector + 3, 0x88
	primary := padded(cdSectorBytes, padded(80, []byte("\x01CD001\x01")), word(sectors))
	boot := padded(cdSectorBytes,
		padded(71, []byte("\x00CD001\x01EL TORITO SPECIFICATION")), word(catalogSector))
	last := padded(cdSectorBytes, []byte("\xffCD001\x01"))
	// The platform is UEFI. With the checksum and the signature, the 16 words add up to zero.
	validation := append(padded(28, []byte{1, 0xef}), 0xaa, 0x66, 0x55, 0xaa)
	// Without a length, the file system reaches to the end of the CD.
	entry := padded(32, padded(8, []byte{bootable}), word(image.BootVolumeOffset/cdSectorBytes))
	return slices.Concat(primary, boot, last, validation, entry)
}
