// Package up is `concordat up`, which runs an organisation's node and follower.
package up

import (
	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
)

// Command returns `concordat up`.
func Command(a *cmdutil.App) *cobra.Command {
	c := &cobra.Command{
		Use:   "up [DIR] [-- NODE_COMMAND...]",
		Short: "Run your organisation's node and follower",
		Long: "Runs the node and the follower of the folder that `init service` or `join` wrote, by default the working folder, until\n" +
			"SIGINT, SIGTERM or SIGHUP. It serves every boot. Of a folder with only node/, or without it, it runs what is there.\n\n" +
			"If one of the two ends, it is started again, and the other keeps running. Only a node that fails at its first start\n" +
			"ends this command, with the node's exit code.\n\n" +
			"The node is this program, or the enclave or image that `init service` and `join` advise. Name any other command\n" +
			"after --; it runs in DIR. The folder remembers it in up.json, until you name another or remove that file.",
		Example: "  concordat up\n  concordat up /srv/alice --listen 127.0.0.1:8500\n" +
			"  concordat up -- concordat-node --config node/config.json",
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			args, nodeLine := cmdutil.SplitArgs(c, args)
			if len(args) > 1 {
				return cmdutil.Usagef("want one folder, and the node's command after --")
			}
			dir := "."
			if len(args) == 1 {
				dir = args[0]
			}
			s, err := a.OpenSite(c, dir, nodeLine)
			if err != nil {
				return err
			}
			defer s.Close()
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			return cmdutil.WithSiteExitCode(s.Run(ctx))
		},
	}
	cmdutil.AddSiteFlags(c)
	return c
}
