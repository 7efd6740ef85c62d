// Package roster fetches the organisations of a service from a node of any release.
package roster

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/organisation/owners"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/node/client"
)

// Fetch returns an organisation for each member of the service. It is the node's word.
func Fetch(ctx context.Context, c *client.Client) (organisation.List, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := c.Machines(ctx)
	if err != nil {
		return nil, err
	}
	var seats struct{ Reserved []string }
	err = c.GetJSON(ctx, "/node/network/vacant_seats", &seats)
	var refusal *client.ServiceError
	lacksSeats := errors.As(err, &refusal) && refusal.Status == http.StatusNotFound
	if err != nil && !lacksSeats {
		return nil, err
	}
	list := FromLists(members, nodes)
	list.Reserve(seats.Reserved)
	return list, nil
}

// FetchFormer returns the members who left. CCF's nodes answer with an error.
func FetchFormer(ctx context.Context, c *client.Client) (organisation.FormerList, error) {
	var list struct{ Value organisation.FormerList }
	err := c.GetJSON(ctx, "/gov/service/former-members?api-version=2024-07-01", &list)
	list.Value.Sort()
	return list.Value, err
}

// FetchOwners returns the names of present and former operators. Those that the node does not tell
// go by their ids.
func FetchOwners(ctx context.Context, c *client.Client) owners.Names {
	members, _ := c.Members(ctx)
	former, _ := FetchFormer(ctx, c)
	return owners.Of(FromLists(members, nil)).AddFormer(former)
}

// Count returns the numbers of a service with these members.
func Count(members []client.MemberInfo, threshold int) organisation.Numbers {
	n := organisation.Numbers{Members: len(members), Threshold: threshold}
	for _, m := range members {
		if m.Role == string(tables.Participant) {
			n.Shares++
		}
		n.HasOwner = n.HasOwner || m.Role == string(tables.Owner)
	}
	return n
}

// FromLists is Fetch for lists that were fetched before, without reserved seats.
func FromLists(members []client.MemberInfo, nodes []client.NodeInfo) (list organisation.List) {
	for _, m := range members {
		o := organisation.FromMember(m.ID, m.Data)
		o.Active, o.RecoveryKey = m.Status == "Active", m.EncryptionKey
		list = append(list, o)
	}
	for _, n := range nodes {
		list.AddNode(n.Operator, organisation.Node{ID: n.ID, Status: n.Status})
	}
	return list
}

// Name returns the name in a member's record, or else that in its certificate, fit for a sentence.
func Name(m client.MemberInfo) string {
	return action.FormatName(cmp.Or(organisation.FromMember(m.ID, jsondoc.Opaque(m.Data)).Name,
		client.NameIn(m.Cert)))
}

// WithRSAKeys returns the names of the members whose recovery keys are not hybrid.
func WithRSAKeys(members []client.MemberInfo) (names []string) {
	for _, m := range members {
		if m.EncryptionKey != "" && !keys.IsHybridPEM([]byte(m.EncryptionKey)) {
			names = append(names, Name(m))
		}
	}
	return names
}

// AdviseOnRecoveryKeys says what a service without the rule set_post_quantum needs to get it.
func AdviseOnRecoveryKeys(members []client.MemberInfo) string {
	if names := WithRSAKeys(members); len(names) > 0 {
		return "`concordat gov recovery-key`, which needs no vote, is left to " + strings.Join(names, ", ")
	}
	return "all recovery keys are hybrid, so propose `concordat gov new set_post_quantum --vote`; it cannot hold beside verifiable shares"
}
