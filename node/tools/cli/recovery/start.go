// start.go begins a recovery by hand in an organisation's folder.

package recovery

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/node/recovery/readiness"
	"concordat/node/tools/backup"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/cli/founding"
	"concordat/node/tools/cli/up"
	"concordat/node/tools/nodeline"
	"concordat/node/tools/recoveryplan"
)

type startFlags struct {
	backupFlags
	atLeast []string
	keyring keyringFlags
}

func (a app) startCmd() *cobra.Command {
	var f startFlags
	c := &cobra.Command{
		Use:   "start BACKUP [-- NODE_COMMAND...]",
		Short: "Recover a service from a backup and your keys",
		Long: "For a service that lost half of its disks or more. One organisation runs it, in its folder, in the copy that it kept\n" +
			"after `init member`, or in a folder with only its _privk.pem files. For a member's key in a vault, name --signer.\n\n" +
			"It audits BACKUP, which may also be a follower's folder. The root that your member once signed proves whose ledger\n" +
			"that is. It writes what your folder lacks, with the node's addresses from the ledger unless you name others. If your\n" +
			"node or follower still has a longer ledger, it takes that. If anything at hand goes further still, it says whom the\n" +
			"recovery brings back. It then runs node and follower as `concordat up` does.\n\n" +
			"Each member then runs `concordat recover approve BACKUP`, and the other organisations `concordat up`. Until the service\n" +
			"has opened, repeat this command after any interruption. Exit code 4: the backup failed a check.",
		Example: "  concordat recover start /mnt/backup\n" +
			"  concordat recover start /mnt/backup --at-least 2.4711 --address new.example.com:8000",
		Args: cmdutil.AtLeastOne("the location of the backup"),
		RunE: func(c *cobra.Command, args []string) error {
			args, nodeLine := up.SplitArgs(c, args)
			if len(args) != 1 {
				return cmdutil.Usagef("want the location of the backup, and the node's command after --")
			}
			if err := up.ValidateFlags(c); err != nil {
				return err
			}
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			s := &start{app: a, cmd: c, flags: &f, copy: args[0], nodeLine: nodeLine}
			return s.run(ctx)
		},
	}
	f.addFlags(c, a.Env)
	f.rebuild.Key.AddFlags(c)
	up.AddFlags(c)
	c.Flags().StringVar(&f.rebuild.ServiceCert, "service-cert", "",
		"certificate of the lost service or its authority (default: the folder's, or the one that your member acknowledged)")
	c.Flags().StringSliceVar(&f.rebuild.Allow, "allow", nil,
		"weaker evidence to accept beyond what members listed, as for concordat follow")
	c.Flags().StringArrayVar(&f.atLeast, "at-least", nil,
		"what is known to be committed, as for recover plan; may be repeated")
	f.keyring.addDirFlag(c)
	f.keyring.addLossFlag(c)
	return c
}

// start is one run of the command.
type start struct {
	app
	cmd      *cobra.Command
	flags    *startFlags
	nodeLine []string
	// copy is the backup, and then the folder to which it was restored.
	copy   string
	folder *founding.Rebuilt
	best   *recoveryplan.Copy
}

func (s *start) run(ctx context.Context) error {
	known, err := (&planFlags{atLeast: s.flags.atLeast, keyring: s.flags.keyring}).loadOptions()
	if err != nil {
		return err
	}
	scratch, err := makeScratchDir(s.cmd)
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	if err := s.readBackup(ctx, scratch); err != nil {
		return err
	}
	if err := s.checkNode(ctx); err != nil {
		return err
	}
	if s.isMachine() {
		return s.prepareMachine(ctx, known)
	}
	site, err := up.Open(s.App, s.cmd, ".", s.nodeLine)
	if err != nil {
		return err
	}
	defer site.Close()
	if err := s.prepareLedger(ctx, known); err != nil {
		return err
	}
	if err := cmp.Or(s.best.Keyring.CopyTo(nodeKeyringDir()), os.RemoveAll(scratch)); err != nil {
		return err
	}
	s.writeNext(s.Err)
	return s.runSite(ctx, site)
}

func (s *start) writeNext(w io.Writer) {
	fmt.Fprintf(w, "the recovery keeps all transactions up to %s\n\n"+
		"next, while the node runs, each member in the folder of its keys:\n"+
		"  concordat recover approve BACKUP --url https://%s\n"+
		"and then each other organisation:\n  concordat up\n\n", s.best.LastSigned, s.folder.At.RPC)
}

func (s *start) runSite(ctx context.Context, site *up.Site) error {
	return site.Run(ctx, &up.FirstBoot{
		Args: []string{
			"--set", "command.type=Recover",
			"--set", "command.recover.previous_service_identity_file=" + previousCertFile,
		},
		AwaitEnd: s.awaitOthers,
		OnExit: func(err error) error {
			if hasLaterService(ctx, s.best.Services) {
				return nil
			}
			return fmt.Errorf("%w; the service has not opened, so run this command again", err)
		},
	})
}

func (s *start) readBackup(ctx context.Context, scratch string) error {
	place, err := s.flags.place.Open(ctx, s.App, s.copy, scratch)
	if err != nil {
		return err
	}
	if place.IsBackup {
		s.copy = filepath.Join(scratch, "backup")
		s.flags.rebuild.Check = func(cert []byte) error {
			check := backup.Check{From: place.Store, Staging: scratch, ServiceCert: cert}
			if v, err := check.Restore(ctx, s.copy); err != nil && !hasOnlyKeyringDamage(v) {
				return fmt.Errorf("%w; to go on with what is left, name the folder that `concordat backup restore` writes", err)
			}
			return nil
		}
	}
	s.folder, err = s.flags.rebuild.Run(ctx, s.App, s.cmd, place.Ledger)
	return err
}

// hasOnlyKeyringDamage reports whether the plan may decide, which looks into other copies too.
func hasOnlyKeyringDamage(v *backup.Verdict) bool {
	return v != nil && len(v.Damage) > 0 && !slices.ContainsFunc(v.Damage,
		func(d backup.Damage) bool { return !strings.HasPrefix(d.File, keyringFolder) })
}

// checkNode refuses a node that cannot start, or that no member would approve.
func (s *start) checkNode(ctx context.Context) error {
	if url := s.folder.FindOpenNode(ctx); url != "" {
		return cmdutil.Refused(fmt.Errorf("the service still answers at %s: join it with `concordat up`, or have that node stopped first", url))
	}
	here := nodeline.Folder(".")
	hasLine := len(s.nodeLine) > 0 || here.Has(nodeline.File) || here.Has(nodeline.Enclave)
	switch code := s.folder.Code; {
	case s.folder.At == nil:
		return cmdutil.Usagef("the ledger has no node of your operator: say where others reach yours with --address HOST:PORT")
	case !hasLine && s.folder.RunsOtherProgram():
		return cmdutil.Refused(fmt.Errorf("the backup does not list this program: name the one with the host data %s, by adding -- PROGRAM --config node/config.json", code.HostData))
	}
	return nil
}

const (
	// minNodesToRestart is the smallest group that goes on while one node restarts.
	minNodesToRestart = 3
	// readyPolls is how many polls in a row must find such a group, readyInterval apart.
	readyPolls    = 3
	readyInterval = 500 * time.Millisecond
)

// awaitOthers returns when the service can spare the node that began it. That node takes no part
// in a later recovery until it has started again as an ordinary one.
func (s *start) awaitOthers(ctx context.Context) {
	for ready := 0; ready < readyPolls; {
		if retry.Sleep(ctx, readyInterval) != nil {
			return
		}
		ready++
		if !s.folder.IsInRule(s.folder.Card.Identity) || !canSpareNode(s.fetchReadiness(ctx)) {
			ready = 0
		}
	}
	fmt.Fprintln(s.Err, "the other nodes are back, so yours starts again as an ordinary one; from now on run `concordat up`")
}

// fetchReadiness returns an empty report until the service is open.
func (s *start) fetchReadiness(ctx context.Context) (r readiness.Report) {
	c, err := client.New(client.Options{
		URL: "https://" + s.folder.At.RPC, ServiceCert: s.folder.TrustedCert(),
	})
	if err != nil {
		return r
	}
	defer c.Close()
	_ = c.GetJSON(ctx, "/gov/recovery/readiness", &r)
	return r
}

func canSpareNode(r readiness.Report) bool {
	isSilent := func(n readiness.Node) bool { return n.Command == "" }
	return len(r.Nodes) >= minNodesToRestart && r.ReplacementsLeft > 0 &&
		!slices.ContainsFunc(r.Nodes, isSilent)
}
