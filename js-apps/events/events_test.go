package events

import (
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

const allCommitted = math.MaxUint64

var noon = time.UnixMilli(1_800_000_000_000)

type world struct {
	*testing.T
	store *kv.Store
}

func newWorld(t *testing.T) world { return world{t, memory.Store(t)} }

func (w world) emit(account string, keep time.Duration, values ...string) {
	memory.Write(w.store, func(tx *kv.Tx) {
		for _, value := range values {
			fixture.Check(w, Emit(tx, account, []byte(value), noon, keep))
		}
	})
}

func (w world) read(account string, after *Cursor) (Page, error) {
	tx := w.store.Begin()
	defer tx.Release()
	return Read(tx, account, after, allCommitted)
}

func (w world) expect(account string, after *Cursor, want ...string) *Cursor {
	w.Helper()
	page := fixture.Must(w.read(account, after))(w)
	var got []string
	for _, e := range page.Events {
		got = append(got, string(e.Value))
	}
	fixture.SlicesEqual(w, got, want)
	return &page.Next
}

func (w world) sweep(after time.Duration) (more bool) {
	memory.Write(w.store, func(tx *kv.Tx) { more = Sweep(tx, noon.Add(after), allCommitted) })
	return more
}

func TestACursorDependsOnlyOnItsAccount(t *testing.T) {
	quiet, busy := newWorld(t), newWorld(t)
	for _, value := range []string{"1", "2"} {
		busy.emit("bob", time.Hour, value)
		busy.emit("alice", time.Hour, value)
		quiet.emit("alice", time.Hour, value)
	}
	cursor := busy.expect("alice", nil, "1", "2")
	fixture.Equal(t, *cursor, *quiet.expect("alice", nil, "1", "2"))
	fixture.Fails(t, fixture.Err(busy.read("bob", cursor)), ErrLost)
}

func TestALostEventIsNoticedHoweverManyFollow(t *testing.T) {
	old, recovered := newWorld(t), newWorld(t)
	old.emit("a", time.Hour, "1")
	recovered.emit("a", time.Hour, "1")
	kept := old.expect("a", nil, "1")
	old.emit("a", time.Hour, "2", "3")
	lost := old.expect("a", kept, "2", "3")
	for _, value := range []string{"20", "3", "4"} {
		recovered.emit("a", time.Hour, value)
		fixture.Fails(t, fixture.Err(recovered.read("a", lost)), ErrLost, value)
	}
	recovered.expect("a", kept, "20", "3", "4")
}

func TestEventsExpireInOrder(t *testing.T) {
	w := newWorld(t)
	start := w.expect("a", nil)
	w.emit("a", time.Minute, "1")
	first := w.expect("a", start, "1")
	w.emit("a", time.Hour, "2")
	w.emit("a", time.Second, "3")
	w.sweep(time.Minute - time.Millisecond)
	memory.Write(w.store, func(tx *kv.Tx) { Sweep(tx, noon.Add(MaxKeep), 0) }) // uncommitted
	last := w.expect("a", start, "1", "2", "3")

	w.sweep(time.Minute)
	fixture.Fails(t, fixture.Err(w.read("a", start)), ErrExpired)
	w.expect("a", first, "2", "3")
	w.expect("a", nil, "2", "3")

	w.sweep(time.Hour)
	fixture.Equal(t, *w.expect("a", nil), *last)
	w.emit("a", time.Hour, "4")
	w.expect("a", last, "4")
}

func TestPagesAndSweepsAreBounded(t *testing.T) {
	w := newWorld(t)
	values := []string{strings.Repeat("1", MaxValueBytes)}
	for i := range maxSweep {
		values = append(values, strconv.Itoa(i))
	}
	w.emit("a", time.Hour, values...)
	var got []string
	var after *Cursor
	for more := true; more; {
		page := fixture.Must(w.read("a", after))(t)
		fixture.Equal(t, max(len(page.JSON()), len(page.ServerSent())) <= maxPageBytes, true)
		for _, e := range page.Events {
			got = append(got, string(e.Value))
		}
		after, more = &page.Next, page.Full && len(page.Events) > 0
	}
	fixture.SlicesEqual(t, got, values)
	fixture.Equal(t, w.sweep(time.Hour), true)
	w.expect("a", nil, values[maxSweep])
}

func TestOnlyEventsOfOneAccountConflict(t *testing.T) {
	w := newWorld(t)
	w.emit("a", time.Second, "1")
	tx := w.store.Begin()
	defer tx.Release()
	fixture.Check(t, Emit(tx, "a", []byte("2"), noon, time.Hour))
	w.sweep(time.Hour)
	w.emit("b", time.Hour, "1")
	fixture.Equal(t, w.store.Conflicts(tx), false)
	w.emit("a", time.Hour, "2")
	fixture.Equal(t, w.store.Conflicts(tx), true)
}

func FuzzParseCursor(f *testing.F) {
	f.Add(Cursor{number: math.MaxUint64}.String())
	f.Add(strings.Repeat("A\n", 16))
	f.Fuzz(func(t *testing.T, text string) {
		if c, ok := ParseCursor(text); ok {
			fixture.Equal(t, c.String(), text)
		}
	})
}

func TestNoReaderFindsALineEndInAnEvent(t *testing.T) {
	w := newWorld(t)
	w.emit("a", time.Hour, "\"\u00e9\u0085\u2028id: other\u2029\"")
	page := fixture.Must(w.read("a", nil))(t)
	fixture.Contains(t, string(page.ServerSent()), "\"\u00e9"+`\u0085\u2028id: other\u2029"}`)
}
