package store

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// gatedHost calls gate before each operation, with its name.
type gatedHost struct {
	*memHost
	gate func(operation string)
}

type gatedFile struct {
	hostFile
	gate func(operation string)
}

func (h gatedHost) create(name string) (hostFile, error) {
	h.gate("create")
	f, err := h.memHost.create(name)
	return gatedFile{f, h.gate}, err
}

func (h gatedHost) open(name string) (hostFile, error) {
	h.gate("open")
	f, err := h.memHost.open(name)
	return gatedFile{f, h.gate}, err
}

func (h gatedHost) remove(name string) error {
	h.gate("remove")
	return h.memHost.remove(name)
}

func (f gatedFile) ReadAt(p []byte, off int64) (int, error) {
	f.gate("read")
	return f.hostFile.ReadAt(p, off)
}

func (f gatedFile) WriteAt(p []byte, off int64) (int, error) {
	f.gate("write")
	return f.hostFile.WriteAt(p, off)
}

func (f gatedFile) Close() error {
	f.gate("close")
	return f.hostFile.Close()
}

func TestEachOperationOnTheDiskIsTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk Disk
		var seen []string
		host := timedHost{gatedHost{newMemHost(), func(operation string) {
			time.Sleep(slowOperation)
			disk.end(disk.begin()) // a quick one beside it
			fixture.Equal(t, disk.oldestOperation(), slowOperation, operation)
			seen = append(seen, operation)
		}}, &disk}
		fixture.Must(fixture.Must(host.create("a"))(t).WriteAt([]byte{1}, 0))(t)
		f := fixture.Must(host.open("a"))(t)
		fixture.Must(f.ReadAt([]byte{0}, 0))(t)
		fixture.Check(t, f.Close())
		fixture.Check(t, host.remove("a"))
		fixture.Equal(t, strings.Join(seen, " "), "create write open read close remove")
		fixture.Equal(t, disk.oldestOperation(), 0)
		fixture.Equal(t, disk.slowOperations(), uint64(len(seen)))
	})
}

func poll(holds func() bool) { // ends with the test's time-out at the latest
	for !holds() {
		time.Sleep(time.Millisecond)
	}
}

func writeValue(b *Base, key, size int) error {
	return b.Write(kv.Batch{{
		Name: "m", Puts: []kv.Row{put(fmt.Sprint(key), strings.Repeat("v", size), 1)},
	}})
}

// A writer that waits for a memtable shows, also if no call of the system hangs, and also in
// another base on the same disk.
func TestAStalledWriterShows(t *testing.T) {
	thaw := make(chan struct{})
	disk := new(Disk)
	b := open(t, Options{
		Dir: t.TempDir(), MemTableBytes: 64 << 10, Disk: disk, AwaitSpace: func(int64) { <-thaw },
	})
	other := kv.New(open(t, Options{Disk: disk}), kv.Options{})
	written := make(chan error)
	go func() {
		var err error
		for key := 0; key < 100 && err == nil; key++ {
			err = writeValue(b, key, 8<<10)
		}
		written <- err
	}()
	poll(func() bool {
		return b.waits.lastStallBegan.Load() != 0 &&
			other.OldestDiskOperation() > 20*time.Millisecond
	})
	fixture.Equal(t, b.Gauges().OldestDiskOperation > 0, true, "the gauges of a stalled base")
	close(thaw)
	fixture.Check(t, <-written)
	fixture.Equal(t, b.Gauges().Stalled > 0, true, "the stall is counted")
	poll(func() bool { return other.OldestDiskOperation() == 0 })
}

// While tables cannot be merged, the writer's pauses grow. They end with the debt.
func TestDebtSlowsTheWriter(t *testing.T) {
	thaw := make(chan struct{})
	var frozen atomic.Bool
	frozen.Store(true)
	b := fixture.Must(openOn(gatedHost{newMemHost(), func(operation string) {
		if operation == "read" && frozen.Load() {
			<-thaw
		}
	}}, func() error { return nil }, Options{}))(t)
	defer b.Close()
	var last, sum time.Duration
	for last < 16*pausePerMiB {
		fixture.Check(t, writeValue(b, 0, minPacedBytes))
		fixture.Check(t, dbOf(b).Flush())
		delay, g := b.WriteDelay(), b.Gauges()
		if (delay > 0) != (g.Sublevels > freeSublevels) || delay < last {
			t.Errorf("a delay of %s after one of %s: %+v", delay, last, g)
			break
		}
		last, sum = delay, sum+delay
	}
	if g := b.Gauges(); g.Paused != sum || g.DebtBytes == 0 {
		t.Errorf("after pauses of %s: %+v", sum, g)
	}
	frozen.Store(false)
	close(thaw)
	fixture.Check(t, b.Compact(t.Context()))
	fixture.Check(t, writeValue(b, 0, minPacedBytes))
	fixture.Equal(t, b.WriteDelay(), 0)
}

func TestNoPauseLooksLikeAStuckDisk(t *testing.T) {
	fixture.Equal(t, debtDelay(1000, 1<<40), 2048*time.Millisecond)
}

func TestTheManifestIsBounded(t *testing.T) {
	b := open(t, Options{Dir: t.TempDir()})
	const keyBytes = 64 << 10 // a table's entry in the manifest has its first and its last key
	for range 4 * maxManifestBytes / keyBytes {
		write(t, b, kv.MapBatch{Name: "m", Puts: []kv.Row{put(strings.Repeat("k", keyBytes), "", 1)}})
		fixture.Check(t, dbOf(b).Flush())
	}
	var largest int64
	for _, name := range fixture.Must(b.spill.FS.List(rootDir))(t) {
		if info, err := b.spill.FS.Stat(rootDir + "/" + name); err == nil { // or it was just removed
			largest = max(largest, info.Size())
		}
	}
	if largest == 0 || largest > 2*maxManifestBytes {
		t.Errorf("the largest file in memory has %d bytes", largest)
	}
}
