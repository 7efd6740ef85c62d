package gov

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/operate/health"
)

func (a app) activateCmd() *cobra.Command {
	var f memberFlags
	var dryRun bool
	c := &cobra.Command{
		Use:   "activate",
		Short: "Acknowledge the service's state, which makes an accepted member active",
		Long: "Before it signs, it prints on standard error what you acknowledge: members, recovery threshold, nodes, constitution, and what was decided so far.\n" +
			"--dry-run prints only that, and signs nothing.",
		Example: "  concordat gov activate --dry-run\n  concordat gov activate --member-cert alice_cert.pem --member-key alice_privk.pem",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			if dryRun {
				return a.printOverview(c.Context(), &f)
			}
			if f.usesVault() {
				return a.vaultActivate(c.Context(), &f)
			}
			service, m, err := f.connectAsMember()
			if err != nil {
				return err
			}
			if f.wait {
				service.LearnNodes(c.Context())
			}
			a.showOverview(c.Context(), service)
			id, err := service.Activate(c.Context(), m)
			if err != nil {
				return explainActivationError(c.Context(), service, m.ID, err)
			}
			return a.reportActivation(c.Context(), &f, service, m.ID, id)
		},
	}
	f.addFlags(c, a.Env)
	c.Flags().BoolVar(&f.update, "update", false,
		"with --prepare: ask for a newer state digest, to be acknowledged next")
	c.Flags().BoolVar(&dryRun, "dry-run", false,
		"show what you would acknowledge, and sign nothing")
	return c
}

// explainActivationError adds advice to a refused acknowledgement, if no share can be encrypted for
// the key with which the member was voted in.
func explainActivationError(ctx context.Context, service *client.Client, member string,
	err error) error {
	members, _ := service.Members(ctx) // without the list only the service's own error is shown
	for _, m := range members {
		if m.ID != member || m.EncryptionKey == "" {
			continue
		}
		if _, bad := keys.ParseRecipientPEM([]byte(m.EncryptionKey)); bad != nil {
			return &explainedError{"you cannot become active: no recovery share can be sealed for the encryption key you were voted in with, since " + bad.Error() +
				". `concordat keygen --enc-key` makes one; then have the members vote for set_member again, with it or without any encryption key", err}
		}
	}
	return err
}

// reportActivation waits for the commit of an acknowledgement and prints it.
func (a app) reportActivation(ctx context.Context, f *memberFlags, service *client.Client,
	member string, id ledger.TxID) error {
	committed, waitErr := a.waitCommitted(ctx, f, service, id)
	out := map[string]any{
		"member_id": member, "transaction_id": id.String(), "committed": committed,
	}
	if err := a.Print(out, func(w io.Writer) {
		fmt.Fprintf(w, "member %s is active%s\n", member, formatTxStatus(id, committed))
	}); err != nil {
		return err
	}
	if committed {
		a.warnOfUnseenChange(ctx, service, id)
	}
	return waitErr
}

// warnOfUnseenChange says whose followers have yet to see a change of the members.
func (a app) warnOfUnseenChange(ctx context.Context, service *client.Client, id ledger.TxID) {
	if warning := health.ChangeWarning(ctx, service, id.Seqno); warning != "" {
		a.Warn(warning)
	}
}
