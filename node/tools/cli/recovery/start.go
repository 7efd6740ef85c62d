// start.go begins a recovery by hand in an organisation's folder.

package recovery

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"concordat/governance/features"
	"concordat/node/attest/platform"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/nodeline"
	"concordat/node/tools/operate/supervise"
	"concordat/node/tools/recover/backup"
	"concordat/node/tools/recover/restore"
)

type startFlags struct {
	backupFlags
	atLeast []string
	keyring keyringFlags
	newCode newCode
	// startsNothing is --no-start.
	startsNothing bool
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
			"recovery brings back. It then writes the instruction to recover into node/, and runs node and follower as\n" +
			"`concordat up` does. The node obeys that instruction at every start until the service has opened, however you run it.\n\n" +
			"Each member then runs `concordat recover approve BACKUP`, and the other organisations `concordat up`. To recover with\n" +
			"code that the backup does not list, such as a newer version, both commands need --new-code. Exit code 4: the backup\n" +
			"failed a check.",
		Example: "  concordat recover start /mnt/backup\n" +
			"  concordat recover start /mnt/backup --at-least 2.4711 --address new.example.com:8000",
		Args: cmdutil.AtLeastOne("the location of the backup"),
		RunE: func(c *cobra.Command, args []string) error {
			args, nodeLine := cmdutil.SplitArgs(c, args)
			if len(args) != 1 {
				return cmdutil.Usagef("want the location of the backup, and the node's command after --")
			}
			if err := cmdutil.ValidateSiteFlags(c); err != nil {
				return err
			}
			if founding.IsExported(".") {
				return cmdutil.Usagef("this folder's node runs in Kubernetes: run `concordat kubernetes export --recover`")
			}
			f.startsNothing = f.startsNothing || founding.HasUnits(".")
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			s := &start{app: a, cmd: c, flags: &f, nodeLine: nodeLine}
			s.recovery.Backup = args[0]
			return s.run(ctx)
		},
	}
	f.addFlags(c, a.Env)
	f.key.AddFlags(c)
	cmdutil.AddSiteFlags(c)
	c.Flags().StringVar(&f.serviceCert, "service-cert", "",
		"certificate of the lost service or its authority (default: the folder's, or the one that your member acknowledged)")
	c.Flags().StringSliceVar(&f.rebuild.Allow, "allow", nil,
		"weaker evidence to accept beyond what members listed, as for concordat follow")
	c.Flags().StringArrayVar(&f.atLeast, "at-least", nil,
		"what is known to be committed, as for recover plan; may be repeated")
	c.Flags().BoolVar(&f.startsNothing, "no-start", false,
		"only write the folder, for a node that systemd runs")
	f.newCode.addFlag(c)
	f.keyring.addDirFlag(c)
	cmdutil.AddKeyringLossFlag(c, &f.keyring.acceptsLoss)
	return c
}

// start is one run of the command.
type start struct {
	app
	cmd      *cobra.Command
	flags    *startFlags
	nodeLine []string
	recovery restore.Recovery
}

func (s *start) run(ctx context.Context) error {
	scratch, remove, err := makeScratchDir(s.cmd.Name())
	if err != nil {
		return err
	}
	defer remove()
	if err := s.readBackup(ctx, scratch); err != nil {
		return err
	}
	if err := s.checkNode(ctx); err != nil {
		return err
	}
	s.recovery.FetchFollowersCopy(ctx, scratch)
	if s.isMachine() {
		return s.prepareMachine(ctx)
	}
	var site *supervise.Site
	if !founding.HasUnits(".") { // else nothing runs in this folder
		if site, err = s.OpenSite(s.cmd, ".", s.nodeLine); err != nil {
			return err
		}
		defer site.Close()
	}
	if err := s.prepareLedger(ctx); err != nil {
		return err
	}
	if err := s.recovery.Instruct("."); err != nil {
		return err
	}
	remove() // the node may run for months
	if s.flags.startsNothing {
		return s.printPrepared(".", "wrote node/: its node begins the recovery at its next start, however you run it\n"+
			"for a server, run `concordat systemd export`, and the lines that it prints\n")
	}
	cmdutil.WriteRecoverySteps(s.Err, &s.recovery, s.flags.newCode)
	return cmdutil.WithSiteExitCode(site.Run(ctx))
}

// isMachine reports whether the node runs from a data disk.
func (s *start) isMachine() bool {
	line, on := nodeline.Line(s.nodeLine), s.recovery.Folder.Code.Platform
	if len(line) == 0 {
		line = nodeline.Folder(".").Peek()
	}
	return line.RunsImage() || len(line) == 0 && on != platform.Virtual && on != platform.SGX
}

// prepareMachine instructs a copy of the node's folder. No node runs on the folder's own files, so
// none would end the instruction there, or let the keyring expire.
func (s *start) prepareMachine(ctx context.Context) error {
	if err := s.prepareLedger(ctx); err != nil {
		return err
	}
	dir, err := restore.CopyNodeFolder()
	if err == nil {
		err = s.recovery.Instruct(dir)
	}
	if err != nil {
		return err
	}
	advice := fmt.Sprintf("wrote %s: run `concordat image disk` there, boot that disk, and delete %[1]s\n", dir)
	if s.recovery.Best.Keyring != nil {
		advice += "no later erasure reaches the keyring in a copy that stays\n"
	}
	return s.printPrepared(dir, advice)
}

func (s *start) printPrepared(dir, advice string) error {
	return s.Print(map[string]string{"folder": dir}, func(w io.Writer) {
		fmt.Fprint(w, advice)
		cmdutil.WriteRecoverySteps(w, &s.recovery, s.flags.newCode)
	})
}

// readBackup reads the files that the flags name, and then the backup.
func (s *start) readBackup(ctx context.Context, scratch string) (err error) {
	r, f := &s.recovery, s.flags
	plan := planFlags{atLeast: f.atLeast, keyring: f.keyring}
	if r.Known, err = plan.loadOptions(); err != nil {
		return err
	}
	if r.Rebuild, err = f.loadRebuild(s.App); err != nil {
		return err
	}
	r.KnownDirs = f.atLeast
	r.Open = func(ctx context.Context, scratch string) (*backup.Place, error) {
		return f.place.OpenPlace(ctx, s.App, r.Backup, scratch)
	}
	return cmdutil.WithFoundingExitCode(r.ReadBackup(ctx, scratch))
}

func (s *start) prepareLedger(ctx context.Context) error {
	s.recovery.Known.Progress = s.SurveyPrinter()
	return cmdutil.WithRestoreExitCode(s.recovery.PrepareLedger(ctx))
}

// checkNode refuses a node that cannot start, or that no member would approve.
func (s *start) checkNode(ctx context.Context) error {
	folder := s.recovery.Folder
	if url := folder.FindOpenNode(ctx); url != "" {
		return cmdutil.Refused(fmt.Errorf("the service still answers at %s: join it with `concordat up`, or have that node stopped first", url))
	}
	if folder.At == nil {
		return cmdutil.Usagef("the ledger has no node of your operator: say where others reach yours with --address HOST:PORT")
	}
	return s.checkProgram(folder.UnlistedProgram(), folder.RanUnsupportedRelease())
}

// checkProgram refuses a program that the backup does not list, unless --new-code names it.
// unlisted is the digest of this program if that is so. If the backup's nodes were too old, so is
// the code that it lists, and such a node may ignore the instruction and wait for ever.
func (s *start) checkProgram(unlisted string, wereTooOld bool) error {
	runsThis := !s.hasNodeLine() && s.recovery.Folder.Code.Platform == platform.Virtual
	switch {
	case !runsThis && wereTooOld && len(s.flags.newCode) == 0:
		return cmdutil.Refused(fmt.Errorf("the nodes of this backup ran a release before %s, which this command does not start: use a node of that release or a later one, and add --new-code with its digest, which each member must then approve", features.OldestPeer))
	case !runsThis || unlisted == "" || slices.Contains(s.flags.newCode, unlisted):
		return nil
	}
	err := fmt.Errorf("the backup does not list this program: to recover with it, add --new-code %s, which each member must then approve", unlisted)
	if !wereTooOld {
		err = fmt.Errorf("%w; or name the program with the host data %s, by adding -- PROGRAM --config node/config.json", err, s.recovery.Folder.Code.HostData)
	}
	return cmdutil.Refused(err)
}

// hasNodeLine reports whether the command line or the folder names the node's program.
func (s *start) hasNodeLine() bool {
	here := nodeline.Folder(".")
	return len(s.nodeLine) > 0 || here.Has(nodeline.File) || here.Has(nodeline.Enclave)
}
