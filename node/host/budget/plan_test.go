package budget

import (
	"fmt"
	"math"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

func TestAHardLimitAndAnEnclaveOfTheSameSizeHaveTheSameShares(t *testing.T) {
	hard, enclave := NewPlan(2<<30, math.MaxInt64), NewPlan(math.MaxInt64, 1536<<20)
	fixture.Equal(t, enclave, hard)
	fixture.Equal(t, hard.MaxScript(), DefaultScript, "a script of the default size fits")
}

// It takes the sizes that the accounts really grant, with models.
func TestAllSharesTogetherFit(t *testing.T) {
	for limit := int64(512 << 20); limit <= 1<<40; limit += limit / 4 {
		for _, limit := range []int64{limit, max(limit>>30<<30, 1<<30)} {
			p := NewPlan(limit, math.MaxInt64)
			b := New(p)
			largest := b.Scripts.Lease(1)
			fixture.Equal(t, largest.Grow(p.MaxScript()), true)
			scripts := p.MaxScript() + p.Scripts - b.Scripts.Usage().Used + p.IdleScripts
			if limit >= 2<<30 {
				scripts += b.SmallGovernance.Usage().Capacity + max(p.MaxScript(), DefaultScript)
			} else {
				scripts += p.Total/24 + p.MaxScript()
			}
			inGo := p.Requests + p.Responses + p.GovernanceResponses + p.Uncommitted + p.Unflushed +
				p.StateCache + p.HistoryCache + p.BlockCache + 4*p.MemTable + p.CatchUp +
				snapshot.MaxBuilderMemory + p.Models + p.Inferences
			if scripts+inGo > limit-limit/33 || inGo > p.GoHeap() {
				t.Errorf("of %d MiB, scripts take %d and Go %d", limit>>20, scripts>>20, inGo>>20)
			}
		}
	}
	small := NewPlan(2<<30, math.MaxInt64)
	fixture.Contains(t, string(fixture.File(t, "..", "..", "..", "docs", "spec", "node.md")),
		fmt.Sprintf("| %d and %d MiB | 503 `ModelBusy`", small.Models>>20, small.Inferences>>20))
}

func TestOnlyCommittedWritesHoldABackupBack(t *testing.T) {
	b, state := New(Plan{Unflushed: 1000}), kv.NewMemory()
	b.Watch(state)
	write := func(seqno ledger.Seqno) {
		tx := state.Begin()
		defer tx.Release()
		tx.Map("m").Put([]byte("k"), make([]byte, 1000))
		state.Apply(ledger.TxID{View: 2, Seqno: seqno}, tx.WriteSet())
	}
	write(1)
	write(2)
	fixture.Equal(t, b.FlushLags(), false, "before commit")
	state.Rollback(1)
	fixture.Check(t, state.Flush())
	state.Commit(1)
	fixture.Equal(t, b.Uncommitted.Usage().Used, 0, "uncommitted bytes")
	fixture.Equal(t, b.FlushLags(), true, "after commit")
	fixture.Check(t, state.Flush())
	fixture.Equal(t, b.FlushLags(), false, "after the flush")
}

func TestVotesGetOneMoreShareWhileTheFlushWaits(t *testing.T) {
	b, state := New(Plan{Unflushed: 10_000}), kv.NewMemory()
	b.Watch(state)
	commit := func(seqno ledger.Seqno) {
		tx := state.Begin()
		defer tx.Release()
		tx.Map("m").Put([]byte{byte(seqno)}, make([]byte, 12_000))
		state.Apply(ledger.TxID{View: 2, Seqno: seqno}, tx.WriteSet())
		state.Commit(seqno)
	}
	commit(1)
	fixture.Equal(t, b.FlushLags(), true)
	fixture.Equal(t, b.HasRoomForVotes(), true, "above one share")
	commit(2)
	fixture.Equal(t, b.HasRoomForVotes(), false, "above two")
}
