package consensus_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// slowFS is a disk that reports when it syncs.
type slowFS struct {
	chunk.FS
	syncing *atomic.Int64
}

type slowFile struct {
	chunk.File
	syncing *atomic.Int64
}

func (f slowFS) Create(name string) (chunk.File, error) {
	file, err := f.FS.Create(name)
	return slowFile{file, f.syncing}, err
}

func (f slowFile) Sync() error {
	f.syncing.Add(1)
	defer f.syncing.Add(-1)
	time.Sleep(20 * time.Millisecond) // virtual time that the disk takes
	return f.File.Sync()
}

// recordingVerifier records which signatures were checked, and whether the disk was busy then.
type recordingVerifier struct {
	consensus.Verifier
	syncing         *atomic.Int64
	checked, during *atomic.Int64
}

func (w recordingVerifier) Verify(id ledger.TxID, root ledger.Digest,
	writes ledger.WriteSet) error {
	w.checked.Add(1)
	if w.syncing.Load() > 0 {
		w.during.Add(1)
	}
	return w.Verifier.Verify(id, root, writes)
}

// The primary waits for a backup's acknowledgement, but not for its check of the signatures, which
// takes a processor longer. So that check comes after the write to the disk.
func TestSignaturesAreCheckedAfterTheAcknowledgement(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var syncing, checked, during atomic.Int64
		c := newCluster(t, 3, func(id uint64, cfg *consensus.Config) {
			if id == 1 { // only this node opens its files through cfg.FS
				cfg.FS = slowFS{chunk.OS, &syncing}
				cfg.Verifier = recordingVerifier{cfg.Verifier, &syncing, &checked, &during}
			}
		})
		first := c.nodes[0]
		fixture.Check(t, first.Transfer(context.Background(), 2))
		checked.Store(0)
		during.Store(0)
		var last ledger.TxID
		for range 10 {
			last = c.write(1)
			fixture.Check(t, c.committed(first, last))
			time.Sleep(time.Second) // virtual time; the remaining checks run while the disk is idle
		}
		// A verifier that is already running may take one early. Without the order all would be
		// early.
		if checked.Load() < 10 || during.Load() == checked.Load() {
			t.Errorf("%d signatures were checked, %d while the disk was busy",
				checked.Load(), during.Load())
		}
	})
}
