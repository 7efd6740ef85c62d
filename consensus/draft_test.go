package consensus_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
)

// backupLedger is node.snapshotLedger, as far as a backup needs it.
type backupLedger struct {
	snapshots.Ledger
	*member
}

func (l backupLedger) Begin() *kv.Tx               { return l.member.Begin() }
func (l backupLedger) Leads(ledger.View) bool      { return false }
func (l backupLedger) ViewHistory() []ledger.Seqno { return l.member.ViewHistory() }

func (l backupLedger) WaitCommitted(ctx context.Context, id ledger.TxID) error {
	return l.member.WaitCommitted(ctx, id)
}

func (l backupLedger) Leaf(context.Context, ledger.Seqno) (ledger.Digest, error) {
	return ledger.Digest{}, nil
}

// A backup is behind by a snapshot and by more than its share of unflushed writes. The primary
// ends. The third node needs that backup for each commit.
func TestABackupThatIsBehindASnapshotCatchesUpAfterAnElection(t *testing.T) {
	const unflushedShare = 4 << 20
	for _, copies := range []bool{false, true} {
		t.Run(fmt.Sprint("copies=", copies), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var maker *snapshots.Maker
				c := newCluster(t, 3, func(id uint64, cfg *consensus.Config) {
					cfg.SigRate, cfg.ChunkSize = -1, 1<<30
					if id != 3 {
						return
					}
					store := cfg.Store
					cfg.Congested = func() bool { // as budget.FlushLags
						b := store.Backlog()
						return b.OverlayBytes-b.UncommittedBytes > unflushedShare
					}
					cfg.OnSnapshotDue = func(d consensus.SnapshotDue) {
						maker.Due(snapshots.Due(d))
					}
				})
				old, backup := c.primary(), c.nodes[2]
				maker = snapshots.NewMaker(snapshots.Config{
					Files: &snapshots.Files{Dir: t.TempDir()}, Ledger: backupLedger{member: backup},
					Secrets: backup.chain, Log: slog.New(slog.DiscardHandler), Copies: copies,
				})
				var running sync.WaitGroup
				running.Go(func() { maker.Run(t.Context()) })
				t.Cleanup(running.Wait)
				c.write(1)
				time.Sleep(time.Second)

				c.net.isolate(backup.id, true)
				c.submitWith("public:ccf.internal.snapshot_request", ledger.SingleKey, "true",
					consensus.SubmitOptions{ForceSnapshot: true})
				c.write(1)
				for i := range 40 {
					id := c.submit("m", fmt.Sprint(i), strings.Repeat("x", 500_000))
					fixture.Check(t, c.committed(old, id))
				}
				time.Sleep(time.Second)
				c.net.set(func() { c.net.delay = 50 * time.Millisecond })
				c.net.isolate(backup.id, false)
				c.net.isolate(old.id, true)
				c.waitForSuccessor(old)
				time.Sleep(10 * time.Minute)
				p := c.primary()
				if p == nil || p.Committed() != p.Last() || backup.Committed() != p.Last() {
					t.Errorf("ten minutes after the election, node 2 has committed %v of %v, "+
						"and the backup %v of %v; its state: %+v, with %d pins",
						c.nodes[1].Committed(), c.nodes[1].Last(),
						backup.Committed(), backup.Last(),
						backup.store.Backlog(), backup.store.Stats().ActiveTransactions)
				}
			})
		})
	}
}
