package faults

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
	"concordat/tests/sim/simfs"
)

const snapshotDir = "snapshots"

// instantLedger is a ledger that commits at once.
type instantLedger struct{ state *kv.Store }

func (c instantLedger) Begin() *kv.Tx { return c.state.Begin() }
func (c instantLedger) SubmitEvidence(tx *kv.Tx, _ ledger.Digest) (ledger.TxID, error) {
	id := ledger.TxID{View: 2, Seqno: c.state.Head().Seqno + 1}
	c.state.Apply(id, tx.WriteSet())
	tx.Release()
	return id, nil
}
func (instantLedger) WaitCommitted(context.Context, ledger.TxID) error { return nil }
func (instantLedger) Leads(ledger.View) bool                           { return true }
func (instantLedger) ViewHistory() []ledger.Seqno {
	return []ledger.Seqno{1, 1}
}
func (instantLedger) Leaf(context.Context, ledger.Seqno) (ledger.Digest, error) {
	return ledger.Digest{1}, nil
}
func (instantLedger) Receipt(context.Context, ledger.TxID) ([]byte, error) {
	return []byte(proof), nil
}
func (instantLedger) At(ledger.Seqno) (*secret.Secret, bool) { return fixedSecret, true }

const proof = `{"proof":"of the evidence"}`

var fixedSecret, _ = secret.FromBytes(bytes.Repeat([]byte{7}, secret.Size))

// logCapture passes on what the snapshot maker logs: one line for each snapshot.
type logCapture struct {
	slog.Handler
	lines chan string
}

func (s logCapture) Enabled(context.Context, slog.Level) bool { return true }
func (s logCapture) Handle(_ context.Context, r slog.Record) error {
	s.lines <- r.Message
	return nil
}

// makeSnapshot makes one snapshot of a state that it makes larger before.
func makeSnapshot(t *testing.T, state *kv.Store, disk *simfs.FS) (message string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	log := logCapture{lines: make(chan string, 8)}
	l := instantLedger{state}
	m := snapshots.NewMaker(snapshots.Config{
		Files: &snapshots.Files{Dir: snapshotDir, FS: disk}, Ledger: l, Secrets: l,
		Log: slog.New(log),
	})
	done := make(chan struct{})
	go func() { // ends with ctx
		defer close(done)
		m.Run(ctx)
	}()
	m.Due(snapshots.Due{ID: state.Head(), State: state.Begin(), Forced: true})
	message = <-log.lines
	cancel()
	<-done
	return message
}

// A file with the name of a committed snapshot is whole, the snapshot before it stays, and the next
// one can be made beside the remains.
func TestCrashAtEveryOperationOfASnapshot(t *testing.T) {
	for at := range fixture.Rounds(t) {
		state := kv.NewMemory()
		state.Apply(ledger.TxID{View: 2, Seqno: 1},
			ledger.WriteSet{notary.Row("public:records", "k", "v"),
				notary.Row("records", "k", "private")})
		disk := simfs.New()
		if said := makeSnapshot(t, state, disk); said != "snapshot written" {
			t.Fatal(said)
		}
		disk.FailIn = at
		message := makeSnapshot(t, state, disk)
		if disk.FailIn > 0 {
			if message != "snapshot written" || at < 6 {
				t.Fatalf("%d operations: %s", at, message)
			}
			break
		}
		for kind, lose := range losses {
			t.Run(fmt.Sprintf("operation %d, %s", at, kind), func(t *testing.T) {
				left := lose(disk, rand.New(rand.NewPCG(uint64(at), 11)))
				checkSnapshotsComplete(t, left, 1)
				fixture.Equal(t, makeSnapshot(t, state, left), "snapshot written", "the next one")
				checkSnapshotsComplete(t, left, 2)
			})
		}
		_ = state.Close()
	}
}

// checkSnapshotsComplete checks that there are at least some committed snapshots, and that all of
// them are complete.
func checkSnapshotsComplete(t *testing.T, disk *simfs.FS, least int) {
	t.Helper()
	count := 0
	for path, b := range diskFiles(disk) {
		name, ok := snapshot.ParseName(path[len(snapshotDir)+1:])
		if !ok {
			t.Errorf("%s is no snapshot", path)
		}
		if !name.Committed {
			continue
		}
		count++
		s, err := snapshot.Parse([]byte(b))
		if err != nil || s.Seqno != name.Seqno || string(s.Proof) != proof {
			t.Errorf("%s: %v", path, err)
			continue
		}
		if _, err := s.PrivateMaps(fixedSecret); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	if count < least {
		t.Errorf("%d snapshots are left, want %d", count, least)
	}
}
