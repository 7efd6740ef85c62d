package membership

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger/fixture"
)

// The list has the nodes that still copy the ledger.
func TestWhoStillNeedsThoseThatLeft(t *testing.T) {
	whole, copies, part := Holding{Whole: true}, Holding{Copying: true}, Holding{}
	off := errors.New("no connection")
	type answers map[string]any
	for name, c := range map[string]struct {
		nodes answers
		soon  []string // are in the list at once
		later []string // after a long time in which nothing changes
		logs  string
	}{
		"one has all of it":    {answers{"a": whole, "b": copies, "c": off}, nil, nil, ""},
		"all copy":             {answers{"a": copies, "b": copies}, []string{"a", "b"}, []string{"a", "b"}, "others still copy the ledger"},
		"one copies":           {answers{"a": copies, "b": part, "c": off}, []string{"a"}, []string{"a"}, "others still copy the ledger"},
		"it is kept elsewhere": {answers{"a": part, "b": part}, nil, nil, "keep the ledger files"},
		"one is off, and may copy": {
			answers{"a": part, "b": off}, []string{"b"}, nil, "keep the ledger files",
		},
		"one is off, another is whole": {answers{"a": whole, "b": off}, nil, nil, ""},
		"one fetches a model": {
			answers{"a": whole, "b": Holding{Whole: true, Models: true}},
			[]string{"b"}, []string{"b"}, "or they fetch models",
		},
	} {
		now, asked := time.Unix(1e9, 0), 0
		var said bytes.Buffer
		h := History{Now: func() time.Time {
			return now
		}, Log: slog.New(slog.NewTextHandler(&said, nil))}
		h.Ask = func(_ context.Context, id string) (Holding, error) {
			if id == "a" {
				asked++
			}
			if err, failed := c.nodes[id].(error); failed {
				return Holding{}, err
			}
			return c.nodes[id].(Holding), nil
		}
		ids := slices.Collect(maps.Keys(c.nodes))
		for range 5 {
			fixture.Same(t, h.Copying(t.Context(), ids), c.soon, name, "at first")
		}
		fixture.Equal(t, asked, 1, name, "questions within a second")
		for range 100 {
			now = now.Add(3 * time.Second)
			h.Copying(t.Context(), ids)
		}
		fixture.Same(t, h.Copying(t.Context(), ids), c.later, name, "later")
		if (c.logs == "") != (said.Len() == 0) ||
			c.logs != "" && strings.Count(said.String(), c.logs) != 1 {
			t.Errorf("%s: it says\n%s", name, &said)
		}
	}
}

// Operators may keep the beginning of the ledger where no node finds it.
func TestACopyWithoutHopeHoldsUpNobody(t *testing.T) {
	now, none := time.Unix(1e9, 0), errors.New("no node has it")
	var c Copy
	want := func(under bool) {
		t.Helper()
		fixture.Equal(t, c.Under(now), under, "under way", !under)
	}
	want(true)
	c.Read(none, now)
	now = now.Add(patience - time.Second)
	c.Read(none, now)
	want(true)
	now = now.Add(time.Second)
	want(false)
	c.Read(nil, now) // the files are back
	want(true)
	c.Read(none, now)
	want(true)
	c.End(false)
	want(false)
	fixture.Equal(t, c.Complete(), false)
}

// The last node with the whole ledger leaves right after a question. A client that disconnects
// changes nothing.
func TestAnswersCountForTheNodesThatGaveThem(t *testing.T) {
	now := time.Unix(1e9, 0)
	h := History{Now: func() time.Time { return now }, Log: fixture.Quiet}
	h.Ask = func(ctx context.Context, id string) (Holding, error) {
		return Holding{Whole: id == "old", Copying: id == "new"}, ctx.Err()
	}
	gone, hangUp := context.WithCancel(t.Context())
	hangUp()
	if got := h.Copying(gone, []string{"new", "old"}); len(got) > 0 {
		t.Errorf("%v copies from others than old", got)
	}
	fixture.Same(t, h.Copying(gone, []string{"new"}), []string{"new"},
		"copies from old, which left")
}
