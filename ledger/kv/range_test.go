package kv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// SelectKeys returns the keys that r selects, whatever its limit, in the plainest way.
func SelectKeys(keys []string, r Range) (selected []string) {
	for _, k := range slices.Sorted(slices.Values(keys)) {
		after := string(r.After)
		if strings.HasPrefix(k, string(r.Prefix)) &&
			(r.After == nil || r.Reverse && k < after || !r.Reverse && k > after) {
			selected = append(selected, k)
		}
	}
	if r.Reverse {
		slices.Reverse(selected)
	}
	return selected
}

// page returns the entries of a range as "key=value key=value".
func page(tx *Tx, name string, r Range) string {
	var list []string
	tx.Map(name).Range(r, func(k, v []byte) bool {
		list = append(list, string(k)+"="+string(v))
		return true
	})
	return strings.Join(list, " ")
}

// edgeKey returns a key of the bytes at which prefixes end and carry over. It may be empty.
func edgeKey(rng *rand.Rand, maxLen int) string {
	key := make([]byte, rng.IntN(maxLen+1))
	for i := range key {
		key[i] = []byte{0, 1, 0xfe, 0xff}[rng.IntN(4)]
	}
	return string(key)
}

// Each layer has hundreds of keys, and the transaction writes between ranges.
func TestRangeMergesTheLayers(t *testing.T) {
	rng, d, rows := rand.New(rand.NewPCG(1, 1)), newDriver(t), map[string]string{}
	change := func(n int, put func(k, v string), remove func(k string)) {
		for range n {
			if k, v := edgeKey(rng, 6), fmt.Sprint(rng.Uint32()); rng.IntN(3) == 0 {
				remove(k)
				delete(rows, k)
			} else {
				put(k, v)
				rows[k] = v
			}
		}
	}
	sequenced := func() {
		change(1500, func(k, v string) { d.put("m", k, v) }, func(k string) { d.remove("m", k) })
	}
	sequenced()
	d.Commit(d.Head().Seqno)
	fixture.Check(t, d.Flush())
	sequenced()
	tx := d.Begin()
	defer tx.Release()
	m := tx.Map("m")
	for range 200 {
		change(rng.IntN(16), func(k, v string) { m.Put([]byte(k), []byte(v)) },
			func(k string) { m.Delete([]byte(k)) })
		r := Range{
			Prefix: []byte(edgeKey(rng, 2)), Limit: rng.IntN(3) * rng.IntN(200),
			Reverse: rng.IntN(2) == 0,
		}
		if rng.IntN(2) == 0 {
			r.After = append([]byte{}, edgeKey(rng, 4)...)
		}
		var want []string
		for _, k := range SelectKeys(slices.Collect(maps.Keys(rows)), r) {
			if want = append(want, k+"="+rows[k]); len(want) == r.Limit {
				break
			}
		}
		if got := page(tx, "m", r); got != strings.Join(want, " ") {
			t.Fatalf("%+v:\n got %q\nwant %q", r, got, want)
		}
	}
}

// filledDriver has the keys 0000, 0001, … in the overlay.
func filledDriver(t *testing.T, keys int) *driver {
	d := newDriver(t)
	for i := range keys {
		d.put("m", fmt.Sprintf("%04d", i), "v")
	}
	return d
}

// Each visit flushes three keys, so that some leave the overlay ahead of the walk.
func TestRangeKeepsKeysThatAreFlushedMeanwhile(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		d := filledDriver(t, 30)
		tx := d.Begin()
		tx.Map("m").Put([]byte("0010"), []byte("own"))
		tx.Map("m").Delete([]byte("0011"))
		want, got := page(tx, "m", Range{Reverse: reverse}), []string{}
		tx.Map("m").Range(Range{Reverse: reverse}, func(k, v []byte) bool {
			got = append(got, string(k)+"="+string(v))
			d.Commit(min(d.Committed()+3, d.Head().Seqno))
			fixture.Check(t, d.Flush())
			return true
		})
		tx.Release()
		fixture.Equal(t, len(got), 29, "reverse:", reverse)
		fixture.Equal(t, strings.Join(got, " "), want)
	}
}

func TestRangeOverRemovedKeysCanBeStopped(t *testing.T) {
	for _, own := range []bool{false, true} {
		d := filledDriver(t, 4*proceedChanges)
		tx := d.Begin()
		tx.Map("m").Clear()
		tx.Map("m").Put([]byte("last"), nil)
		if !own {
			d.Apply(ledger.TxID{View: d.Head().View, Seqno: d.Head().Seqno + 1}, tx.WriteSet())
			tx.Release()
			tx = d.Begin()
		}
		fixture.Equal(t, page(tx, "m", Range{Limit: 1}), "last=")
		asked := 0
		got := page(tx, "m", Range{Limit: 1, Proceed: func() bool { asked++; return asked < 2 }})
		fixture.Equal(t, fmt.Sprint(got, asked), "2", "own removes:", own)
		tx.Release()
	}
}

func TestRangeDependencies(t *testing.T) {
	apart := func(n int) func(*Tx) {
		return func(tx *Tx) {
			for i := range n {
				page(tx, "m", Range{Prefix: fmt.Appendf(nil, "x%04d/", i)})
			}
		}
	}
	first := func(tx *Tx) { tx.Map("m").Range(Range{}, func(_, _ []byte) bool { return false }) }
	for name, c := range map[string]struct {
		use        func(*Tx)
		table, key string
		want       bool
	}{
		"before the key at which visit stopped": {first, "m", "", true},
		"after the key at which visit stopped":  {first, "m", "0000\x00", false},
		"in a map that appears":                 {func(tx *Tx) { page(tx, "n", Range{}) }, "n", "k", true},
		"between many spans":                    {apart(maxSpans), "m", "x0007", false},
		"in one of many spans":                  {apart(maxSpans), "m", "x0007/k", true},
		"in one of too many spans":              {apart(maxSpans + 1), "m", "x0007/k", true},
	} {
		d := filledDriver(t, 2)
		tx := d.Begin()
		c.use(tx)
		d.put(c.table, c.key, "rival")
		fixture.Equal(t, d.Conflicts(tx), c.want, name)
		tx.Release()
	}
}

func TestRangeSeesAFillAsAPhantom(t *testing.T) {
	d := filledDriver(t, 1)
	id := ledger.TxID{View: d.Head().View, Seqno: d.Head().Seqno + 1}
	d.Apply(id, nil)
	tx := d.Begin()
	defer tx.Release()
	d.Fill(id, ledger.WriteSet{{Name: "signatures", Writes: []ledger.Write{{Key: []byte("k")}}}})
	fixture.Equal(t, page(tx, "signatures", Range{}), "")
	fixture.Equal(t, d.Conflicts(tx), true)
}

func TestOnlyRangedMapsAreOrdered(t *testing.T) {
	d := filledDriver(t, 2)
	d.put("n", "k", "v")
	tx := d.Begin()
	defer tx.Release()
	page(tx, "m", Range{})
	page(tx, "never written", Range{})
	dump(tx, "n")
	fixture.Equal(t, d.mapState("m").order.Load() != nil, true)
	fixture.Equal(t, d.mapState("n").order.Load() == nil, true)
	fixture.Equal(t, d.mapState("never written") == nil, true)
}
