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

	"concordat/tests/fixture"
)

// Retired nodes stay until a node says that it has the whole ledger, or that its operator keeps the
// beginning elsewhere. No time changes that.
func TestNodesThatNeedRetiredOnes(t *testing.T) {
	whole, copies, part := LedgerReport{Whole: true}, LedgerReport{Copying: true}, LedgerReport{}
	elsewhere, off := LedgerReport{Elsewhere: true}, errors.New("no connection")
	type answers map[string]any
	for name, c := range map[string]struct {
		nodes answers
		want  []string
		logs  string
	}{
		"one has all of it":    {answers{"a": whole, "b": copies, "c": off}, nil, ""},
		"all copy":             {answers{"a": copies, "b": copies}, []string{"a", "b"}, "others still copy the ledger"},
		"one copies":           {answers{"a": copies, "b": elsewhere}, []string{"a"}, "others still copy the ledger"},
		"it is kept elsewhere": {answers{"a": elsewhere, "b": part}, nil, "keep the ledger files"},
		"all gave up, or lost files": {
			answers{"a": part, "b": part}, []string{"a", "b"}, "give a node the old files",
		},
		"one is off, and may copy": {
			answers{"a": elsewhere, "b": off}, []string{"b"}, "some do not answer",
		},
		"one is off, another is whole": {answers{"a": whole, "b": off}, nil, ""},
		"one fetches a model": {
			answers{"a": whole, "b": LedgerReport{Whole: true, Models: true}},
			[]string{"b"}, "or they fetch models",
		},
	} {
		now, asked := time.Unix(1e9, 0), 0
		var said bytes.Buffer
		h := LedgerCoverage{Now: func() time.Time {
			return now
		}, Log: slog.New(slog.NewTextHandler(&said, nil))}
		h.FetchReport = func(_ context.Context, id string) (LedgerReport, error) {
			if id == "a" {
				asked++
			}
			if err, failed := c.nodes[id].(error); failed {
				return LedgerReport{}, err
			}
			return c.nodes[id].(LedgerReport), nil
		}
		ids := slices.Collect(maps.Keys(c.nodes))
		for range 5 {
			fixture.DeepEqual(t, h.NodesNeedingRetired(t.Context(), ids), c.want, name, "at first")
		}
		fixture.Equal(t, asked, 1, name, "questions within a second")
		for range 100 {
			now = now.Add(time.Hour)
			fixture.DeepEqual(t, h.NodesNeedingRetired(t.Context(), ids), c.want, name, "later")
		}
		if (c.logs == "") != (said.Len() == 0) ||
			c.logs != "" && strings.Count(said.String(), c.logs) != 1 {
			t.Errorf("%s: it says\n%s", name, &said)
		}
	}
}

// The last node with the whole ledger leaves right after a request. A client that disconnects
// changes nothing.
func TestReportsAreCachedPerNodeSet(t *testing.T) {
	now := time.Unix(1e9, 0)
	h := LedgerCoverage{Now: func() time.Time { return now }, Log: fixture.Quiet}
	h.FetchReport = func(ctx context.Context, id string) (LedgerReport, error) {
		return LedgerReport{Whole: id == "old", Copying: id == "new"}, ctx.Err()
	}
	gone, hangUp := context.WithCancel(t.Context())
	hangUp()
	if got := h.NodesNeedingRetired(gone, []string{"new", "old"}); len(got) > 0 {
		t.Errorf("%v copies from others than old", got)
	}
	fixture.DeepEqual(t, h.NodesNeedingRetired(gone, []string{"new"}), []string{"new"},
		"copies from old, which left")
}
