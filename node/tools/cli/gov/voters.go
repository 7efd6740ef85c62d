package gov

import (
	"context"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/roster"
)

// fetchNames returns the organisations of the members, without their nodes.
func fetchNames(ctx context.Context, service *client.Client) organisation.List {
	members, _ := service.Members(ctx) // without them, ids stand alone
	return roster.FromLists(members, nil)
}

// formatVoter returns the short id of a member, after the name in its record.
func formatVoter(names organisation.List, id string) string {
	if o := names.ByMember(id); o != nil && o.Recorded {
		return action.NameWithID(o.Name, id)
	}
	return escape.Line(cmdutil.ShortID(id))
}
