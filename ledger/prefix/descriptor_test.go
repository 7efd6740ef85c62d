package prefix_test

import (
	"math"
	"reflect"
	"testing"

	"concordat/ledger"
	"concordat/ledger/prefix"
	"concordat/tests/fixture"
)

func descriptor() prefix.Descriptor {
	return prefix.Descriptor{
		Index: 12, Term: 7, Last: ledger.TxID{View: 5, Seqno: 40}, Root: ledger.Digest{1, 2, 3},
		Views: []ledger.Seqno{1, 1, 9, 20, 20},
		Group: prefix.Group{Voters: []uint64{2, 3, 5}, Outgoing: []uint64{1, 2}},
	}
}

func TestDescriptorRoundTrip(t *testing.T) {
	want := descriptor()
	got, err := prefix.ParseDescriptor(want.Marshal())
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("\n got %+v, %v\nwant %+v", got, err, want)
	}
	for s, view := range map[ledger.Seqno]ledger.View{
		0: 0, 1: 2, 8: 2, 9: 3, 19: 3, 20: 5, 40: 5, 41: 0,
	} {
		fixture.Equal(t, got.ViewAt(s), view, s, "is in view")
	}
}

func TestInvalidDescriptorIsRefused(t *testing.T) {
	for name, change := range map[string]func(*prefix.Descriptor){
		"no index": func(d *prefix.Descriptor) { d.Index = 0 },
		"no group": func(d *prefix.Descriptor) { d.Group = prefix.Group{} },
		"a voter twice": func(d *prefix.Descriptor) {
			d.Group.Voters = []uint64{2, 2}
		},
		"a former voter twice": func(d *prefix.Descriptor) {
			d.Group.Outgoing = []uint64{2, 2}
		},
		"out of order": func(d *prefix.Descriptor) {
			d.Group.Voters = []uint64{3, 2}
		},
		"nobody": func(d *prefix.Descriptor) {
			d.Group.Voters = []uint64{0, 2}
		},
		"a thread": func(d *prefix.Descriptor) {
			d.Group.Voters = []uint64{2, math.MaxUint64}
		},
		"the other thread": func(d *prefix.Descriptor) {
			d.Group.Voters = []uint64{2, math.MaxUint64 - 1}
		},
		"too many": func(d *prefix.Descriptor) {
			d.Group.Voters = make([]uint64, 5000)
		},
		"no views": func(d *prefix.Descriptor) { d.Views = nil },
		"more views than the last one": func(d *prefix.Descriptor) {
			d.Views = append(d.Views, 30)
		},
		"views that go back": func(d *prefix.Descriptor) {
			d.Views[3], d.Views[4] = 8, 8
		},
		"views that begin later": func(d *prefix.Descriptor) {
			d.Views[0], d.Views[1] = 2, 2
		},
		"the last view behind the last": func(d *prefix.Descriptor) { d.Last.Seqno = 19 },
		"a term before the last view":   func(d *prefix.Descriptor) { d.Term = 4 },
		"a term that is no view":        func(d *prefix.Descriptor) { d.Term = ledger.MaxView + 1 },
	} {
		d := descriptor()
		change(&d)
		fixture.Fails(t, fixture.Err(prefix.ParseDescriptor(d.Marshal())), prefix.ErrDescriptor,
			name)
	}
	d := descriptor()
	whole := d.Marshal()
	for n := range whole {
		if _, err := prefix.ParseDescriptor(whole[:n]); err == nil {
			t.Errorf("%d bytes of %d are accepted", n, len(whole))
		}
	}
	if _, err := prefix.ParseDescriptor(append(whole, 0)); err == nil {
		t.Error("a byte behind it is not noticed")
	}
}

func FuzzParseDescriptor(f *testing.F) {
	d := descriptor()
	f.Add(d.Marshal())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		d, err := prefix.ParseDescriptor(b)
		if err != nil {
			return
		}
		fixture.SlicesEqual(t, d.Marshal(), b, "written again")
	})
}
