package kv_test

import (
	"fmt"
	"testing"

	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// contestOf runs a transaction while another one writes, and returns why it is refused, and what
// the other one wrote: a map, and then its keys.
func contestOf(t *testing.T, run, other func(*kv.Map)) (*kv.Contest, []kv.Resource) {
	s := memory.Store(t)
	tx := s.Begin()
	tx.Map("quiet").Size()
	run(tx.Map("m"))
	var written []kv.Resource
	memory.Write(s, func(tx *kv.Tx) { other(tx.Map("m")); written = tx.AppendWritten(nil) })
	fixture.Equal(t, s.Conflicts(tx), tx.Contest() != nil)
	tx.Release()
	return tx.Contest(), written
}

func TestContestNamesWhatChanged(t *testing.T) {
	a, b, c := []byte("a"), []byte("b"), []byte("c")
	const both = kv.Reads | kv.Writes
	other := func(m *kv.Map) { m.Put(a, nil); m.Delete(b) }

	got, written := contestOf(t, func(m *kv.Map) { m.Get(a); m.Has(b); m.Get(c); m.Put(b, b) },
		other)
	fixture.SlicesEqual(t, got.Changed, []kv.Claim{
		{Resource: written[1], Access: kv.Reads}, {Resource: written[2], Access: both},
	})
	fixture.SlicesEqual(t, got.Maps, []kv.Claim{{Resource: written[0], Access: both}})

	got, _ = contestOf(t, func(m *kv.Map) { m.Size() }, other)
	fixture.SlicesEqual(t, got.Changed, []kv.Claim{{Resource: written[0], Access: kv.Reads}})

	if got, _ = contestOf(t, func(m *kv.Map) { m.Get(c); m.Put(a, a) }, other); got != nil {
		t.Errorf("without a conflict: %+v", got)
	}

	many := func(m *kv.Map) {
		for n := range 100 {
			m.Get(fmt.Append(nil, n))
			m.Put(fmt.Append(nil, n), nil)
		}
	}
	got, _ = contestOf(t, many, many)
	fixture.Equal(t, len(got.Changed), 8)
}
