// Package systemd is `concordat systemd`, which gives an organisation's node, follower and backup
// job to the units of its servers. It reads flags and prints results; node/tools/operate/units does
// the work.
package systemd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/attest/platform"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/move"
	"concordat/node/tools/operate/supervise"
	"concordat/node/tools/operate/units"
)

type app struct{ *cmdutil.App }

// Command returns `concordat systemd` with all its commands.
func Command(base *cmdutil.App) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "systemd", Short: "Run your organisation's node, follower and backup job on servers",
		Example: "  concordat systemd export --follower-address follower.example.com:8600\n" +
			"  concordat systemd install node.zip",
	}, a.exportCmd(), a.installCmd())
}

func (a app) exportCmd() *cobra.Command {
	var address cmdutil.LinkAddress
	c := &cobra.Command{
		Use:   "export",
		Short: "Write one file for each role from your organisation's folder",
		Long: "Run it in the folder of `init service` or `join`, after you have stopped `concordat up`. It writes node.zip, follower.zip\n" +
			"and, once the service is open, backup.zip into systemd/. The first has the key of your operator, and the others that of\n" +
			"your follower. None has your voting key or your recovery key. From then on `up` and `follow` refuse to run here.\n\n" +
			"The files also have the ledgers that node and follower have written here. When those programs answer from their servers,\n" +
			"the next export deletes these copies. Repeat the command whenever `concordat status` says so.",
		Example: "  concordat systemd export --follower-address follower.example.com:8600\n  concordat systemd export",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			return a.runExport(c.Context(), string(address))
		},
	}
	c.Flags().Var(&address, "follower-address",
		"HOST:PORT at which this machine reaches the follower's server; needed the first time")
	return c
}

// exportReport is the output of the command.
type exportReport struct {
	Files map[units.Role]string `json:"files"`
	// Removed are the folders with ledgers that the servers have taken over.
	Removed []string `json:"removed,omitempty"`

	// IsUnchanged: node and follower answer, and the last export had the same keys and settings.
	IsUnchanged bool `json:"unchanged"`

	hasData, isRecovery, isOpen bool
}

func (a app) runExport(ctx context.Context, address string) (err error) {
	folder, err := founding.OpenFolder(".", a.ProfileStore())
	if err != nil {
		return err
	}
	if err := checkFolder(folder, address); err != nil {
		return err
	}
	s := &units.Source{Folder: folder, URLs: cmdutil.LearnURLs(ctx, a.Err, folder.Profile)}
	if err := folder.CheckFollowerKey(ctx); err != nil {
		return cmdutil.Refused(err)
	}
	if s.Link, err = memdir.SetUpLink(folder.FollowerDir(), address); err != nil {
		return err
	}
	defer func() {
		if !founding.HasUnits(".") { // the first export has failed, so the follower stays here
			err = errors.Join(err, memdir.RemoveLink(folder.FollowerDir()))
		}
	}()
	r := &exportReport{Files: map[units.Role]string{}, isOpen: folder.IsComplete()}
	runningNode := folder.FetchRunningNode(ctx)
	hasFollower := memdir.Of(s.FollowerDir()).Refresh(ctx) == nil
	if r.Removed, err = a.catchUp(ctx, s, runningNode != "", hasFollower); err != nil {
		return err
	}
	r.IsUnchanged = hasFollower && folder.IsExportUnchanged(runningNode)
	exports, err := s.Exports(time.Now())
	if err == nil {
		err = os.MkdirAll(founding.UnitsDir, 0o700)
	}
	if err != nil {
		return err
	}
	for _, e := range exports {
		r.Files[e.Role] = path.Join(founding.UnitsDir, string(e.Role)+".zip")
		r.hasData, r.isRecovery = r.hasData || e.HasLedger(), r.isRecovery || e.Recovery != ""
		if err := e.Write(r.Files[e.Role]); err != nil {
			return err
		}
	}
	if err := folder.RecordExport(s.URLs, runningNode); err != nil {
		return err
	}
	if !followerkeys.FileOf(folder.FollowerDir()).Exists() {
		a.Warn("your follower has no key of its own here, so it approves no recovery: once the service is open, run `concordat gov follower-key`, and export again")
	}
	return a.Print(r, r.writeText)
}

// checkFolder refuses a folder whose node and follower cannot move to servers now.
func checkFolder(folder *founding.Folder, address string) error {
	switch {
	case founding.IsExported("."):
		return cmdutil.UsageError(founding.ErrExported)
	case len(folder.Profile.URLs) == 0:
		return cmdutil.Usagef("this folder has no service: run `concordat init service` or `concordat join` first")
	case address == "" && !memdir.IsRemote(folder.FollowerDir()):
		return cmdutil.Usagef("say where this machine will reach your follower: --follower-address HOST:PORT, or 127.0.0.1:8600 if it runs here")
	}
	isRunning := follow.IsRunning(folder.FollowerDir())
	if folder.HasNode() {
		c, _, err := folder.ReadNodeConfig()
		if err != nil {
			return err
		}
		withUnits := []platform.Kind{platform.Virtual, platform.SGX, platform.SNP}
		if !slices.Contains(withUnits, platform.Kind(c.Attestation.Platform)) {
			return cmdutil.Usagef("a unit runs a node whose attestation.platform is Virtual, SGX or SNP: for this one see `concordat image disk`")
		}
		isRunning = isRunning || supervise.IsRunning(".", c)
	}
	if isRunning {
		return cmdutil.Refused(errors.New("the node or the follower of this folder runs, and a member must have only one of each: stop them first"))
	}
	return nil
}

// catchUp brings the folder into line with what has happened on the servers and on the ledger. It
// returns the folders that it has removed.
func (a app) catchUp(ctx context.Context, s *units.Source,
	isNodeServing, hasFollower bool) (removed []string, err error) {
	if hasFollower {
		if removed, err = s.RemoveFollowerData(); err != nil {
			return nil, err
		}
	}
	if !s.HasNode() || !s.IsComplete() || !isNodeServing && s.FindOpenNode(ctx) == "" {
		return removed, nil
	}
	if err := s.EndRecovery(); err != nil {
		return nil, err
	}
	note, err := move.Folder(".").PrepareForServer(ctx, s.URLs, s.TrustedCert())
	if note != "" {
		fmt.Fprintln(a.Err, escape.Line(note))
	}
	if err != nil || !isNodeServing {
		return removed, err
	}
	ofNode, err := s.RemoveNodeData()
	return append(removed, ofNode...), err
}

const cleanUpLine = "  concordat systemd export  # deletes the copies of the ledger and the keyring here\n"

func (r *exportReport) writeText(w io.Writer) {
	if len(r.Removed) > 0 {
		fmt.Fprintf(w, "removed %s: your servers have taken them over\n", strings.Join(r.Removed, ", "))
	}
	fmt.Fprintln(w, "wrote one file for each role; each has a private key, so copy it only to that role's server")
	if r.IsUnchanged {
		fmt.Fprintln(w, "\nnothing has changed since the last export; only for a server that lacks it, as root:")
	} else {
		fmt.Fprintln(w, "\nnext, as root on the server of each role:")
	}
	for _, role := range []units.Role{units.Node, units.Follower, units.Backup} {
		if file := r.Files[role]; file != "" {
			fmt.Fprintf(w, "  concordat systemd install %s\n", file)
		}
	}
	switch {
	case !r.isOpen:
		fmt.Fprint(w, "and then here:\n  concordat join accepted.json --wait  # votes for the opening\n"+
			"  concordat systemd export  # adds the backup job\n")
	case r.isRecovery:
		fmt.Fprint(w, "and then each member:\n  concordat recover approve BACKUP\n"+
			"and then here, when the service is open:\n"+cleanUpLine)
	case r.hasData:
		fmt.Fprint(w, "and then here:\n  concordat status --wait\n"+cleanUpLine)
	}
}
