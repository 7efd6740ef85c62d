package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"concordat/consensus/channel"
	"concordat/ledger/refusal"
	"concordat/node/cluster/cosigning"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/storage/capacity"
)

// callBuffered calls a node and returns its whole response. If that has more than maxBytes, it
// returns the error tooLong.
func (c *Channels) callBuffered(ctx context.Context, a peer.Address, k peer.Kind, request []byte,
	maxBytes int,
	tooLong error) ([]byte, error) {
	response := []byte{}
	err := c.manager.Call(ctx, a, k, request, func(piece []byte) error {
		if len(response)+len(piece) > maxBytes {
			return tooLong
		}
		response = append(response, piece...)
		return nil
	})
	return response, err
}

var errTooLong = errors.New("the answer is too long")

// maxForward is the largest request that a channel carries, as in package peer.
const maxForward = 64 << 20

// Forward implements frontend.Forwarder.
func (c *Channels) Forward(ctx context.Context, nodeID string,
	req []byte) (response []byte, err error) {
	if len(req) > maxForward {
		return nil, refusal.ErrTooLargeToForward
	}
	a, ok := c.findAddress(nodeID)
	if !ok {
		return nil, fmt.Errorf("%w: its address is not known", peer.ErrNotSent)
	}
	return c.manager.CallUnary(ctx, a, peer.KindForward, req)
}

// broadcastCosigning sends the same request to all other nodes at the same time, for package
// cosigning.
func (c *Channels) broadcastCosigning(ctx context.Context, q cosigning.RequestKind, request []byte,
	f func([]byte)) (silent int) {
	const maxResponse = 4096
	kind := map[cosigning.RequestKind]peer.Kind{
		cosigning.RequestSignature: peer.KindCosign, cosigning.RequestSeed: peer.KindMLDSASeed,
	}[q]
	list := c.nodes.Peers()
	responses := make(chan []byte, len(list)) // nil for none
	for _, a := range list {
		go func() { // ends with the call
			response, err := c.callBuffered(ctx, a, kind, request, maxResponse, errTooLong)
			if err != nil {
				response = nil
			}
			responses <- response
		}()
	}
	for range list {
		if response := <-responses; response != nil {
			f(response)
		} else {
			silent++
		}
	}
	return silent
}

// RequestTokenKeys tells the primary to fetch the keys of a token issuer, for package jwks.
func (c *Channels) RequestTokenKeys(ctx context.Context, issuer string) error {
	if primary, known := c.nodes.PrimaryID(); known {
		if a, ok := c.findAddress(primary); ok {
			return c.manager.Call(ctx, a, peer.KindTokenKeys, []byte(issuer), func([]byte) error {
				return nil
			})
		}
	}
	return errors.New("no other node is known to be the primary")
}

// maxDiskReport is the largest accepted report about the disks of another node.
const maxDiskReport = 1024

// FetchDiskReport asks a node for the free space of its disks, for package capacity.
func (c *Channels) FetchDiskReport(ctx context.Context, id string) (r capacity.Report, err error) {
	a, ok := c.findAddress(id)
	if !ok {
		return r, fmt.Errorf("%w: its address is not known", peer.ErrNotSent)
	}
	err = c.fetchJSON(ctx, a, peer.KindFreeSpace, maxDiskReport, errTooLong, &r)
	return r, err
}

// maxLedgerReport is the largest accepted response to peer.KindLedgerReport.
const maxLedgerReport = 1 << 10

// fetchLedgerReport asks a node which part of the ledger it has.
func (c *Channels) fetchLedgerReport(ctx context.Context,
	id string) (h membership.LedgerReport, err error) {
	m, ok := c.nodes.Members().ByID(id)
	if !ok {
		return h, channel.ErrUnknown
	}
	err = c.fetchJSON(ctx, peerAddress(m), peer.KindLedgerReport, maxLedgerReport,
		errors.New("it says too much about its ledger"), &h)
	return h, err
}

// fetchJSON sends a request without a body, and decodes the response into out.
func (c *Channels) fetchJSON(ctx context.Context, a peer.Address, k peer.Kind, maxBytes int,
	tooLong error, out any) error {
	text, err := c.callBuffered(ctx, a, k, nil, maxBytes, tooLong)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}
