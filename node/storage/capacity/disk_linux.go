package capacity

import "syscall"

// Read returns size and free space of a folder's file system.
func Read(dir string) (Disk, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return Disk{}, err
	}
	block := uint64(max(s.Frsize, 0))
	if block == 0 {
		block = uint64(max(s.Bsize, 0))
	}
	return Disk{Free: s.Bavail * block, Size: s.Blocks * block}, nil
}
