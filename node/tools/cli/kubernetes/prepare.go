// prepare.go has the commands of the chart's init containers.

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/host/config"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/pods"
	"concordat/node/tools/recover/backup"
	"concordat/node/tools/recover/recoveryplan"
	"concordat/node/tools/recover/restore"
)

// volume is the working folder.
const volume = pods.Volume(".")

func (a app) prepareCmd() *cobra.Command {
	return cmdutil.Group(cobra.Command{
		Use: "prepare", Short: "Fill a pod's volume from the Secret",
		Long:    "The chart's init containers run these commands in the pod's volume, at each start of the pod.",
		Example: "  concordat kubernetes prepare follower",
	}, a.prepareNodeCmd(), a.prepareFollowerCmd(), a.prepareClientCmd())
}

// newPrepareCmd completes a command. run gets the folder of the Secret.
func newPrepareCmd(c *cobra.Command,
	run func(ctx context.Context, from string) error) *cobra.Command {
	from := c.Flags().String("secret-dir", "/etc/concordat/secret", "folder at which the Secret is mounted")
	c.Args = cmdutil.ExactArgs(0, "no arguments")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if p, _ := profile.Read(profile.FolderFile); p != nil && hasMembersKey(p) {
			return cmdutil.Usagef("this is a member's own folder, and the command would overwrite its files: run it in a pod's volume")
		}
		ctx, stop := cmdutil.CancelOnSignal(c.Context())
		defer stop()
		return run(ctx, *from)
	}
	return c
}

func hasMembersKey(p *profile.Profile) bool { return p.RecoveryKey != "" || p.Signer != "" }

func fillFollower(_ context.Context, from string) error {
	part, err := pods.ReadPart(from, pods.FollowerKey)
	if err != nil {
		return err
	}
	return volume.FillProfile(part)
}

func fillClient(from string) error {
	part, err := pods.ReadPart(from, pods.FollowerKey)
	if err != nil {
		return err
	}
	return volume.FillClient(part)
}

func (a app) prepareFollowerCmd() *cobra.Command {
	return newPrepareCmd(&cobra.Command{
		Use: "follower", Short: "Write the folder in which `concordat follow` runs",
		Example: "  concordat kubernetes prepare follower",
	}, fillFollower)
}

// openingTimeout is how long a client's pod may take to verify that the service has opened.
const openingTimeout = 30 * time.Second

func (a app) prepareClientCmd() *cobra.Command {
	c := &cobra.Command{
		Use: "client", Short: "Write the folder in which `backup run` or `status` runs",
		Long:    "With a Secret from before the opening, it first verifies that. Exit code 3: the service has not opened.",
		Example: "  concordat kubernetes prepare client",
	}
	return newPrepareCmd(c, func(ctx context.Context, from string) error {
		if err := fillClient(from); err != nil {
			return err
		}
		p, err := profile.ReadFolder(".")
		if err != nil || p.Invitation == "" {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, openingTimeout)
		defer cancel()
		_, err = a.CompleteFounding(ctx, cmdutil.CredentialReader(c), p)
		if errors.Is(err, context.DeadlineExceeded) {
			return cmdutil.NotReady(errors.New("the service has not opened, or no node answers: the lines above say for whom it waits"))
		}
		return err
	})
}

// nodePod is one run of `prepare node`.
type nodePod struct {
	app
	cmd                *cobra.Command
	overrides, backup  string
	store              cmdutil.StoreFlags
	acceptsKeyringLoss bool
}

func (a app) prepareNodeCmd() *cobra.Command {
	n := &nodePod{app: a, cmd: &cobra.Command{
		Use: "node", Short: "Write the folder in which the node runs",
		Long: "A founder's pod that knows no service waits at the node's address, until `concordat join INVITATION --wait` in the\n" +
			"founder's folder tells it to found one. That happens once, so a lost volume founds no second service.\n\n" +
			"If the Secret is from `export --recover`, it restores --backup as `recover start` does, and the node begins the\n" +
			"recovery. It does not if this volume has done so, if the service answers, or if the backup has grown since the export.",
		Example: "  concordat kubernetes prepare node --backup s3://backups/ledger",
	}}
	n.cmd.Flags().StringVar(&n.overrides, "overrides", "{}",
		"JSON object to merge into the node's configuration; null removes a key")
	n.cmd.Flags().StringVar(&n.backup, "backup", "", "location of the backup from which to recover")
	n.store.AddStoreFlags(n.cmd, a.Env)
	cmdutil.AddKeyringLossFlag(n.cmd, &n.acceptsKeyringLoss)
	return newPrepareCmd(n.cmd, n.prepare)
}

func (n *nodePod) prepare(ctx context.Context, from string) error {
	overrides, err := config.ReadDocument([]byte(n.overrides))
	if err != nil {
		return cmdutil.Usagef("--overrides: %w", err)
	}
	for {
		part, err := pods.ReadPart(from, pods.NodeKey)
		if err != nil {
			return err
		}
		c, err := volume.FillNode(part, overrides)
		if err != nil {
			return err
		}
		if waits, err := volume.AwaitsFounding(); err != nil {
			return err
		} else if !waits {
			return n.recoverIfAsked(ctx, part)
		}
		if err := n.awaitFounding(ctx, from, c); err != nil {
			return err
		}
	}
}

// awaitFounding returns when the volume has the instruction to found, or the Secret a service.
func (n *nodePod) awaitFounding(ctx context.Context, from string, c *config.Node) error {
	l, err := net.Listen("tcp", founding.MainBind(c))
	if err != nil {
		return err
	}
	fmt.Fprintln(n.Err, "this node knows no service, and waits. To found the service, run `concordat join service.invitation --wait` in the founder's folder. "+
		"If it was founded before, and this volume is new, run `concordat kubernetes export` there, and apply its Secret")
	return founding.AwaitInstruction(ctx, l, founding.NodeDir, func() bool {
		part, _ := pods.ReadPart(from, pods.NodeKey) // the kubelet brings a newer Secret by itself
		return part[founding.NodeTrustFile] != nil
	})
}

func (n *nodePod) recoverIfAsked(ctx context.Context, part founding.Files) error {
	askedAt, err := volume.NewRequest(part)
	if err != nil || askedAt.IsZero() {
		return err
	}
	if n.backup == "" {
		return cmdutil.Usagef("the Secret asks for a recovery, and this pod has no --backup: name the backup in the chart's values, or export without --recover")
	}
	if err := volume.FillProfile(part); err != nil {
		return err
	}
	err = n.restoreBackup(ctx, askedAt)
	if errors.Is(err, restore.ErrNotNeeded) {
		fmt.Fprintf(n.Err, "%v; so the node starts as always\n", err)
	} else if err != nil {
		return err
	}
	return volume.EndRequest(part)
}

func (n *nodePod) restoreBackup(ctx context.Context, askedAt time.Time) (err error) {
	r := &restore.Recovery{
		Backup: n.backup,
		Open: func(ctx context.Context, scratch string) (*backup.Place, error) {
			return n.store.OpenPlace(ctx, n.App, n.backup, scratch)
		},
		Known: recoveryplan.Options{
			AcceptKeyringLoss: n.acceptsKeyringLoss, Progress: n.SurveyPrinter(),
		},
	}
	r.User, err = n.FolderUser(cmdutil.CredentialReader(n.cmd), cmdutil.SignerFlags{})
	if err != nil {
		return err
	}
	if err := r.PrepareVolume(ctx, askedAt); err != nil {
		return cmdutil.WithRestoreExitCode(cmdutil.WithFoundingExitCode(err))
	}
	cmdutil.WriteRecoverySteps(n.Err, r, nil)
	return nil
}
