package cluster

import (
	"context"
	"encoding/json"
	"time"

	"concordat/consensus/channel"
	"concordat/node/cluster/peer"
)

// maxClockReading bounds the response to peer.KindClock.
const maxClockReading = 1 << 10

// VoterIDs returns the voters as this node knows them, whatever its role. It needs a ledger. The id
// of a voter without a row is "".
func (n *Nodes) VoterIDs() (ids []string) {
	list := n.Members()
	for _, raftID := range n.cfg.Ledger().Group().Voters {
		ids = append(ids, list.NodeID(raftID))
	}
	return ids
}

// UseAgreedClock takes the clock that a majority of the voters confirms, which FetchClock feeds. It
// must be called before Run.
func (c *Channels) UseAgreedClock(now func() (time.Time, error)) { c.agreedNow = now }

// FetchClock asks a node for its clock, for package scheduler.
func (c *Channels) FetchClock(ctx context.Context, id string, reading any) error {
	a, ok := c.findAddress(id)
	if !ok {
		return channel.ErrUnknown
	}
	return c.fetchJSON(ctx, a, peer.KindClock, maxClockReading, errTooLong, reading)
}

func (s peerServer) handleClock(_ context.Context, _ *channel.Remote, _ peer.Level, _ []byte,
	w peer.ResponseWriter) error {
	text, err := json.Marshal(s.parts.Clock())
	return writeResponse(w, text, err)
}
