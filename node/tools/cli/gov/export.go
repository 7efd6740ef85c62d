// export.go tells a member at the vote that a proposal will outdate the exports of its folder.

package gov

import (
	"context"
	"fmt"
	"slices"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/tools/govern/founding"
)

// adviseExport speaks for the working folder. `concordat status` repeats it until it is done.
func (a app) adviseExport(ctx context.Context, service *client.Client, p *client.Proposal) {
	command := founding.ExportCommand(".")
	when, isAlive := map[tables.ProposalState]string{
		tables.Open: "once this proposal is accepted", tables.Accepted: "now",
	}[tables.ProposalState(p.State)]
	if command == "" || !isAlive {
		return
	}
	text, _ := service.Actions(ctx, p.ID) // this is only advice
	has := func(names ...string) bool {
		return slices.ContainsFunc(action.Describe(text),
			func(s action.Step) bool { return slices.Contains(names, s.Name) })
	}
	switch {
	case has("set_certificate_authority"):
		fmt.Fprintf(a.Err, "Your export will lack the new certificate authority: run `%s` %s, and the lines that it prints.\n", command, when)
	case has(action.Admission, "move_node") && founding.IsExported("."):
		fmt.Fprintf(a.Err, "Your export will lack the address of a node: run `%s` when that node has its seat, and the lines that it prints.\n", command)
	}
}
