package testbed

import (
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/idempotency"
	"concordat/tests/fixture"
)

type primary struct{ *kv.Store }

func (primary) View() ledger.View  { return view }
func (primary) CanReplicate() bool { return true }

// The ring is so long that its oldest key expires, and moves its owner's horizon.
func TestAKeyAddsNoMoreThanIsCounted(t *testing.T) {
	const slots = 1100
	l, keys := primary{kv.NewMemory()}, idempotency.NewStore(slots)
	response := fixture.Must((&frontend.ForwardedResponse{Length: -1}).Marshal())(t)
	most := 0
	for n := range slots + 1 {
		tx := l.Begin()
		r := &idempotency.Request{
			Key:   idempotency.Digest{1, byte(n), byte(n >> 8)},
			Owner: idempotency.Digest{7}, View: view,
		}
		r.SetTime("019b6b5c-4a10-7c3e-9f2d-5e8a1b7c9d04")
		fixture.Check(t, keys.Put(l, tx, r, idempotency.KindResponse, response))
		most = max(most, ledger.EntrySize(tx.WriteSet())-ledger.EntrySize(nil))
		l.Apply(ledger.TxID{View: view, Seqno: ledger.Seqno(n + 1)}, tx.WriteSet())
		keys.End(r, true)
		tx.Release()
	}
	const inBlock = 4 // of an empty response, only the number of its headers
	fixture.Equal(t, most, keyRowsBytes+inBlock)
}
