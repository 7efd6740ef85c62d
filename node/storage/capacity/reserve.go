// reserve.go keeps writers out of the members' reserve between two polls.

package capacity

import (
	"context"
	"math"
	"slices"

	"concordat/ledger/base/retry"
)

// HasFreeSpace reports whether the disk of a folder keeps its reserve if it takes so many more
// bytes. If the free space is unknown, a write will tell.
func (w *Monitor) HasFreeSpace(dir string, bytes int64) bool {
	d, err := w.cfg.Read(dir)
	return err != nil || d.Size == 0 || d.Free >= w.cfg.Limits.reserveBytes(d)+uint64(bytes)
}

// AwaitHeadroom is for a writer that cannot give up. It returns when HasFreeSpace allows the write,
// or ctx ends. Meanwhile the node's level is at least Reserve.
func (w *Monitor) AwaitHeadroom(ctx context.Context, dir string, bytes int64) {
	if w.cfg.Limits.Reserve == 0 || w.HasFreeSpace(dir, bytes) {
		return
	}
	w.atReserve.Add(1)
	defer w.atReserve.Add(-1)
	for ctx.Err() == nil && !w.HasFreeSpace(dir, bytes) {
		_ = retry.Sleep(ctx, diskFullRetryDelay) // the loop checks ctx
	}
}

// safeHeadroom is more than a service writes between two polls.
const safeHeadroom = 1 << 30

// headroom returns the free bytes of a node above its reserve.
func (l Limits) headroom(r Report) uint64 {
	reserve := l.reserveBytes(r.Disk)
	switch {
	case r.State >= Reserve:
		return 0
	case reserve == 0:
		return math.MaxUint64
	case r.Free < reserve: // that node has a smaller reserve than this one
		return r.Free
	}
	return r.Free - reserve
}

// findUsersFloor returns the free space of the ledger's disk at which a majority of the voters will
// have reached their reserve, since all write the same. It is 0 if the next poll comes in time.
func (w *Monitor) findUsersFloor(voters []string, own Report, ledger Disk) uint64 {
	var headrooms []uint64
	for _, id := range voters {
		if id == w.cfg.ID {
			headrooms = append(headrooms, w.cfg.Limits.headroom(own))
		} else if r, ok := w.lastReports[id]; ok {
			headrooms = append(headrooms, w.cfg.Limits.headroom(r.Report))
		}
	}
	quorum := len(voters)/2 + 1
	if len(headrooms) < quorum {
		return 0
	}
	slices.Sort(headrooms)
	headroom := headrooms[len(headrooms)-quorum]
	if headroom >= min(safeHeadroom, ledger.Free) {
		return 0
	}
	return ledger.Free - headroom
}

// isBelowUsersFloor reports whether the headroom of the last poll is used up. Only on nearly full
// disks does it cost a request a system call.
func (w *Monitor) isBelowUsersFloor() bool {
	floor := w.usersFloor.Load()
	if floor == 0 {
		return false
	}
	d, err := w.cfg.Read(w.cfg.Dirs[0])
	return err == nil && d.Free < floor
}
