package upkeep

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

// unknownMemory is assumed of a machine that tells nothing.
const unknownMemory = 4 << 30

// Memory returns the bytes that this process may use: the least of the machine's memory, the limits
// of its control groups, and the limit of Go's runtime. files is the root folder.
func Memory(files fs.FS, runtime int64) int64 {
	least := runtime
	text, _ := fs.ReadFile(files, "proc/meminfo") // only Linux has these files
	var kilobytes int64
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &kilobytes); err == nil {
		least = min(least, kilobytes<<10)
	}
	for _, name := range limitFiles(files) {
		text, _ := fs.ReadFile(files, name)
		if bytes, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
			least = min(least, bytes)
		}
	}
	if least == math.MaxInt64 || least <= 0 {
		return unknownMemory
	}
	return least
}

// limitFiles names the files with the limits of this process's control group and of those above it.
func limitFiles(files fs.FS) []string {
	const groups = "sys/fs/cgroup"
	names := []string{groups + "/memory.max", groups + "/memory/memory.limit_in_bytes"}
	text, _ := fs.ReadFile(files, "proc/self/cgroup")
	if own, ok := strings.CutPrefix(strings.TrimSpace(string(text)), "0::/"); ok {
		for dir := path.Clean(own); dir != "." && dir != "/"; dir = path.Dir(dir) {
			names = append(names, path.Join(groups, dir, "memory.max"))
		}
	}
	return names
}
