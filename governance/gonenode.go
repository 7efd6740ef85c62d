// gonenode.go explains why a proposal about a node that is gone cannot be carried out. A node has a
// new id after each start, and votes take days, so that is no fault of the constitution.

package governance

import (
	"encoding/json"
	"strings"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// refuseIfNodeIsGone returns the refusal for a proposal whose apply threw for a reason, or nil if
// no node that it needs is gone. It only words a failure, so it fits every constitution and changes
// nothing that a ledger records.
func refuseIfNodeIsGone(tx *kv.Tx, text, reason string) error {
	var proposal struct {
		Actions []struct {
			Args struct {
				NodeID string `json:"node_id"`
			} `json:"args"`
		} `json:"actions"`
	}
	_ = json.Unmarshal([]byte(text), &proposal) // what has another form names no node
	for _, a := range proposal.Actions {
		id := action.PlainID(a.Args.NodeID)
		row, known, err := tables.Nodes.Get(tx, id)
		if id == "" || err != nil || !strings.Contains(reason, id) {
			continue
		}
		if !known {
			return newRefusal(NodeNotFound, "The service has no node %s, so the proposal cannot be carried out and this request was not recorded (%s). If that node is only cut off, repeat the request when it is back. If it was started again, it has a new id and needs a new proposal.", id, reason)
		}
		if row.Status == tables.NodeRetired {
			return newRefusal(NodeNotFound, "Node %s is retired, so the proposal cannot be carried out and this request was not recorded (%s). Its proposer should withdraw it.", id, reason)
		}
	}
	return nil
}
