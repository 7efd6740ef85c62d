package sick

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const controlGroupRoot = "/sys/fs/cgroup"

// controlGroup is a control group of version 1, or of version 2 if it is unified.
type controlGroup struct {
	dir       string
	isUnified bool
	keeper    *keeper
}

// removeGroup first lifts the limits, under which a killed process takes long to end.
const removeGroup = `cd "$1" || exit
[ ! -e cpu.max ] || echo max >cpu.max
[ ! -e cpu.cfs_quota_us ] || echo -1 >cpu.cfs_quota_us
for _ in $(seq 600); do
	rmdir "$1" 2>/dev/null && exit
	while read -r pid; do kill -KILL "$pid" 2>/dev/null; done <cgroup.procs
	sleep 0.1
done
rmdir "$1"`

// newControlGroups makes the groups that limit a processor and a disk. With version 2 they are one.
func newControlGroups(root string) (processor, disk *controlGroup, err error) {
	enabled, err := os.ReadFile(filepath.Join(root, "cgroup.subtree_control"))
	if err == nil {
		names := strings.Fields(string(enabled))
		if !slices.Contains(names, "cpu") || !slices.Contains(names, "io") {
			return nil, nil, fmt.Errorf("%w: write \"+cpu +io\" to %s/cgroup.subtree_control",
				ErrUnsupported, root)
		}
		processor, err = newControlGroup(root, true)
		return processor, processor, err
	}
	if processor, err = newControlGroup(filepath.Join(root, "cpu"), false); err != nil {
		return nil, nil, err
	}
	if disk, err = newControlGroup(filepath.Join(root, "blkio"), false); err != nil {
		return nil, nil, errors.Join(err, processor.close())
	}
	return processor, disk, nil
}

func newControlGroup(parent string, isUnified bool) (g *controlGroup, err error) {
	g = &controlGroup{dir: filepath.Join(parent, "concordat-"+rand.Text()), isUnified: isUnified}
	g.keeper, err = startKeeper(`mkdir "$1"`, removeGroup, g.dir)
	return g, err
}

func (g *controlGroup) write(file, value string) error {
	return os.WriteFile(filepath.Join(g.dir, file), []byte(value), 0o644)
}

func (g *controlGroup) add(p *os.Process) error {
	return g.write("cgroup.procs", strconv.Itoa(p.Pid))
}

// limitProcessor allows so much processor time in each second. 0 is no limit.
func (g *controlGroup) limitProcessor(quota time.Duration) error {
	const period = "1000000"
	if g.isUnified {
		return g.write("cpu.max", formatLimit(quota.Microseconds(), "max")+" "+period)
	}
	return errors.Join(g.write("cpu.cfs_period_us", period),
		g.write("cpu.cfs_quota_us", formatLimit(quota.Microseconds(), "-1")))
}

// limitWrites allows so many bytes a second to a device. 0 is no limit.
func (g *controlGroup) limitWrites(device string, rate int64) error {
	if g.isUnified {
		return g.write("io.max", device+" wbps="+formatLimit(rate, "max"))
	}
	return g.write("blkio.throttle.write_bps_device", device+" "+formatLimit(rate, "0"))
}

func formatLimit(limit int64, none string) string {
	if limit == 0 {
		return none
	}
	return strconv.FormatInt(limit, 10)
}

func (g *controlGroup) close() error { return g.keeper.close() }
