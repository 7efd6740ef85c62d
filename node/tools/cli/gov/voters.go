package gov

import (
	"context"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/roster"
)

// fetchNames returns the organisations of present and former members, with only their names.
func fetchNames(ctx context.Context, service *client.Client) organisation.List {
	members, _ := service.Members(ctx) // without them, ids stand alone
	former, _ := roster.FetchFormer(ctx, service)
	names := roster.FromLists(members, nil)
	for _, f := range former {
		names = append(names, organisation.Organisation{
			MemberID: f.MemberID, Name: f.Label() + ", " + f.Event(), Recorded: true,
		})
	}
	return names
}

// formatVoter returns the short id of a member, after the name in its record.
func formatVoter(names organisation.List, id string) string {
	if o := names.ByMember(id); o != nil && o.Recorded {
		return action.NameWithID(o.Name, id)
	}
	return escape.Line(cmdutil.ShortID(id))
}
