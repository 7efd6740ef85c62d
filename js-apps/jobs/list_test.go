package jobs

import (
	"strings"
	"testing"

	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func TestAnIDOutlastsFailures(t *testing.T) {
	store := kv.NewMemory()
	defer store.Close()
	tx := store.Begin()
	defer tx.Release()
	list := func(q Query) (ids []ID, cursors []string) {
		fixture.Check(t, List(tx, q, func(j Job) bool {
			ids, cursors = append(ids, j.ID()), append(cursors, j.Cursor())
			return true
		}))
		return ids, cursors
	}
	job := Job{Due: 7, Path: "/a"}
	first, equal := job.Insert(tx), job.Insert(tx)
	released := Job{Due: 9e9, Path: "/b", Failures: 3}.Insert(tx) // as 0.4.0 stored a retry
	for _, table := range []string{Table, RetriesTable} {
		failing, _ := Next(tx, table, nil)
		failing.moveToRetries(tx, 100)
	}
	ids, cursors := list(Query{})
	fixture.SlicesEqual(t, ids, []ID{first, released, equal})
	for i, cursor := range cursors {
		rest, _ := list(Query{After: cursor})
		fixture.SlicesEqual(t, rest, ids[i+1:])
	}
	some, _ := list(Query{Prefix: "/b"})
	fixture.SlicesEqual(t, some, []ID{released})
	for _, id := range ids {
		fixture.Equal(t, Cancel(tx, fixture.Must(ParseID(id.String()))(t), nil), true)
		fixture.Equal(t, Cancel(tx, id, nil), false)
	}
	for _, text := range []string{"0", "02" + cursors[0][2:], strings.Repeat("x", 48), strings.Repeat("x", 66)} {
		fixture.Fails(t, List(tx, Query{After: text}, nil), errCursor)
		fixture.Fails(t, fixture.Err(ParseID(text)), "no job's id")
	}
	for range 2 { // equal jobs that fail in one millisecond stay two
		fixture.Equal(t, job.Insert(tx), first, "the id of an equal job that is gone")
		failing, _ := Next(tx, Table, nil)
		failing.moveToRetries(tx, 100)
	}
	fixture.Equal(t, tx.Map(RetriesTable).Size(), 2)
}

func TestAReasonHasOneLengthAndEndsWithItsJob(t *testing.T) {
	tx := memory.Store(t).Begin()
	defer tx.Release()
	Job{Path: "/a"}.Add(tx)
	for _, why := range []Reason{{Status: 409}, {500, "RangeError", "/main.js", 6}} {
		FirstDue(tx, 1e9).PostponeFor(tx, 100, why)
		fixture.Equal(t, *ReadReason(tx, FirstDue(tx, 1e9).Cursor()), why)
		fixture.Equal(t, tx.Map(ReasonsTable).Size(), 1)
		why.Module = strings.Repeat("\x00", 999)
		fixture.Equal(t, len(why.encode()), reasonBytes)
	}
	Cancel(tx, FirstDue(tx, 1e9).ID(), nil)
	fixture.Equal(t, tx.Map(ReasonsTable).Size(), 0)
}
