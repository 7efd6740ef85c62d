package store

import (
	"fmt"
	"strings"
	"testing"

	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func openForSpans(t *testing.T) *Base {
	b := fixture.Must(Open(Options{}))(t)
	t.Cleanup(func() { fixture.Check(t, b.Close()) })
	return b
}

func scanSpan(t *testing.T, b kv.Base, name string, s kv.SpanScan) string {
	var keys []string
	fixture.Check(t, b.ScanSpan(name, s, func(r kv.Row) bool {
		keys = append(keys, fmt.Sprintf("%q=%q@%d", r.Key, r.Value, r.Version))
		return true
	}))
	return strings.Join(keys, " ")
}

// Every span over keys and names at which the encoding could run into a neighbour.
func TestScanSpanEqualsMemBase(t *testing.T) {
	b, plain := openForSpans(t), kv.NewMemBase()
	edges := []string{"", "\x00", "\x00\x01", "\x00\xff", "a", "\xff", "\xff\xff"}
	for _, name := range edges {
		m := kv.MapBatch{Name: name}
		for i, key := range edges {
			m.Puts = append(m.Puts, kv.Row{
				Key: []byte(key), Value: []byte(name), Version: uint64(i),
			})
		}
		fixture.Check(t, b.Write(kv.Batch{m}))
		fixture.Check(t, plain.Write(kv.Batch{m}))
	}
	for i, from := range edges {
		spans := []kv.Span{{From: []byte(from)}}
		for _, to := range edges[i+1:] {
			spans = append(spans, kv.Span{From: []byte(from), To: []byte(to)})
		}
		for _, span := range spans {
			for _, name := range edges {
				for _, reverse := range []bool{false, true} {
					s := kv.SpanScan{Span: span, Reverse: reverse, Proceed: func() bool {
						return true
					}}
					fixture.Equal(t, scanSpan(t, b, name, s), scanSpan(t, plain, name, s), name, s)
				}
			}
		}
	}
}

func TestScanSpanStopsAmongDeletedKeys(t *testing.T) {
	b := openForSpans(t)
	m := kv.MapBatch{Name: "m", Puts: []kv.Row{{Key: []byte("b")}}}
	for i := range 5 * proceedKeys {
		m.Deletes = append(m.Deletes, fmt.Append(nil, "a", i), fmt.Append(nil, "c", i))
	}
	fixture.Check(t, b.Write(kv.Batch{m}))
	for _, reverse := range []bool{false, true} {
		s := kv.SpanScan{Reverse: reverse, Proceed: func() bool { return true }}
		fixture.Equal(t, scanSpan(t, b, "m", s), `"b"=""@0`)
		asked := 0
		s.Proceed = func() bool { asked++; return asked < 2 }
		fixture.Equal(t, scanSpan(t, b, "m", s), "", "reverse:", reverse)
		fixture.Equal(t, asked, 2)
	}
}
