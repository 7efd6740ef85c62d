package kv_test

import (
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func TestBeginAloneSeesOneWriteSet(t *testing.T) {
	w := ledger.MapWrites{Name: "m", Removes: [][]byte{[]byte("gone")}}
	for n := range 50 {
		w.Writes = append(w.Writes, ledger.Write{Key: []byte{byte(n)}, Value: fmt.Append(nil, n)})
	}
	tx := kv.BeginAlone(ledger.TxID{View: 2, Seqno: 9}, ledger.WriteSet{w})
	defer tx.Release()
	other := kv.BeginAlone(ledger.TxID{View: 2, Seqno: 10}, nil).Map("m")
	m, next := tx.Map("m"), 0
	m.ForEach(func(key, value []byte) bool {
		got, _ := m.Get(key)
		version, _ := m.Version(key)
		fixture.Equal(t, fmt.Sprintf("%s %s %d %v", value, got, version, other.Has(key)),
			fmt.Sprintf("%d %d 9 false", next, next))
		next++
		return true
	})
	fixture.Equal(t, [3]int{next, m.Size(), other.Size()}, [3]int{50, 50, 0})
	fixture.Equal(t, m.Has([]byte("gone")), false)
}
