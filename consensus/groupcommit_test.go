package consensus_test

import (
	"testing"

	"concordat/consensus"
	"concordat/tests/fixture"
)

// A node that has joined and heard of no leader has entries that the group committed. It does not
// know whether they would outlast a loss of power.
func TestClientsGetOnlyCommittedEntries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		id := c.write(1)
		leader := c.vote(4, "yes")
		c.net.isolate(4, true)
		m := c.start(4, func(m *member, cfg *consensus.Config) { m.copyCommitted(leader, cfg) })
		_, _, err := m.ReadRange(id.Seqno, id.Seqno, 1)
		fixture.NoError(t, err, "for a peer")
		_, _, err = m.ReadRuns(id.Seqno, id.Seqno, 1)
		fixture.Fails(t, err, consensus.ErrUncommitted, "for a client")

		c.net.isolate(4, false)
		c.waitUntil("it knows what is committed", func() bool { return m.Committed() == m.Last() })
		_, _, err = m.ReadRuns(id.Seqno, id.Seqno, 1)
		fixture.NoError(t, err, "for a client")
	})
}
