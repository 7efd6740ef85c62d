package gov

import (
	"fmt"

	"concordat/governance"
	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// checkQuorumStays refuses the vote by which an organisation's nodes would leave too few that
// answer. The constitution cannot do that: who answers is known to the primary, not to the ledger.
func (h *Handlers) checkQuorumStays(tx *kv.Tx, p *governance.Proposal) error {
	if p.Info.State != tables.Accepted || h.observeNodes == nil {
		return nil
	}
	if _, changesNodes := tx.WriteSet().Map(tables.NodesInfo); !changesNodes {
		return nil
	}
	text, _ := tables.Proposals.Get(tx, p.ID)
	if !changesOrganisations(text) {
		return nil
	}
	live := h.observeNodes().Live
	trusted, answering := 0, 0
	tables.Nodes.EachReadable(tx, func(id string, n tables.NodeInfo) {
		if n.Status != tables.NodeTrusted {
			return
		}
		trusted++
		if live[id] {
			answering++
		}
	})
	if 2*answering > trusted {
		return nil
	}
	return &governance.Error{Code: governance.InvalidInput, Message: fmt.Sprintf(
		"Only %d of the %d nodes that would stay answer, which is no quorum. This vote does not count: start or remove the silent nodes, and vote again.", answering, trusted)}
}

func changesOrganisations(proposal []byte) bool {
	p, _ := action.ParseProposal(proposal) // a text that is not JSON has no actions
	for _, a := range p.Actions {
		if name, _ := a.Name(); name == action.Admission || name == action.Expulsion {
			return true
		}
	}
	return false
}
