// swap.go keeps a node's memory off the disks. In a virtual machine whose memory is closed to the
// host, the disks are not. The host can read and change whatever the kernel writes there.

package run

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// procSwaps is the kernel's list of swap devices.
const procSwaps = "proc/swaps"

// CheckNoDiskSwap returns an error if this machine may write memory to a disk. files is the root
// folder. Swap on zram stays in memory, unless zram has a disk to write to. An encrypted disk is
// not enough, because the host could still change its content.
func CheckNoDiskSwap(files fs.FS) error {
	text, err := fs.ReadFile(files, procSwaps)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err = fs.Stat(files, "proc/meminfo"); err == nil {
			return nil // a kernel that cannot swap
		}
	}
	if err != nil {
		return fmt.Errorf("cannot tell whether this machine swaps: %w: mount /proc", err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		if to := strings.Fields(line); i > 0 && len(to) > 0 && !isDisklessZram(files, to[0]) {
			return fmt.Errorf("this machine swaps to %s, where its host can read the secrets of this node: remove swap from the machine's image, or put it on zram", to[0])
		}
	}
	return nil
}

// isDisklessZram reports whether a device is zram without a disk.
func isDisklessZram(files fs.FS, device string) bool {
	name, ok := strings.CutPrefix(device, "/dev/")
	if !ok || !strings.HasPrefix(name, "zram") || strings.Contains(name, "/") {
		return false
	}
	disk, err := fs.ReadFile(files, path.Join("sys/block", name, "backing_dev"))
	if errors.Is(err, fs.ErrNotExist) { // a kernel whose zram never has a disk
		_, err = fs.Stat(files, path.Join("sys/block", name))
		return err == nil
	}
	return err == nil && strings.TrimSpace(string(disk)) == "none"
}
