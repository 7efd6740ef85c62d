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

	"concordat/node/host/oslimits"
)

// unknownMemory is assumed of a machine that tells nothing.
const unknownMemory = 4 << 30

// ProcessPlan returns the plan for this process. It keeps the first result, because the caller may
// then lower the limit of Go's runtime to Plan.GoHeap.
var ProcessPlan = sync.OnceValue(func() Plan {
	return NewPlan(readLimits(os.DirFS("/"), debug.SetMemoryLimit(-1)))
})

// readLimits reads the hard limit below a root folder. ofGo is GOMEMLIMIT, which is all that a node
// knows in an enclave.
func readLimits(files fs.FS, ofGo int64) (hard, soft int64) {
	hard = readHardLimit(files)
	if hard == math.MaxInt64 && ofGo == math.MaxInt64 {
		hard = unknownMemory
	}
	return hard, ofGo
}

// readHardLimit returns the least of the machine's memory, the limits of this process's control
// groups, and its limit of data; math.MaxInt64 if none is known.
func readHardLimit(files fs.FS) int64 {
	lowest := oslimits.ReadData(files)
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

// cgroupLimitFiles names the files with the limits of this process's control group and of those
// above it.
func cgroupLimitFiles(files fs.FS) []string {
	names := []string{"sys/fs/cgroup/memory/memory.limit_in_bytes"}
	for _, group := range oslimits.ControlGroups(files) {
		names = append(names, path.Join(group, "memory.max"))
	}
	return names
}
