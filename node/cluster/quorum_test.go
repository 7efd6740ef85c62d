package cluster

import (
	"testing"

	"concordat/consensus"
	"concordat/tests/fixture"
)

// Its entry has made it a voter, but a stopping node must not count on it yet.
func TestANodeThatStillCatchesUpIsNotFit(t *testing.T) {
	c := &Channels{cfg: &Config{Ledger: func() *consensus.Replica { return nil }}}
	fixture.Equal(t, len(fixture.Must(c.handlePing(t.Context(), nil, 0, nil))(t)), 1)
}
