//go:build !linux

package capacity

// Read returns nothing, because the free space is unknown on this system.
func Read(string) (Disk, error) { return Disk{}, nil }
