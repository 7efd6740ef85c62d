// Package hardware describes the machine of a measurement, what the measurement cost, and what else
// ran meanwhile. It needs Linux.
package hardware

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// tick is the unit of times in /proc: USER_HZ is 100 on every Linux.
const tick = 10 * time.Millisecond

// CPU returns the user and system time of processes so far. One that has ended counts nothing.
func CPU(pids ...int) time.Duration {
	var sum time.Duration
	for _, pid := range pids {
		// The clock of clock_getcpuclockid(3). /proc has the same in steps of 10 ms.
		var used unix.Timespec
		if unix.ClockGettime(int32(^pid<<3|2), &used) == nil {
			sum += time.Duration(used.Nano())
		}
	}
	return sum
}

func parseTicks(text string) time.Duration {
	n, _ := strconv.Atoi(text)
	return time.Duration(n) * tick
}

// BusyTime returns the time that all cores have worked so far, for any process, and the time that
// other guests of the same host took from them.
func BusyTime() (busy, stolen time.Duration) {
	b, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(b), "\n")
	fields := strings.Fields(line) // cpu user nice system idle iowait irq softirq steal
	if len(fields) < 9 {
		return 0, 0
	}
	for _, i := range []int{1, 2, 3, 6, 7} {
		busy += parseTicks(fields[i])
	}
	return busy, parseTicks(fields[8])
}

// Run describes the machine and revision of a run.
type Run struct {
	Date     string
	Revision string
	Go       string
	Model    string
	Cores    int
	Memory   int64 // bytes
	Kernel   string
	Load     string
}

// Describe returns the description of this machine and working copy.
func Describe() Run {
	r := Run{
		Date: time.Now().UTC().Format("2006-01-02 15:04"), Revision: gitRevision(),
		Go: runtime.Version(), Cores: runtime.NumCPU(),
	}
	b, _ := os.ReadFile("/proc/cpuinfo")
	_, rest, _ := strings.Cut(string(b), "model name")
	line, _, _ := strings.Cut(rest, "\n")
	r.Model = strings.TrimLeft(line, "\t :")
	// Virtual machines report this one name for several generations.
	if r.Model == "AMD EPYC" && strings.Contains(rest, " avx512f ") {
		r.Model += " with AVX-512"
	}
	b, _ = os.ReadFile("/proc/sys/kernel/osrelease")
	r.Kernel = strings.TrimSpace(string(b))
	b, _ = os.ReadFile("/proc/loadavg")
	r.Load, _, _ = strings.Cut(string(b), " ")
	b, _ = os.ReadFile("/proc/meminfo")
	_, _ = fmt.Sscanf(string(b), "MemTotal: %d", &r.Memory)
	r.Memory <<= 10
	return r
}

// gitRevision returns the commit, and says when files differ from it. The results and their limits
// do not count.
func gitRevision() string {
	out, err := exec.Command("git", "describe", "--always", "--exclude=*").Output()
	if err != nil {
		return "unknown"
	}
	commit := strings.TrimSpace(string(out))
	err = exec.Command("git", "diff", "--quiet", "HEAD", "--", ":!tests/bench/RESULTS.md",
		":!tests/bench/plots", ":!tests/bench/limits.go").Run()
	if err != nil {
		return commit + "-dirty"
	}
	return commit
}

func (r Run) String() string {
	return fmt.Sprintf("%s UTC, revision %s, %s, %d cores (%s), Linux %s, load average %s", r.Date,
		r.Revision, r.Go, r.Cores, r.Model, r.Kernel, r.Load)
}

// ResidentMemory returns the bytes of a process that are in memory.
func ResidentMemory(pid int) int64 {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	fields := strings.Fields(string(b))
	if len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.ParseInt(fields[1], 10, 64)
	return pages * int64(os.Getpagesize())
}

// ResetPeak begins to watch for the most memory that a process has.
func ResetPeak(pid int) error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
}

// PeakMemory returns the peak memory of a process since ResetPeak, or since its start.
func PeakMemory(pid int) int64 {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(b), "VmHWM:")
	var kilobytes int64
	_, _ = fmt.Sscan(rest, &kilobytes)
	return kilobytes << 10
}

// Median returns the median; 0 for an empty list.
func Median(list []float64) float64 {
	list = slices.Sorted(slices.Values(list))
	if len(list) == 0 {
		return 0
	}
	return list[len(list)/2]
}
