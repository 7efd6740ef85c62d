// models.go carries the sealed files of models between nodes.

package cluster

import (
	"context"
	"fmt"
	"io"

	"concordat/consensus/channel"
	"concordat/node/cluster/peer"
)

// Models has the sealed files of this node.
type Models interface {
	// HasFile reports whether the node has a good copy of a file, and SendFile writes it.
	HasFile(name string) bool
	SendFile(ctx context.Context, name string, to io.Writer) error
	// IsFetching reports whether the node lacks a file that it may still get from others.
	IsFetching() bool
}

// FileSources returns the ids of the other nodes that may have files: first the group, then nodes
// that left it.
func (c *Cluster) FileSources() (ids []string) {
	for _, a := range c.sourceAddresses() {
		ids = append(ids, a.NodeID)
	}
	return ids
}

func (c *Cluster) findSource(node string) (peer.Address, bool) {
	for _, a := range c.sourceAddresses() {
		if a.NodeID == node {
			return a, true
		}
	}
	return peer.Address{}, false
}

var errNoAddress = fmt.Errorf("%w: its address is not known", peer.ErrNotSent)

// FetchModel writes a file of another node. The caller checks it.
func (c *Cluster) FetchModel(ctx context.Context, node, name string, to io.Writer) error {
	a, ok := c.findSource(node)
	if !ok {
		return errNoAddress
	}
	return c.Call(ctx, a, peer.KindModel, []byte(name), func(piece []byte) error {
		_, err := to.Write(piece)
		return err
	})
}

// HasModel reports whether this node or another one has a file. An error means that the node did
// not tell.
func (c *Cluster) HasModel(ctx context.Context, node, name string) (bool, error) {
	if node == c.selfID() {
		return c.cfg.Models().HasFile(name), nil
	}
	a, ok := c.findSource(node)
	if !ok {
		return false, errNoAddress
	}
	response, err := c.callBuffered(ctx, a, peer.KindHasModel, []byte(name), 1, errTooLong)
	return err == nil && len(response) == 1, err
}

func (s peerServer) handleModel(ctx context.Context, _ *channel.Remote, _ peer.Level, name []byte,
	w peer.ResponseWriter) error {
	return s.cfg.Models().SendFile(ctx, string(name), w)
}

func (s peerServer) handleHasModel(_ context.Context, _ *channel.Remote, _ peer.Level, name []byte,
	w peer.ResponseWriter) error {
	if !s.cfg.Models().HasFile(string(name)) {
		return nil
	}
	return writeResponse(w, []byte{1}, nil)
}
