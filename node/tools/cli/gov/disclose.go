package gov

import "github.com/spf13/cobra"

func (a app) discloseCmd() *cobra.Command {
	c := (&actionBuilder{app: a, explains: true}).standaloneCmd("set_disclosure")
	c.Use, c.Short = "disclose", "Propose that one reader may fetch some tables for one period"
	c.Long = "The reader gets all that was written to the tables in the period, with `concordat disclosure fetch`, and no key of a member.\n" +
		"With --member-cert and --member-key it submits the proposal; --vote also votes for it. Without them it prints the proposal.\n" +
		"It says in words what the reader will see, as `gov show` does. --expires also takes a time from now, such as 30d.\n" +
		"`concordat gov new remove_disclosure` ends a grant, and `concordat call /gov/disclosures` lists all."
	c.Example = "  concordat gov disclose --name audit-2026-03 --reader auditor_cert.pem --table bank.transfers --from 2026-03 --to 2026-03 --expires 30d --vote"
	return c
}
