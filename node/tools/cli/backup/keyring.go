// keyring.go tells nodes and people which files of the keyring a backup retains.

package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/keyring"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/backup"
	"concordat/node/tools/cli/cmdutil"
)

// keyringReportTimeout bounds the report to one node.
const keyringReportTimeout = 8 * time.Second

// finishKeyring follows each run, also one that has failed with runErr and has no result. Expired
// files must go although the source is down, and one that stays must be reported. It returns the
// error of the whole run.
func (a app) finishKeyring(ctx context.Context, j *backup.Job, r *backup.Result, runErr error,
	urls, backupID string) (err error) {
	var u *backup.KeyringUpdate
	if r != nil {
		u = r.Keyring
	}
	if u == nil && runErr != nil && !errors.Is(runErr, backup.ErrBusy) && ctx.Err() == nil {
		u, err = j.ExpireKeyring(ctx)
	}
	if u != nil && urls != "" {
		if failed := reportKeyring(ctx, urls, j.ServiceCert, backupID,
			u.Retained); failed != nil {
			a.Warn("not all nodes know which files of the keyring the backup has: " + failed.Error())
		}
	}
	if err != nil {
		return errors.Join(runErr, err)
	}
	return runErr
}

// reportKeyring tells each node, since one that an earlier run has used remembers older files.
func reportKeyring(ctx context.Context, urls string, cert []byte, backupID string,
	files []keyring.Name) (failed error) {
	report := func(url string) error {
		ctx, cancel := context.WithTimeout(ctx, keyringReportTimeout)
		defer cancel()
		node, err := client.New(client.Options{URL: url, ServiceCert: cert})
		if err != nil {
			return err
		}
		defer node.Close()
		status, err := node.LocalKeyring(ctx)
		if err != nil || status.Current == nil {
			return cmp.Or(err, fmt.Errorf("%s serves no keyring", url))
		}
		return node.ReportBackupKeyring(ctx, backupID,
			keyring.Report{Current: *status.Current, Files: keyring.Listed(files)})
	}
	list, results := strings.Split(urls, ","), make(chan error)
	for _, url := range list {
		go func() { results <- report(url) }()
	}
	for range list {
		failed = errors.Join(failed, <-results)
	}
	return failed
}

// backupID returns the name under which nodes remember a backup. It includes the profile's member,
// since several organisations may use the same path.
func (p *targetFlags) backupID(c *cobra.Command, target string) string {
	if strings.HasPrefix(target, "s3://") {
		place := strings.TrimRight(p.endpoint, "/") + "\n" + strings.TrimRight(target, "/")
		return fmt.Sprintf("%x", sha256.Sum256([]byte(place)))
	}
	if absolute, err := filepath.Abs(target); err == nil {
		target = absolute
	}
	return fmt.Sprintf("%x", sha256.Sum256(append(identifyOwner(c), target...)))
}

// identifyOwner prefers the name in an organisation's folder to the certificate, since it outlasts
// new keys. The name of a login may be that of others too, and so may "member", which a rebuilt
// folder has if the ledger names no organisation.
func identifyOwner(c *cobra.Command) []byte {
	active := cmdutil.ActiveProfile(c)
	if active == nil || active.MemberCert == "" {
		return nil
	}
	own, err := profile.Read(filepath.Join(filepath.Dir(active.MemberCert), profile.FolderFile))
	if err == nil && own.Name != "" && own.Name != "member" {
		return []byte(own.Name + "\n")
	}
	cert, _ := cmdutil.CredentialReader(c).ReadCert(active.MemberCert) // a backup needs none
	return cert
}

// keyringView is the keyring in the output of backup run.
type keyringView struct {
	Keyring *keyring.Name `json:"keyring,omitempty"`
	Copied  []string      `json:"keyrings_copied,omitempty"`
	Removed []string      `json:"keyrings_removed,omitempty"`
}

func newKeyringView(u *backup.KeyringUpdate) keyringView {
	if u == nil {
		return keyringView{}
	}
	return keyringView{u.Newest, u.Copied, u.Removed}
}

func (v keyringView) writeKeyrings(w io.Writer) {
	for _, name := range v.Copied {
		fmt.Fprintf(w, "  copied %s\n", name)
	}
	for _, name := range v.Removed {
		fmt.Fprintf(w, "  removed %s\n", escape.Line(name))
	}
}

func (c *verifyReport) writeKeyrings(w io.Writer) {
	for _, name := range c.Keyrings {
		fmt.Fprintf(w, "  %s is the keyring as of %s\n", name,
			time.Unix(int64(name.Time), 0).UTC().Format(time.RFC3339))
	}
	for _, name := range c.Expired {
		fmt.Fprintf(w, "  %s has EXPIRED and is still there: run the backup or the follower, which removes it\n", name)
	}
}

func (a app) retireCmd() *cobra.Command {
	var f runFlags
	c := &cobra.Command{
		Use:   "retire PLACE",
		Short: "Tell the nodes that a backup has no keyring any more",
		Long: "Nodes remember which files of the keyring a backup has reported, and complete no later erasure until those are gone.\n" +
			"If you will not run a backup again, delete its folder keyring, and run this command with the same location and\n" +
			"profile as its runs. The command itself deletes nothing.\n\n" + targetHelp,
		Example: "  concordat backup retire /mnt/backup --url https://127.0.0.1:8000",
		Args:    cmdutil.ExactArgs(1, "the location of the backup"),
		RunE: func(c *cobra.Command, args []string) error {
			return a.retireBackup(c, &f, args[0])
		},
	}
	c.Flags().StringVar(&f.url, "url", a.Env("CONCORDAT_URL"),
		"addresses of the nodes that the backup has reported to, separated by commas; CONCORDAT_URL is the default if set")
	c.Flags().StringVar(&f.cert, "service-cert", "service_cert.pem",
		"certificate of the service as it is now")
	f.target.addStoreFlags(c, a.Env)
	cmdutil.UseProfile(c)
	return c
}

func (a app) retireBackup(c *cobra.Command, f *runFlags, target string) error {
	ctx := c.Context()
	store, err := f.target.openStore(a.Env, target, true) // the whole directory may be gone
	if err != nil {
		return err
	}
	cert, err := cmdutil.ReadServiceCert(f.cert)
	if err != nil {
		return err
	}
	files, err := store.List(ctx, "keyring")
	switch {
	case err != nil:
		return err
	case len(files) > 0:
		return cmdutil.Refused(fmt.Errorf("%s still has files of the keyring: make sure that another copy has one, and delete its folder keyring", target))
	case f.url == "":
		return cmdutil.Usagef("name the nodes that the backup has reported to: --url")
	}
	urls := cmdutil.CurrentURL(ctx, c, f.url, cert)
	if err := reportKeyring(ctx, urls, cert, f.target.backupID(c, target), nil); err != nil {
		return fmt.Errorf("not all nodes were told, so run the command again when they answer: %w", err)
	}
	return a.Print(map[string]string{"retired": target}, func(w io.Writer) {
		fmt.Fprintf(w, "the nodes no longer wait for %s\n", target)
	})
}
