package budget

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
)

// unknownMemory is assumed of a machine that tells nothing.
const unknownMemory = 4 << 30

// ProcessPlan returns the plan for this process. It keeps the first result, because the caller may
// then lower the limit of Go's runtime to Plan.GoHeap.
var ProcessPlan = sync.OnceValue(func() Plan {
	return readPlan(os.DirFS("/"), debug.SetMemoryLimit(-1))
})

// readPlan reads the hard limit below a root folder. soft is GOMEMLIMIT, which is all that a node
// knows in an enclave.
func readPlan(files fs.FS, soft int64) Plan {
	hard := readHardLimit(files)
	if hard == math.MaxInt64 && soft == math.MaxInt64 {
		hard = unknownMemory
	}
	return NewPlan(hard, soft)
}

// readHardLimit returns the least of the machine's memory, the limits of this process's control
// groups, and its limit of data; math.MaxInt64 if none is known.
func readHardLimit(files fs.FS) int64 {
	lowest := readDataLimit(files)
	text, _ := fs.ReadFile(files, "proc/meminfo") // only Linux has these files
	var kilobytes int64
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &kilobytes); err == nil {
		lowest = min(lowest, kilobytes<<10)
	}
	for _, name := range cgroupLimitFiles(files) {
		text, _ := fs.ReadFile(files, name)
		if bytes, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
			lowest = min(lowest, bytes)
		}
	}
	return lowest
}

// readDataLimit returns RLIMIT_DATA, which `ulimit -d` and systemd's LimitDATA set.
func readDataLimit(files fs.FS) int64 {
	text, _ := fs.ReadFile(files, "proc/self/limits")
	_, line, _ := strings.Cut(string(text), "Max data size")
	var bytes int64
	if _, err := fmt.Sscan(line, &bytes); err != nil {
		return math.MaxInt64
	}
	return bytes
}

// cgroupLimitFiles names the files with the limits of this process's control group and of those
// above it.
func cgroupLimitFiles(files fs.FS) []string {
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
