package memdir

import (
	"errors"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
)

// Standings of another follower's root, beside the findings of package witness.
const (
	Agrees     witness.Finding = "agrees"
	Ahead      witness.Finding = "ahead" // the other side can compare
	Unreadable witness.Finding = "unreadable"
)

// Peer is what a file of another follower showed.
type Peer struct {
	From   string `json:"from"`
	Member string `json:"member_id,omitempty"`
	Root   string `json:"transaction_id,omitempty"`
	witness.Verdict
	// Proof is the file with the proof of a fork.
	Proof string `json:"proof,omitempty"`

	// These are not in the status.
	Seqno       ledger.Seqno   `json:"-"` // of a root of the same service that is ahead
	ForkProof   *witness.Proof `json:"-"`
	RaisesAlert bool           `json:"-"`
}

// CompareRoots compares a memory's root with another one. edges are those of its ledger.
func CompareRoots(own, other *witness.Root, edges merkle.Edges, t *witness.Trust) (*Peer, error) {
	p := &Peer{Member: other.Member, Root: other.ID.String()}
	withVerdict := func(f witness.Finding, text string) (*Peer, error) {
		p.Verdict = witness.Verdict{Finding: f, Text: text}
		return p, nil
	}
	if !t.Knows(other) {
		return withVerdict(witness.UnknownSigner,
			"neither this service nor a known member signed it")
	}
	proof, err := own.Compare(other, edges)
	switch {
	case errors.Is(err, witness.ErrAhead) && other.Service == own.Service:
		p.Seqno = other.ID.Seqno
		return withVerdict(Ahead, "it is further than this follower")
	case errors.Is(err, witness.ErrAhead):
		p.RaisesAlert = !t.GaveUp(other)
		return withVerdict(Ahead, fmt.Sprintf("it is further, and of another service (%.8s): its follower can compare the two", other.Service))
	case err != nil:
		return nil, err
	case proof == nil:
		return AgreeingPeer(other), nil
	}
	return p.ApplyProof(proof, t), nil
}

// AgreeingPeer returns the peer whose root is on this ledger.
func AgreeingPeer(r *witness.Root) *Peer {
	return &Peer{
		Member: r.Member, Root: r.ID.String(),
		Verdict: witness.Verdict{Finding: Agrees, Text: "it is on this ledger"},
	}
}

// ApplyProof sets the peer's verdict from a proof. Strangers cannot raise alerts, and a loss raises
// none for the organisation that accepted it.
func (p *Peer) ApplyProof(proof *witness.Proof, t *witness.Trust) *Peer {
	p.Verdict = proof.Judge(t)
	switch p.Finding {
	case witness.Fork:
		p.ForkProof, p.RaisesAlert = proof, true
	case witness.Uncommitted, witness.OtherLedger: // a fork looks so if parts are left out
		p.RaisesAlert = true
	case witness.Lost:
		p.RaisesAlert = !slices.Contains(t.Accepted, p.Loss)
	}
	return p
}

// MarshalProof returns the content of the file that proves a fork, nil if there is none.
func (p *Peer) MarshalProof() []byte {
	if p.ForkProof == nil {
		return nil
	}
	return p.ForkProof.Marshal()
}

// NewTrust returns what an organisation knows by its own root.
func NewTrust(own *witness.Root) *witness.Trust {
	t := &witness.Trust{
		Services: []string{own.Service}, Members: []string{own.Member}, Accepted: own.Losses(),
	}
	for _, l := range own.Losses() {
		t.Services = append(t.Services, l.Services()...)
	}
	return t
}
