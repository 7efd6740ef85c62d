// recoverykey.go has the command by which a member makes its recovery key hybrid.

package gov

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/roster"
)

type recoveryKeyCommand struct {
	app
	flags memberFlags
	file  string
}

func (a app) recoveryKeyCmd() *cobra.Command {
	r := &recoveryKeyCommand{app: a}
	c := &cobra.Command{
		Use:   "recovery-key",
		Short: "Replace your RSA recovery key by a hybrid one",
		Long: "Makes a hybrid recovery key, and names it on the ledger. That takes your voting key and your present recovery key,\n" +
			"and no vote. When the last member has done so, new entries stay secret also if RSA is broken.\n\n" +
			"The new key takes the place of the old one in its file. The old one stays beside it, for earlier backups. Repeat the\n" +
			"command if it was interrupted. Exit code 3 means that the constitution wants a vote for it.",
		Example: "  concordat gov recovery-key",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE:    func(c *cobra.Command, _ []string) error { return r.run(c.Context()) },
	}
	r.flags.ServiceFlags.AddFlags(c, a.Env)
	r.flags.signer.AddFlags(c)
	r.flags.commit.AddFlags(c)
	c.Flags().StringVar(&r.file, "recovery-key", "", "file with your private recovery key")
	return c
}

func (r *recoveryKeyCommand) run(ctx context.Context) error {
	service, m, err := r.flags.connectAsMember()
	if err != nil {
		return err
	}
	defer service.Close()
	if r.file == "" {
		return cmdutil.Usagef("--recovery-key is missing: name the file with your present recovery key")
	}
	inForce, err := consortium.FetchRecoveryKey(ctx, service, m.ID)
	if err == nil && !keys.IsHybridPEM([]byte(inForce)) {
		failure := r.propose(ctx, service, m)
		// Another run may have been faster.
		inForce, err = consortium.FetchRecoveryKey(ctx, service, m.ID)
		if !keys.IsHybridPEM([]byte(inForce)) {
			err = cmp.Or(failure, err, errors.New("the service keeps your RSA key: repeat this command"))
		}
	}
	if errors.As(err, new(consortium.Refusal)) {
		return cmdutil.Refused(err)
	} else if err != nil {
		return err
	}
	if err := r.settle(ctx, inForce, m); err != nil {
		return err
	}
	return r.report(ctx, service)
}

func (r *recoveryKeyCommand) propose(ctx context.Context, service *client.Client,
	m *client.Member) error {
	old, err := r.flags.Credentials.ReadKey(r.file)
	if err != nil {
		return fmt.Errorf("your present recovery key: %w: name it with --recovery-key", err)
	}
	text, err := consortium.ReplaceRecoveryKey(ctx, service, m.ID, old,
		founding.RecoveryKeyFile(r.file))
	if err != nil {
		return err
	}
	p, err := cmdutil.Propose(ctx, service, m, text, "")
	if err != nil {
		return err
	}
	if p.State != "Accepted" {
		return cmdutil.NotReady(fmt.Errorf("your service's constitution wants a vote on proposal %s: repeat this command once members have accepted it", p.ID))
	}
	return r.flags.commit.Wait(ctx, r.Err, service, p.TxID)
}

// settle also gives the new key to the card, if the file is in an organisation's folder.
func (r *recoveryKeyCommand) settle(ctx context.Context, inForce string, m *client.Member) error {
	if err := founding.RecoveryKeyFile(r.file).Settle(inForce); err != nil {
		return err
	}
	dir := filepath.Dir(r.flags.signer.MemberCert)
	if _, err := os.Stat(filepath.Join(dir, profile.FolderFile)); err != nil {
		return nil
	}
	folder, err := founding.OpenFolder(dir, r.ProfileStore())
	if err != nil {
		return err
	}
	return folder.NameRecoveryKey(ctx, inForce, m)
}

func (r *recoveryKeyCommand) report(ctx context.Context, service *client.Client) error {
	info, errInfo := service.ServiceInfo(ctx)
	members, errMembers := service.Members(ctx)
	if err := errors.Join(errInfo, errMembers); err != nil {
		return err
	}
	former := founding.RecoveryKeyFile(r.file).Former()
	result := map[string]any{"recovery_key": r.file, "post_quantum_from": info.PostQuantumFrom}
	return r.Print(result, func(w io.Writer) {
		fmt.Fprintf(w, "your recovery key is hybrid, and is in %s\n", r.file)
		if info.PostQuantumFrom > 0 {
			fmt.Fprintf(w, "entries from seqno %d on stay secret if RSA is broken\n", info.PostQuantumFrom)
		} else {
			fmt.Fprintln(w, "the service is not post-quantum yet: "+roster.AdviseOnRecoveryKeys(members))
		}
		if _, err := os.Stat(former); err != nil {
			return
		}
		fmt.Fprintf(w, "\nnext:\n  copy that file to your safe place NOW: the old key opens no later share\n"+
			"  take a new backup: only %s opens earlier ones\n", former)
		if export := founding.ExportCommand("."); export != "" {
			fmt.Fprintf(w, "  run `%s`, and the lines that it prints\n", export)
		}
	})
}
