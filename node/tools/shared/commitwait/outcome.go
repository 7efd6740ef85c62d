package commitwait

import (
	"errors"

	"concordat/governance/tables"
	"concordat/node/client"
)

// CheckNotRejected returns an error for a proposal that has ended as rejected, unless the member
// voted against it, and so has what it asked for.
func CheckNotRejected(p *client.Proposal, memberID string) error {
	if yes, voted := p.FinalVotes[memberID]; p.State != string(tables.Rejected) || voted && !yes {
		return nil
	}
	return errors.New("the constitution has rejected the proposal, so nothing of it is carried out: its resolve says which proposals it rejects")
}
