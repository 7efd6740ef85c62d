// Package roster fetches the organisations of a service from a node of any release.
package roster

import (
	"context"
	"errors"
	"net/http"

	"concordat/governance/organisation"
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
