// install.go is the command that root runs on a server.

package systemd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/textfile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/operate/units"
)

type installFlags struct {
	root, envFile string
	backup        units.BackupSettings
}

func (a app) installCmd() *cobra.Command {
	var f installFlags
	c := &cobra.Command{
		Use:   "install FILE...",
		Short: "Install or renew the exports of roles on this server, and start their units",
		Long: "Run it as root, with files from `concordat systemd export`. For each it stops the role's unit, writes the files as the\n" +
			"role's own user, and enables and starts the unit. For the backup job it enables an hourly timer, and runs one backup.\n" +
			"A node that has the export's keys and settings already goes on running.\n\n" +
			"It keeps the server's ledger, the follower's memory, the backup's place, and your changes of /etc/concordat/NAME.json.\n" +
			"Only the export of a recovery takes the place of the node's ledger, which moves aside. Exit code 4: the server has a\n" +
			"newer export.",
		Example: "  concordat systemd install node.zip\n" +
			"  concordat systemd install follower.zip backup.zip --backup s3://backups/ledger --env-file store.env",
		Args: cmdutil.AtLeastOne("the files of the roles"),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runInstall(c.Context(), &f, args)
		},
	}
	c.Flags().StringVar(&f.backup.Place, "backup", "",
		"where the backup job writes: a folder, s3://BUCKET/PREFIX or az://CONTAINER/PREFIX (default: as before, or a folder in /var/lib/concordat-backup)")
	c.Flags().StringVar(&f.envFile, "env-file", "",
		"file with lines NAME=VALUE for the backup job, such as the store's address and keys")
	c.Flags().StringVar(&f.root, "root", "",
		"write below this folder and as this user, and start no unit")
	return c
}

func (f *installFlags) newServer() (*units.Server, error) {
	if f.root != "" {
		root, err := filepath.Abs(f.root)
		return &units.Server{Root: root, ActAs: units.ActAsSelf}, err
	}
	if err := f.backup.Validate(); err != nil {
		return nil, cmdutil.Usagef("--backup: %w", err)
	}
	if os.Geteuid() != 0 {
		return nil, cmdutil.Usagef("only root can install a unit's files: run this command with sudo")
	}
	return &units.Server{Root: "/", ActAs: units.ActAsUser}, nil
}

// runInstall checks all files before it stops the first unit.
func (a app) runInstall(ctx context.Context, f *installFlags, files []string) error {
	server, err := f.newServer()
	if err != nil {
		return err
	}
	if f.envFile != "" {
		text, err := textfile.ReadBounded(f.envFile, textfile.MaxTextSize)
		if err == nil {
			f.backup.Environment, err = textfile.Decode(text)
		}
		if err != nil {
			return fmt.Errorf("--env-file: %w", err)
		}
	}
	var archives []*units.Archive
	for _, name := range files {
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		defer file.Close()
		archive, err := readArchive(file, server)
		if err != nil {
			return err
		}
		archives = append(archives, archive)
	}
	isBackup := func(one *units.Archive) bool { return one.Role == units.Backup }
	if f.backup.Place+f.envFile != "" && !slices.ContainsFunc(archives, isBackup) {
		return cmdutil.Usagef("--backup and --env-file are for the backup job: name backup.zip too")
	}
	var done []*units.Installed
	for _, archive := range archives {
		installed, err := f.install(ctx, server, archive)
		if err != nil {
			return err
		}
		done = append(done, installed)
	}
	return a.Print(done, func(w io.Writer) { f.writeInstalled(w, done, files) })
}

func readArchive(file *os.File, server *units.Server) (*units.Archive, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	archive, err := units.ReadArchive(file, info.Size())
	if err != nil {
		return nil, cmdutil.Usagef("%s: %w: name a file that `concordat systemd export` wrote", file.Name(), err)
	}
	if err := server.CheckNewer(archive); err != nil {
		return nil, cmdutil.Refused(fmt.Errorf("%s: %w", file.Name(), err))
	}
	return archive, nil
}

func (f *installFlags) install(ctx context.Context, server *units.Server,
	archive *units.Archive) (*units.Installed, error) {
	plan := server.Plan(archive)
	unit, atBoot := plan.Unit, plan.Unit+".service"
	plan.IsUnchanged = server.HasNode(archive)
	switch {
	case plan.IsUnchanged && f.root != "":
		return &plan, nil
	case plan.IsUnchanged:
		return &plan, startUnit(ctx, atBoot)
	case f.root != "":
		return server.Install(archive, f.backup)
	}
	if archive.Role == units.Backup {
		atBoot = unit + ".timer"
	}
	if err := systemctl(ctx, "stop", atBoot, unit+".service"); err != nil {
		return nil, err
	}
	installed, err := server.Install(archive, f.backup)
	if err != nil {
		return nil, fmt.Errorf("%w; %s stays stopped until you repeat this command", err, unit)
	}
	err = startUnit(ctx, atBoot)
	if err == nil && archive.Role == units.Backup {
		if err := systemctl(ctx, "start", unit+".service"); err != nil {
			return nil, cmdutil.NotReady(fmt.Errorf("the backup job is installed, but its first run has failed: `journalctl -u %s` says why", unit))
		}
	}
	return installed, err
}

// startUnit does not wait: a node tells systemd that it has started only once it has a service,
// which may take days.
func startUnit(ctx context.Context, name string) error {
	return cmp.Or(systemctl(ctx, "enable", name), systemctl(ctx, "start", "--no-block", name))
}

func systemctl(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

func (f *installFlags) writeInstalled(w io.Writer, done []*units.Installed, files []string) {
	for _, i := range done {
		if i.IsUnchanged {
			fmt.Fprintf(w, "the node in %s has these keys and settings already, so it was not stopped\n", i.Dir)
		} else {
			fmt.Fprintf(w, "installed the %s in %s\n", i.Role, i.Dir)
		}
		if i.SetAside != "" {
			fmt.Fprintf(w, "  its former ledger is in %s\n", i.SetAside)
		}
		if f.root == "" {
			fmt.Fprintf(w, "  its unit is enabled, and `journalctl -u %s` has its log\n", i.Unit)
		}
	}
	fmt.Fprintf(w, "you can delete %s from this server now\n", strings.Join(files, " and "))
}
