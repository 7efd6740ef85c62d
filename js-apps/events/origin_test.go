package events

import (
	"testing"
	"time"

	"concordat/ledger/answer"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func TestAnOriginLastsAsLongAsItsEvent(t *testing.T) {
	store, at, app := memory.Store(t), time.UnixMilli(5), answer.App{Kind: "voted", Digest: "d"}
	memory.Write(store, func(tx *kv.Tx) { fixture.Check(t, Emit(tx, "a", []byte("1"), at, time.Hour)) })
	id := memory.Write(store, func(tx *kv.Tx) {
		for _, account := range []string{"a", "b", "a"} {
			fixture.Check(t, Emit(tx, account, []byte("1"), at, time.Hour))
			fixture.Check(t, RecordOrigin(tx, account, app))
		}
	})
	tx := store.Begin()
	defer tx.Release()
	all := fixture.Must(Read(tx, "a", nil, id.Seqno))(t).Events
	fixture.Equal(t, len(all), 3)
	fixture.Fails(t, fixture.Err(FindProvable(tx, "a", all[0].Cursor)), ErrNoOrigin)
	for i, e := range all[1:] {
		fixture.DeepEqual(t, fixture.Must(FindProvable(tx, "a", e.Cursor))(t),
			&Provable{e, Origin{app, uint64(i)}, id.Seqno})
	}
	for _, e := range all {
		fixture.Fails(t, fixture.Err(FindProvable(tx, "b", e.Cursor)), ErrLost)
	}
	Sweep(tx, at.Add(time.Hour), id.Seqno)
	fixture.Fails(t, fixture.Err(FindProvable(tx, "a", all[1].Cursor)), ErrExpired)
	fixture.Equal(t, tx.Map(OriginsTable).Has(MailboxOf("a").eventKey(2)), false)
}
