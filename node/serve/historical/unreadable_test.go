package historical

import (
	"bytes"
	"context"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/serve/historical/index"
	"concordat/tests/fixture"
)

// withPeers is a ledger whose peers each respond with one entry.
type withPeers struct {
	runSource
	copies [][]byte
}

func (s withPeers) Copies(seqno ledger.Seqno) []func() []byte {
	remote := &RemoteSource{
		PeerCount: func() int { return len(s.copies) },
		Fetch: func(_ context.Context, peer int, _, _ ledger.Seqno, _ int,
			f func([]byte) error) error {
			return f(s.copies[peer])
		},
	}
	return remote.Copies(seqno)
}

func TestADamagedEntryComesFromAPeerOrIsNamed(t *testing.T) {
	b := newLedgerSignedEvery(t, 9, 9)
	good, bad := b.entries[3], bytes.Clone(b.entries[3])
	bad[len(bad)-1] ^= 1
	b.entries[3] = bad
	c, _ := newTestCache(t, b, 0)
	wrong := [][]byte{bad, nil, b.entries[4]}
	c.cfg.Source = withPeers{runSource{b}, wrong}
	fixture.Fails(t, fixture.Err(valuesAt(t, c, 3, 4)),
		"503 HistoryUnavailable: This node cannot read transaction 4.")
	fixture.Fails(t, fixture.Err(pollUntilReady(t, func() ([]*Transaction, bool, error) {
		txs, err := c.Range(1, 2, 6, time.Hour)
		return txs, txs != nil, err
	})), "503 HistoryUnavailable: This node cannot read some of the transactions 2 to 6.")

	c, _ = newTestCache(t, b, 0)
	c.cfg.Source = withPeers{runSource{b}, append(wrong, good)}
	fixture.SlicesEqual(t, fixture.Must(valuesAt(t, c, 3, 4))(t), []string{"2.3 v2", "2.4 v3"})
	fixture.DeepEqual(t, fixture.Must(c.Fetch(t.Context(), 4))(t).Entry.Raw, good)
}

// brokenRuns can read only single entries, as if each run had one with a damaged header.
type brokenRuns struct{ runSource }

func (brokenRuns) ReadRun(_, _ ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
	return nil, 0, &chunk.Error{Err: ledger.ErrMalformed}
}

func TestAListNeedsNoEntryBetweenItsOwn(t *testing.T) {
	b := newLedgerSignedEvery(t, 9, 9)
	c, _ := newTestCache(t, b, 0)
	c.cfg.Source = brokenRuns{runSource{b}}
	fixture.SlicesEqual(t, fixture.Must(valuesAt(t, c, 3, 5))(t), []string{"2.3 v2", "2.5 v4"})
}

func TestResponsesForErrorsOfTheIndex(t *testing.T) {
	hole := index.Hole{First: 1, Last: 9}
	for want, cause := range map[string]error{
		"503 HistoryUnavailable: The answer depends on transactions 1 to 9,": &index.HoleError{
			Hole: hole,
		},
		"Ask from seqno 10 on.":  &index.HoleError{Hole: hole, Lost: true},
		"ledger.state_directory": index.ErrStoreFails,
	} {
		fixture.Fails(t, ExplainIndexError(cause), want)
		fixture.Fails(t, ExplainIndexError(cause), cause)
	}
	fixture.Equal(t, ExplainIndexError(index.ErrNotWatched), index.ErrNotWatched)
}
