package budget

import (
	"math"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

func TestAHardLimitAndAnEnclaveOfTheSameSizeHaveTheSameShares(t *testing.T) {
	hard, enclave := NewPlan(2<<30, math.MaxInt64), NewPlan(math.MaxInt64, 1536<<20)
	enclave.Limit = hard.Limit
	fixture.Equal(t, enclave, hard)
	fixture.Equal(t, hard.MaxScript(), DefaultScript, "a script of the default size fits")
}

func TestAllSharesTogetherFit(t *testing.T) {
	for limit := int64(512 << 20); limit <= 1<<40; limit *= 2 {
		p := NewPlan(limit, math.MaxInt64)
		sum := p.Scripts + p.IdleScripts + p.Requests + p.Responses + p.GovernanceResponses +
			p.Unflushed + p.StateCache + p.HistoryCache + p.BlockCache + 4*p.MemTable +
			p.Total/4 // models
			// The last eighth is for the scripts of governance.
		if sum > p.Total/8*7 || sum+snapshot.MaxBuilderMemory > p.Total {
			t.Errorf("with %d MiB the shares are %d of %d", limit>>20, sum>>20, p.Total>>20)
		}
	}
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
