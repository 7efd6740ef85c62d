package election

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"concordat/governance/recoverytx"
	"concordat/ledger/base/retry"
	"concordat/node/cluster/recovery/lineage"
)

// Veto is evidence of a service that the ledger here lacks. A node that has one neither votes nor
// goes on. The zero Veto is none.
type Veto struct {
	// Address is the node that showed the service.
	Address string `json:"address"`
	// Opened is false if the service was about to open, or a node was told to join it. Such a veto
	// ends when that node has read its ledger, and shows no such service. Any other one stays.
	Opened bool `json:"opened"`
}

// Known is what a node shows about its files and its configuration from its start until its service
// is open (lineage in the responses of /node/network and /node/state).
type Known struct {
	// Services are those that its files show as opened.
	Services lineage.Lineage `json:"services,omitempty"`
	// Named is the key of the service that it is told to join or recover, until it has a ledger.
	Named string `json:"named_key_id,omitempty"`
}

// Advice says in one sentence why a node does not go on, and what to do.
func (v Veto) Advice() string {
	if v.Opened {
		return fmt.Sprintf("%s showed a service that was opened, and the ledger here lacks it: recover from the ledger of that service, and then start this node with command Join", v.Address)
	}
	return fmt.Sprintf("%s showed a service that may have been opened, and the ledger here lacks it: join that service if it is open, or else start that node with command Recover", v.Address)
}

// Restore completes a node's own Candidate from its disk: the record of an earlier start, and the
// files that its recovery did not read.
func (c *Candidate) Restore(r Record, left *lineage.Leftovers) {
	c.Choice, c.Veto = r.Choice, r.Veto
	if left.Supersedes(c.Services) {
		c.Veto = Veto{Address: c.Address, Opened: true}
	}
	signed, ok := left.Signed[c.Service]
	if ok && lineage.Later(recoverytx.FirstTxIDAfter(signed), c.Created) {
		c.Reached = recoverytx.FirstTxIDAfter(signed)
	}
}

// vetoAgainst returns the veto that follows from what another node shows about itself.
func (c Candidate) vetoAgainst(own lineage.Lineage) Veto {
	if own.Unrelated(c.Services) {
		return Veto{}
	}
	alive := c.Serves && c.Services.Newest() == own.Newest() // the service that this one recovers
	unknown := c.Named != "" && !own.Has(c.Named) && !c.Services.Has(c.Named)
	if opened := own.Lacks(c.Services); opened || unknown || c.Open && !alive {
		return Veto{Address: c.Address, Opened: opened}
	}
	return Veto{}
}

// continuesLineage reports whether the service of an open node can have all of a ledger. Only then
// may the operator be told to join it.
func (c Candidate) continuesLineage(own lineage.Lineage) bool {
	return c.Open && !c.Services.Lacks(own)
}

// computeVeto returns this node's veto after a round of answers. Of several vetoes it keeps one
// that stays, or else the one that it had.
func (v *Vote) computeVeto(responses map[string]Candidate) (veto Veto) {
	cleared := map[string]bool{v.Self.Address: true}
	vetoes := []Veto{v.Self.Veto}
	for _, address := range slices.Sorted(maps.Keys(responses)) {
		c := responses[address]
		if c.Address == v.Self.Address {
			continue // this node, under another name
		}
		own := c.vetoAgainst(v.Self.Services)
		none := own == Veto{} && !c.Created.IsZero()
		cleared[address], cleared[c.Address] = none, none
		if vetoes = append(vetoes, own); c.Service == v.Self.Service {
			vetoes = append(vetoes, c.Veto)
		}
	}
	for _, next := range vetoes {
		if next.Opened {
			return next
		}
		if !cleared[next.Address] {
			veto = cmp.Or(veto, next)
		}
	}
	return veto
}

// setVeto publishes a veto, or its end, and writes it to the disk.
func (v *Vote) setVeto(veto Veto) error {
	if veto == v.Self.Veto {
		return nil
	}
	v.Self.Veto, v.waiting = veto, ""
	v.publishBallot()
	return v.persistRecord()
}

// AwaitVetoes is for a node that cannot recover its ledger. It waits until no other node can reopen
// an older service unawares: each has a veto or is not behind, or one is open. It also ends with
// ctx.
func (v *Vote) AwaitVetoes(ctx context.Context) {
	safe := map[string]bool{}
	for {
		for address, c := range v.pollNodes(ctx, v.Others) {
			if c.Open {
				return
			}
			if c.Veto.Opened || len(c.Services) > 0 && !c.Services.Lacks(v.Self.Services) {
				safe[address] = true
			}
		}
		if len(safe) == len(v.Others) {
			return
		}
		if retry.Sleep(ctx, slowPollInterval) != nil {
			return
		}
	}
}
