package image

import "path/filepath"

// BootVolumeOffset is where the file system of a boot disk begins, in bytes.
const BootVolumeOffset = volumeStart * sectorBytes

// WriteBootDisk writes a disk from which UEFI starts a program. Most of the file is a hole.
func WriteBootDisk(path string, program []byte) error {
	disk := encodeDisk(program)
	disk.Name = filepath.Base(path)
	return disk.write(filepath.Dir(path))
}
