package chunk_test

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// The files are the same as without the background, and a power cut takes nothing that was synced.
func TestTheBackgroundAgreesWithTheModel(t *testing.T) {
	for seed := range uint64(60) {
		d := newDriver(t, seed)
		d.w.CompleteInBackground(func(error) {})
		for n := range 100 {
			what, err := d.step()
			when := fmt.Sprintf("seed %d step %d: %s", seed, n, what)
			fixture.Check(t, err, when)
			if n%5 == 0 {
				expectEntries(t, d.w.ReadEntry, d.entries, when)
				fixture.Check(t, d.w.Wait(), when)
				d.compare(t, when)
				after := openUndamaged(t, d.fs.crash(d.rng), when)
				expectEntries(t, after.ReadEntry, d.entries[:d.durable], when)
			}
		}
		fixture.Check(t, d.w.Wait())
		d.readAll(t)
	}
}

// appendFile appends and commits an entry that is a file of its own.
func (d *driver) appendFile() error {
	return d.w.AppendCommitted(makeEntry(d.rng, d.w.Next(), ledger.FlagChunkAfter))
}

func TestTheBackgroundIsNeverFarBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, disk := newDriver(t, 1), make(chan struct{})
		d.fs.renamed = func() { <-disk }
		d.w.CompleteInBackground(func(error) {})
		const files = 3 * chunk.MaxOpenChunks
		go func() {
			for range files {
				if err := d.appendFile(); err != nil {
					t.Error(err)
				}
			}
		}()
		synctest.Wait()
		fixture.Equal(t, len(d.fs.content(testDir)), chunk.MaxOpenChunks+1)
		close(disk)
		synctest.Wait()
		all := fixture.Must(chunk.DirOptions{FS: d.fs, CommittedOnly: true}.Open(testDir))(t)
		fixture.Equal(t, all.Last(), files)
	})
}

func TestAnErrorInTheBackgroundStopsTheWriter(t *testing.T) {
	d := newDriver(t, 1)
	d.fs.fail = func(op, _ string) (error, int) {
		if op == "sync" {
			return syscall.EIO, -1
		}
		return nil, -1
	}
	var told error
	d.w.CompleteInBackground(func(err error) { told = err })
	fixture.Check(t, d.appendFile())
	fixture.Fails(t, d.w.Wait(), syscall.EIO)
	fixture.Fails(t, told, syscall.EIO)
	fixture.Fails(t, d.w.Sync(), chunk.ErrFailed)
	fixture.Fails(t, d.appendFile(), chunk.ErrFailed)
}
