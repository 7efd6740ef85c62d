package idempotency

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// The tests of package frontend drive the store with whole requests.

// testLedger is a primary that counts the transactions that the store opens.
type testLedger struct {
	*kv.Store
	seqno ledger.Seqno
	reads int
	// elections is how many views have begun since view 2.
	elections ledger.View
}

func (l *testLedger) Begin() *kv.Tx     { l.reads++; return l.Store.Begin() }
func (l *testLedger) View() ledger.View { return 2 + l.elections }
func (*testLedger) CanReplicate() bool  { return true }

func clockAt(millis int64) func() (int64, error) {
	return func() (int64, error) { return millis, nil }
}

var emptyResponse = make([]byte, responseHeadSize+4)

// submit stores a request unless it has a row, and reports whether it has.
func (l *testLedger) submit(t *testing.T, s *Store, key, routes byte) (repeats bool) {
	tx := l.Store.Begin()
	defer tx.Release()
	r := &Request{
		Key: Digest{key, routes}, Aliases: Aliases{{key, 1}}, Routes: uint64(routes),
		View: l.View(), Clock: clockAt(1),
	}
	if fixture.Must(s.Find(l, tx, r))(t) != nil {
		return true
	}
	fixture.Equal(t, s.Put(l, tx, r, KindResponse, emptyResponse), nil)
	l.seqno++
	l.Apply(ledger.TxID{View: l.View(), Seqno: l.seqno}, tx.WriteSet())
	s.End(r, true)
	return false
}

func TestTheIndexHasTwoLaps(t *testing.T) {
	const slots = 4
	l, s := &testLedger{Store: memory.Store(t)}, NewStore(slots)
	for key := range byte(5 * slots) {
		fixture.Equal(t, l.submit(t, s, key, 1), false)
		fixture.Equal(t, len(s.numbers) <= 2*slots, true)
	}
}

func TestTheIndexIsDroppedOnlyAfterItsView(t *testing.T) {
	l, s := &testLedger{Store: memory.Store(t)}, NewStore(4)
	l.submit(t, s, 1, 1)
	tx, running := l.Store.Begin(), &Request{Key: Digest{2}, View: 2}
	defer tx.Release()
	fixture.Check(t, s.Put(l, tx, running, KindResponse, emptyResponse))
	for _, view := range []ledger.View{0, 1, 2} { // 0 while no primary is known
		s.DropStaleIndex(view)
		fixture.Equal(t, len(s.numbers), 2, "in view", view)
	}
	l.elections++
	s.DropStaleIndex(l.View())
	fixture.Equal(t, s.ring == nil && s.numbers == nil && s.aliases.keys == nil, true)
	s.End(running, false)
	_, err := s.Find(l, tx, running)
	fixture.Equal(t, err, refusal.ErrNotPrimary)
	fixture.Equal(t, l.submit(t, s, 1, 1), true, "a repeat in the later view")
}

func TestAliasesAreReadOnceForEachUpdate(t *testing.T) {
	l, s := &testLedger{Store: memory.Store(t)}, NewStore(Slots)
	l.submit(t, s, 1, 1)
	l.submit(t, s, 2, 1)
	before := l.reads
	for _, routes := range []byte{2, 1, 2, 1, 2} { // requests that began around the update
		fixture.Equal(t, l.submit(t, s, 2, routes), true)
	}
	fixture.Equal(t, l.reads, before+1)
	l.submit(t, s, 3, 1)
	fixture.Equal(t, l.submit(t, s, 3, 2), true, "a row of the routes in between")
	l.submit(t, s, 4, 2)
	l.submit(t, s, 5, 2)
	fixture.Equal(t, l.reads, before+2)
}

func TestTheLegacyHorizonFollowsACorrectedClock(t *testing.T) {
	x := Store{slots: 4, next: 5, legacy: legacyHorizon{time: 900_000, stored: true}}
	fixture.Equal(t, x.legacyHorizonAt(5000), 5000-minLap)
	fixture.Equal(t, x.legacyHorizonAt(60_000), 5000)
	fixture.Equal(t, x.legacy.stored, false)
}

func TestTheFormatOfTheRingStays(t *testing.T) {
	fixture.Equal(t, hex.EncodeToString(NewStore(Slots).rowKey(100_258)), "00000102")
	_, err := decodeStoredRow(make([]byte, rowHeadSize-1))
	fixture.Equal(t, err, errStoredRow)
}

func FuzzKeysAndRows(f *testing.F) {
	f.Add([]byte("019b6b5c-4a10-7c3e-9f2d-5e8a1b7c9d04"))
	f.Add([]byte("019b6b5c-4a10-7c3e-9f2d-5e8a1b7c9d--"))
	seed := storedRow{aliases: Aliases{{1}, {2}}, response: emptyResponse}
	f.Add(encodeReservedRow(1, seed.encode()))
	f.Fuzz(func(t *testing.T, b []byte) {
		if id := ParseUUID(string(b)); id != [16]byte{} {
			text := fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
			fixture.Equal(t, text, strings.ToLower(string(b)))
		}
		if _, row, err := decodeReservedRow(b); err == nil {
			row.response = emptyResponse
			again := fixture.Must(decodeStoredRow(row.encode()))(t)
			fixture.Equal(t, again.rowLabel, row.rowLabel)
			fixture.Equal(t, again.aliases, row.aliases)
		}
	})
}
