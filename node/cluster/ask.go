package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"concordat/consensus/channel"
	"concordat/ledger/refusal"
	"concordat/node/capacity"
	"concordat/node/cluster/cosigning"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

// whole asks a node and returns its whole answer. If that has more than most bytes, it returns the
// error tooLong.
func (c *Channels) whole(ctx context.Context, a peer.Address, k peer.Kind, request []byte, most int,
	tooLong error) ([]byte, error) {
	answer := []byte{}
	err := c.manager.Call(ctx, a, k, request, func(piece []byte) error {
		if len(answer)+len(piece) > most {
			return tooLong
		}
		answer = append(answer, piece...)
		return nil
	})
	return answer, err
}

var errTooLong = errors.New("the answer is too long")

// maxForward is the largest request that a channel carries, as in package peer.
const maxForward = 64 << 20

// Forward implements frontend.Forwarder.
func (c *Channels) Forward(ctx context.Context, nodeID string,
	req []byte) (answer []byte, err error) {
	if len(req) > maxForward {
		return nil, refusal.ErrTooLargeToForward
	}
	a, ok := c.find(nodeID)
	if !ok {
		return nil, fmt.Errorf("%w: its address is not known", peer.ErrNotSent)
	}
	return c.manager.Ask(ctx, a, peer.KindForward, req)
}

// askAll sends the same question to all other nodes at the same time, for package cosigning.
func (c *Channels) askAll(ctx context.Context, q cosigning.Question, request []byte,
	f func([]byte)) (silent int) {
	const maxAnswer = 4096
	kind := map[cosigning.Question]peer.Kind{
		cosigning.AskSignature: peer.KindCosign, cosigning.AskSeed: peer.KindMLDSASeed,
	}[q]
	list := c.nodes.Peers()
	answers := make(chan []byte, len(list)) // nil for none
	for _, a := range list {
		go func() { // ends with the call
			answer, err := c.whole(ctx, a, kind, request, maxAnswer, errTooLong)
			if err != nil {
				answer = nil
			}
			answers <- answer
		}()
	}
	for range list {
		if answer := <-answers; answer != nil {
			f(answer)
		} else {
			silent++
		}
	}
	return silent
}

// WantTokenKeys tells the primary to fetch the keys of a token issuer, for package jwks.
func (c *Channels) WantTokenKeys(ctx context.Context, issuer string) error {
	if primary, known := c.nodes.PrimaryID(); known {
		if a, ok := c.find(primary); ok {
			return c.manager.Call(ctx, a, peer.KindTokenKeys, []byte(issuer), func([]byte) error {
				return nil
			})
		}
	}
	return errors.New("no other node is known to be the primary")
}

// maxRoom is the largest accepted report about the disks of another node.
const maxRoom = 1024

// AskRoom asks a node for the free space of its disks, for package upkeep.
func (c *Channels) AskRoom(ctx context.Context, id string) (r capacity.Report, err error) {
	a, ok := c.find(id)
	if !ok {
		return r, fmt.Errorf("%w: its address is not known", peer.ErrNotSent)
	}
	err = c.tell(ctx, a, peer.KindRoom, maxRoom, errTooLong, &r)
	return r, err
}

// maxHolding is the largest accepted answer to peer.KindHolding.
const maxHolding = 1 << 10

// askHolding asks a node which part of the ledger it has.
func (c *Channels) askHolding(ctx context.Context, id string) (h membership.Holding, err error) {
	m, ok := c.nodes.Members().ByID(id)
	if !ok {
		return h, channel.ErrUnknown
	}
	err = c.tell(ctx, addressOf(m), peer.KindHolding, maxHolding,
		errors.New("it says too much about its ledger"), &h)
	return h, err
}

// tell asks a node about itself and stores the answer in said. A node of an older release does not
// know the question; said then stays as it was.
func (c *Channels) tell(ctx context.Context, a peer.Address, k peer.Kind, most int,
	tooLong error, said any) error {
	text, err := c.whole(ctx, a, k, nil, most, tooLong)
	if refused := (*peer.RemoteError)(nil); errors.As(err, &refused) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, said)
}
