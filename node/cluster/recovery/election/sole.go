package election

import (
	"context"
	"errors"
	"maps"
	"time"
)

// maxSolePolls is how often CheckSole probes a node that does not answer. A busy machine may miss
// one probe.
const maxSolePolls = 3

// CheckSole checks that no other node reopens the service, too. It returns the node that this one
// must give way to, or Self. The caller must first show that it reopens the service, and call
// CheckSole before that has any effect. All nodes do it in this order, so of two nodes at least the
// one that asks later sees the other. The node with the shorter ledger ends. The other one waits
// for that, but gives way if the first one serves users already. A veto that shows only now is an
// error.
func (v *Vote) CheckSole(ctx context.Context) (Candidate, error) {
	self := v.Self
	self.Open = true
	limited, cancel := context.WithTimeout(ctx, v.Timeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		responses := v.pollNodes(ctx, v.Others)
		rival := Candidate{}
		for _, c := range responses {
			if !c.continuesLineage(self.Services) || c.Address == self.Address {
				continue // no rival, or this node under another name
			}
			if c.Serves || self.ranksBelow(c) {
				return c, v.setVeto(v.computeVeto(responses))
			}
			rival = c
		}
		if err := v.checkBystanderVetoes(responses); err != nil {
			return v.Self, err
		}
		if !rival.Open && (attempt >= maxSolePolls || len(responses) == len(v.Others)) {
			return v.Self, nil
		}
		select {
		case <-limited.Done(): // it ends with ctx, too
			if ctx.Err() != nil {
				return v.Self, ctx.Err()
			}
			if rival.Open {
				// It stays: members opened it, or it cannot reach this node.
				return rival, v.setVeto(v.computeVeto(responses))
			}
		case <-time.After(v.RetryDelay):
		}
	}
}

// checkBystanderVetoes returns an error if a response is a veto. That of a rival for the same
// service is none yet, because the rival may still give way.
func (v *Vote) checkBystanderVetoes(responses map[string]Candidate) error {
	others := maps.Clone(responses)
	maps.DeleteFunc(others, func(_ string, c Candidate) bool {
		return c.continuesLineage(v.Self.Services) && !v.Self.Services.Lacks(c.Services)
	})
	veto := v.computeVeto(others)
	if veto == (Veto{}) {
		return nil
	}
	return errors.Join(errors.New("recovery: "+veto.Advice()), v.setVeto(veto))
}
