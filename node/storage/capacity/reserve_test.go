package capacity

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

func TestUsersStopAtTheReserveBetweenTwoPolls(t *testing.T) {
	w := newTestEnv(t, "n1")
	w.free(50)
	w.disks["ledger"] = Disk{21 * mb, 1000 * mb}
	w.refuses("above the reserve", "")
	w.disks["ledger"] = Disk{19 * mb, 1000 * mb}
	w.refuses("in the reserve", "users")
}

func TestTheHeadroomOfAMajorityCounts(t *testing.T) {
	w := newTestEnv(t, "n1", "n2", "n3")
	free := map[string]uint64{"n2": 21 * mb, "n3": 50 * mb}
	w.cfg.FetchReport = func(_ context.Context, id string) (Report, error) {
		return Report{Disk{free[id], 1000 * mb}, Low}, nil
	}
	w.free(500)
	w.disks["ledger"] = Disk{471 * mb, 1000 * mb}
	w.refuses("one node is in its reserve", "")
	w.disks["ledger"] = Disk{469 * mb, 1000 * mb}
	w.refuses("two are", "users")
}

func TestARequestReadsNoDiskFarFromTheReserve(t *testing.T) {
	w := newTestEnv(t, "n1")
	w.disks["ledger"] = Disk{2000 * mb, 10_000 * mb}
	w.tick(time.Second)
	w.cfg.Read = func(string) (Disk, error) {
		t.Error("the request read the disk")
		return Disk{}, nil
	}
	w.refuses("with ample space", "")
}

func TestAWriterWaitsAboveTheReserveWhileMembersVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, "n1")
		var free atomic.Uint64
		free.Store(30 * mb)
		w.cfg.Read = func(string) (Disk, error) { return Disk{free.Load(), 1000 * mb}, nil }
		var wrote atomic.Bool
		go func() {
			w.AwaitHeadroom(t.Context(), "state", 11*mb)
			wrote.Store(true)
		}()
		time.Sleep(time.Hour)
		w.then("while it waits", "users")
		fixture.Equal(t, wrote.Load(), false)
		free.Store(31 * mb)
		time.Sleep(time.Second)
		w.then("afterwards", "")
		fixture.Equal(t, wrote.Load(), true)
	})
}
