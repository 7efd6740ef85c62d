package membership

import (
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
)

// Level tells what a node may do on the channels between nodes.
type Level uint8

// The levels. A Pending node may fetch the ledger, which it cannot decrypt, and report how far it
// is. It may do nothing else.
const (
	Refused Level = iota
	Pending
	Voter
)

// Peer is a node at the other end of a channel, as the channel proved it.
type Peer struct {
	NodeID string
	SPKI   []byte
	// Evidence is the evidence in its certificate.
	Evidence *attest.Evidence
}

// ErrPeer: the peer is not a node of the service, or its evidence does not fit its row.
var ErrPeer = errors.New("the peer is not a node of this service")

// Admit compares a peer with the row that members decided on. Its evidence must verify, be about
// its key, and name the same code as the row.
//
// It does not check the tables of trusted code. They are for nodes that want to join, and members
// remove old code from them while nodes still run it.
func Admit(tx *kv.Tx, v attest.Verifier, p *Peer) (Level, error) {
	if keys.NodeID(p.SPKI) != p.NodeID {
		return Refused, fmt.Errorf("%w: its id is not that of its key", ErrPeer)
	}
	row, ok, err := tables.Nodes.Get(tx, p.NodeID)
	switch {
	case err != nil:
		return Refused, err
	case !ok:
		return Refused, fmt.Errorf("%w: %s has no row in %s", ErrPeer, p.NodeID, tables.NodesInfo)
	}
	level := admissionLevel(&row)
	if level == Refused {
		return Refused, fmt.Errorf("%w: %s is retired", ErrPeer, p.NodeID)
	}
	if row.PublicKey != "" && row.PublicKey != string(keys.PublicPEM(p.SPKI)) {
		return Refused, fmt.Errorf("%w: the key of %s is not that of its row", ErrPeer, p.NodeID)
	}
	claims, err := v.Verify(p.Evidence)
	if err != nil {
		return Refused, fmt.Errorf("%w: evidence of %s: %w", ErrPeer, p.NodeID, err)
	}
	if !claims.BoundTo(p.SPKI) {
		return Refused, fmt.Errorf("%w: evidence of %s is about another key", ErrPeer, p.NodeID)
	}
	if err := checkSameCode(v, &row.QuoteInfo, row.CodeDigest, claims, p); err != nil {
		return Refused, err
	}
	return level, nil
}

func admissionLevel(row *tables.NodeInfo) Level {
	switch {
	case row.Status == tables.NodeTrusted,
		row.Status == tables.NodeRetired && !row.RetiredCommitted:
		return Voter
	case row.Status == tables.NodePending:
		return Pending
	}
	return Refused
}

// checkSameCode compares the evidence with that of the row. It must be the same quote, or a newer
// one about the same code and host.
func checkSameCode(v attest.Verifier, q *tables.QuoteInfo, digest string,
	c *attest.Claims, p *Peer) error {
	if string(q.Format) != string(c.Format) {
		return fmt.Errorf("%w: %s is on another platform than its row says", ErrPeer, p.NodeID)
	}
	if string(q.Quote) == string(p.Evidence.Quote) {
		return nil
	}
	if digest == "" || digest != CodeDigest(c) {
		return fmt.Errorf("%w: %s runs other code than its row says", ErrPeer, p.NodeID)
	}
	old, err := v.Verify(EvidenceOf(q))
	if err != nil || old.HostData != c.HostData {
		return fmt.Errorf("%w: %s has other host data than its row says", ErrPeer, p.NodeID)
	}
	return nil
}
