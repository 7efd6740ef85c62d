package gov

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/cose"
	"concordat/ledger/keyring"
	"concordat/node/client"
	"concordat/node/host/config"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/operate/ownnode"
	"concordat/node/tools/recover/backup"
)

type keyringReportFlags struct {
	memberFlags
	follower string
	none     bool
}

func (a app) reportKeyringCmd() *cobra.Command {
	var f keyringReportFlags
	c := &cobra.Command{
		Use:   "report-keyring [DIR]...",
		Short: "Report which files of the keyring your organisation retains",
		Long: "An erasure is complete when every member has reported that its older files of the keyring are gone. A follower does\n" +
			"that by itself, for its own folder and for the node in the organisation's folder. This command is for a member\n" +
			"without a follower, or with further copies. It looks into each DIR and all folders below it, and removes nothing.\n\n" +
			"Each report replaces the last one, so name all your copies. Your follower repeats the files that were found until\n" +
			"you run the command again. Without a follower, run it again after later erasures.",
		Example: "  concordat gov report-keyring /mnt/offsite restored\n  concordat gov report-keyring --none",
		Args:    cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if p := cmdutil.ActiveProfile(c); f.follower == "" && p != nil &&
				p.MemberCert == f.signer.MemberCert {
				// The profile names a folder also for a member who has no follower.
				if dir := a.FollowerDir(p); dir != p.Memory || hasFollower(dir) {
					f.follower = dir
				}
			}
			switch {
			case f.finish != "":
				return a.finishKeyringReport(c.Context(), &f)
			case f.none == (len(args) > 0):
				return cmdutil.Usagef("name the folders that may have files of the keyring, or else say --none")
			case f.follower != "" && !hasFollower(f.follower):
				return cmdutil.Usagef("no follower has run in %s: name the folder of its --into", f.follower)
			}
			return a.runKeyringReport(c.Context(), &f, args)
		},
	}
	f.addFlags(c, a.Env)
	c.Flags().StringVar(&f.follower, "follower", "",
		"folder of the member's follower, whose reports then include these files (default: CONCORDAT_MEMORY, or the profile's)")
	c.Flags().BoolVar(&f.none, "none", false,
		"the organisation has no copy but those of its follower and its node")
	return c
}

func (a app) runKeyringReport(ctx context.Context, f *keyringReportFlags, dirs []string) error {
	service, m, err := f.connectToSignOrPrepare()
	if err != nil {
		return err
	}
	status, err := service.LocalKeyring(ctx)
	switch {
	case err != nil:
		return err
	case !status.Enabled:
		return cmdutil.Refused(errors.New("members have not voted set_erasure, so there is no keyring to report"))
	case status.Current == nil:
		return cmdutil.NotReady(errors.New("this node has no keyring yet: try again, or ask another node with --url"))
	}
	files, err := f.collectFiles(ctx, dirs)
	if err != nil {
		return err
	}
	report := keyring.Report{Current: *status.Current, Files: keyring.Listed(files)}
	if f.prepare != "" {
		return a.prepareRequest(&f.memberFlags, client.KeyringReportSigning(m.ID, report))
	}
	seal, err := m.Seal(ctx, cose.TypeKeyringReport, report.Marshal())
	if err != nil {
		return err
	}
	id, err := service.ReportKeyring(ctx, m.ID, seal.Message)
	if err != nil {
		return err
	}
	return a.printKeyringReport(ctx, f, service, report, id)
}

func hasFollower(dir string) bool { return memdir.IsFollowerDir(dir) || memdir.IsRemote(dir) }

// collectFiles returns all files of the organisation. It tells the follower of those that are not
// in the folders which it watches, since its next report would drop them otherwise.
func (f *keyringReportFlags) collectFiles(ctx context.Context,
	dirs []string) ([]keyring.Name, error) {
	watched := backup.KeyringDirs(ownnode.KeyringDirs(filepath.Dir(f.signer.MemberCert)))
	if memdir.IsRemote(f.follower) {
		watched = nil // it sees no folder of this machine
	} else if f.follower != "" {
		watched = append(watched, config.KeyringBeside(filepath.Join(f.follower, "ledger")))
	}
	further, err := listFoldersBelow(dirs, watched)
	if err != nil {
		return nil, err
	}
	declared, err := further.RetainedKeyrings(ctx)
	if err == nil && f.follower != "" {
		err = memdir.Of(f.follower).DeclareKeyrings(declared)
	}
	if err != nil {
		return nil, err
	}
	files, err := watched.RetainedKeyrings(ctx)
	return append(files, declared...), err
}

// listFoldersBelow fails for a folder that is missing or unreadable, since that may have files.
func listFoldersBelow(roots, except []string) (dirs backup.KeyringDirs, err error) {
	visit := func(path string, e fs.DirEntry, err error) error {
		isPath := func(other string) bool { return isSameFolder(path, other) }
		if err == nil && e.IsDir() && !slices.ContainsFunc(except, isPath) {
			dirs = append(dirs, path)
		}
		return err
	}
	for _, root := range roots {
		if root == "" {
			return nil, cmdutil.Usagef("the name of a folder is empty")
		}
		// With the separator, a root that is a link is followed, and a file is an error.
		if err := filepath.WalkDir(root+string(filepath.Separator), visit); err != nil {
			return nil, fmt.Errorf("looking for files of the keyring: %w", err)
		}
	}
	return dirs, nil
}

func isSameFolder(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func (a app) finishKeyringReport(ctx context.Context, f *keyringReportFlags) error {
	p, signature, err := a.readPrepared(&f.memberFlags, cose.TypeKeyringReport)
	if err != nil {
		return err
	}
	report, err := keyring.ParseReport(p.Payload)
	if err != nil {
		return fmt.Errorf("%s is not what --prepare wrote: %w", f.finish, err)
	}
	service, err := f.Connect()
	if err != nil {
		return err
	}
	answer, err := service.Finish(ctx, p, signature)
	if err != nil {
		return err
	}
	return a.printKeyringReport(ctx, f, service, report, answer.TxID())
}

func (a app) printKeyringReport(ctx context.Context, f *keyringReportFlags, service *client.Client,
	report keyring.Report, id ledger.TxID) error {
	committed, err := a.waitCommitted(ctx, &f.memberFlags, service, id)
	out := map[string]any{"report": report, "transaction_id": id.String(), "committed": committed}
	return errors.Join(err, a.Print(out, func(w io.Writer) {
		fmt.Fprintf(w, "reported %s of the keyring%s\n",
			escape.Plural(len(report.Files), "file", "files"), formatTxStatus(id, committed))
		for _, name := range report.Files {
			if name.Compare(report.Current) < 0 {
				fmt.Fprintf(w, "  %s is older than the service's: later erasures are incomplete while you retain it\n", name)
			}
		}
	}))
}
