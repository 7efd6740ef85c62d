// keyring.go carries the encrypted files of the keyring between nodes.

package cluster

import (
	"context"
	"encoding/json"
	"slices"

	"concordat/consensus/channel"
	"concordat/ledger/keyring"
	"concordat/node/cluster/peer"
)

// maxKeyringStatus is the largest accepted response to peer.KindKeyringStatus.
const maxKeyringStatus = 16 << 10

// Keyring has this node's files of the keyring.
type Keyring interface {
	LocalStatus() keyring.NodeStatus
	FileForPeer(keyring.Name) ([]byte, error)
	// IsFetching reports whether the service needs a keyring that this node has not stored.
	IsFetching() bool
}

// FetchKeyringStatus implements keyrings.Peers.
func (c *Cluster) FetchKeyringStatus(ctx context.Context,
	node string) (status keyring.NodeStatus, err error) {
	a, ok := c.findSource(node)
	if !ok {
		return status, errNoAddress
	}
	err = c.fetchJSON(ctx, a, peer.KindKeyringStatus, maxKeyringStatus, errTooLong, &status)
	return status, err
}

// FetchKeyring implements keyrings.Peers.
func (c *Cluster) FetchKeyring(ctx context.Context, node string,
	name keyring.Name) ([]byte, error) {
	a, ok := c.findSource(node)
	if !ok {
		return nil, errNoAddress
	}
	return c.callBuffered(ctx, a, peer.KindKeyring, []byte(name.String()), keyring.MaxFileSize,
		errTooLong)
}

func (s peerServer) handleKeyringStatus(_ context.Context, _ *channel.Remote, _ peer.Level,
	_ []byte, w peer.ResponseWriter) error {
	text, err := json.Marshal(s.cfg.Keyring().LocalStatus())
	return writeResponse(w, text, err)
}

func (s peerServer) handleKeyring(_ context.Context, _ *channel.Remote, _ peer.Level, req []byte,
	w peer.ResponseWriter) error {
	var name keyring.Name
	if err := name.UnmarshalText(req); err != nil {
		return err
	}
	file, err := s.cfg.Keyring().FileForPeer(name)
	if err != nil {
		return err
	}
	for piece := range slices.Chunk(file, pieceBytes) {
		if _, err := w.Write(piece); err != nil {
			return err
		}
	}
	return nil
}
