// read.go reads the limits from the files of Linux.

package oslimits

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"strings"
)

// None stands for a limit that is absent or unknown. An enclave sees none of its host's.
const None = math.MaxInt64

// Limits are what the operating system allows a process.
type Limits struct{ OpenFiles, AddressSpace, Threads, Mappings int64 }

// Read returns the limits of this process. root has the folders proc and sys.
func Read(root fs.FS) Limits {
	const own = "proc/self/limits"
	l := Limits{
		OpenFiles:    readNumber(root, own, "Max open files"),
		AddressSpace: readNumber(root, own, "Max address space"),
		Threads:      readNumber(root, own, "Max processes"),
		Mappings:     readNumber(root, "proc/sys/vm/max_map_count", ""),
	}
	for _, group := range ControlGroups(root) {
		l.Threads = min(l.Threads, readNumber(root, path.Join(group, "pids.max"), ""))
	}
	l.Threads = min(l.Threads, readNumber(root, cgroupRoot+"/pids/pids.max", ""))
	return l
}

// ReadData returns the limit that `ulimit -d` and systemd's LimitDATA set.
func ReadData(root fs.FS) int64 { return readNumber(root, "proc/self/limits", "Max data size") }

// readNumber returns the number after a label in a file, or None.
func readNumber(root fs.FS, name, label string) (number int64) {
	text, _ := fs.ReadFile(root, name) // only Linux has these files
	_, rest, _ := strings.Cut(string(text), label)
	if _, err := fmt.Sscan(rest, &number); err != nil {
		return None
	}
	return number
}

const cgroupRoot = "sys/fs/cgroup"

// ControlGroups returns the folders of this process's control group, and of those above it.
func ControlGroups(root fs.FS) []string {
	dirs := []string{cgroupRoot}
	text, _ := fs.ReadFile(root, "proc/self/cgroup")
	if own, ok := strings.CutPrefix(strings.TrimSpace(string(text)), "0::/"); ok {
		for dir := path.Clean(own); dir != "." && dir != "/"; dir = path.Dir(dir) {
			dirs = append(dirs, path.Join(cgroupRoot, dir))
		}
	}
	return dirs
}
