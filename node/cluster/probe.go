package cluster

import (
	"context"
	"errors"

	"concordat/consensus/channel"
	"concordat/node/cluster/peer"
)

// linkProbeBytes fills several packets of any link, also of one with jumbo frames.
const linkProbeBytes = 20 << 10

// ProbeLink implements operator.Node. It sends a ping that a link which loses large packets does
// not carry.
func (c *Channels) ProbeLink(ctx context.Context, nodeID string) error {
	a, ok := c.findAddress(nodeID)
	if !ok {
		return channel.ErrUnknown
	}
	_, err := c.manager.CallUnary(ctx, a, peer.KindPing, make([]byte, linkProbeBytes))
	if _, refused := errors.AsType[*peer.RemoteError](err); refused {
		return nil // a joining node may not know this one yet, which is no fault of the link
	}
	return err
}
