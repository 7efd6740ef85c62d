// Package backup is `concordat backup`, the commands that copy a service's ledger, snapshots and
// models to a directory or an object store, verify the copy, and restore it. It reads flags and
// prints results; node/tools/recover/backup does the work.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/keyring"
	"concordat/node/client"
	"concordat/node/host/config"
	"concordat/node/host/docref"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/backup"
)

// app is the invocation of the program that runs a command of this package.
type app struct{ *cmdutil.App }

// Command returns `concordat backup` with all its commands.
func Command(base *cmdutil.App) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "backup", Short: "Copy a service's ledger and snapshots to a safe place, verified",
		Long: "A backup is a directory, an S3 bucket or a container at Azure, with the same layout as a node's folders. Only new\n" +
			"files are copied. Each chunk is first audited as the continuation of the chunks before it, so everything in a backup\n" +
			"is valid.",
		Example: "  concordat backup run /mnt/backup --ledger ledger --snapshots snapshots\n" +
			"  concordat backup verify /mnt/backup\n  concordat backup restore /mnt/backup restored",
	}, a.runCmd(), a.verifyCmd(), a.restoreCmd(), a.serveCmd(), a.retireCmd())
}

// targetHelp describes the targets of backups.
const targetHelp = "A backup's location is a directory, or s3://BUCKET/PREFIX with --s3-endpoint. The store's keys come from --s3-keys FILE\n" +
	"or --s3-profile, or else from the environment (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN).\n" +
	"For Azure Blob Storage it is az://CONTAINER/PREFIX, with AZURE_STORAGE_CONNECTION_STRING in the environment, or\n" +
	"AZURE_STORAGE_ACCOUNT and either AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN."

type runFlags struct {
	ledger, snapshots, models, keyring []string
	url, cert, label                   string
	target                             targetFlags
	limits                             lagLimits
}

func (a app) runCmd() *cobra.Command {
	var f runFlags
	c := &cobra.Command{
		Use:   "run PLACE",
		Short: "Copy the ledger up to now, and the newest snapshot",
		Long: "Copies the ledger up to its newest committed signature, the newest snapshot and models, from the folders of a node (--ledger,\n" +
			"--snapshots) or over HTTP from a node's interface with the operator features LedgerChunkRead and SnapshotRead (--url). The\n" +
			"node may be running. Files that the service did not write are not copied, and the exit code is 4. Earlier copies stay. After\n" +
			"an interruption, run the command again to continue. A model's file is encrypted, and is checked only against the digest in\n" +
			"its name. If members voted set_erasure, a run also copies the keyring, removes its expired files, and reports the others\n" +
			"to the service, with the key of your follower or member. Without such a key it warns.\n\n" +
			"The last lines say what the backup lacks. The exit code is 5 if the run could not copy the present, or cannot tell, as\n" +
			"when the node knows no primary. With --max-missing or --max-age, it is 5 if the backup lacks more than they allow. The\n" +
			"very last line names the newest snapshot, or says how to get one. While backup verify knows of damage, the exit code is 4.\n\n" +
			"If the place is empty after an earlier run, nothing is written and the exit code is 5, until backup retire is run.\n\n" + targetHelp,
		Example: "  concordat backup run /mnt/backup --ledger ledger --snapshots snapshots --service-cert service_cert.pem\n" +
			"  concordat backup run s3://backups/banking --s3-endpoint https://s3.example:9000 --url https://127.0.0.1:8000 --max-age 24h",
		Args: cmdutil.ExactArgs(1, "the location of the backup"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.limits.validate(c); err != nil {
				return err
			}
			return a.runBackup(c, &f, args[0])
		},
	}
	c.Flags().StringArrayVar(&f.ledger, "ledger", nil,
		"ledger directory of the node, and its read-only ones; may be repeated")
	c.Flags().StringArrayVar(&f.snapshots, "snapshots", nil,
		"snapshot directory of the node; may be repeated")
	c.Flags().StringArrayVar(&f.models, "models", nil,
		"directory of the node's models; may be repeated (default: models beside the first --ledger)")
	c.Flags().StringArrayVar(&f.keyring, "keyring", nil,
		"directory of the node's keyring; may be repeated (default: keyring beside the first --ledger)")
	c.Flags().StringVar(&f.url, "url", a.Env("CONCORDAT_URL"),
		"address of a node to copy from, or of several, separated by commas; CONCORDAT_URL is the default if set")
	f.target.addFlags(c, a.Env, &f.cert)
	f.limits.addFlags(c)
	f.addLabelFlag(c)
	f.target.AddSoftDeleteFlag(c)
	cmdutil.AddReaderFlag(c)
	cmdutil.UseProfile(c)
	return c
}

func (a app) runBackup(c *cobra.Command, f *runFlags, target string) error {
	ctx := c.Context()
	to, err := f.target.OpenStore(a.App, target, true)
	if err != nil {
		return err
	}
	trusted, err := a.recallAuthorities(c, f.cert, to)
	if err != nil {
		return err
	}
	cert, err := cmdutil.ReadServiceCert(f.cert)
	if err != nil {
		return err
	}
	if len(f.ledger) == 0 {
		f.url = cmdutil.CurrentURL(ctx, c, f.url, cert)
	}
	staging, err := f.target.makeStagingDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(staging)
	j := &backup.Job{
		To: to, Staging: staging, ServiceCert: cert, NodeSignatures: f.target.nodeSignatures,
		OnProgress: a.progressPrinter("copied"),
		OnBusy:     func() { fmt.Fprintln(a.Err, "waiting for another run of this backup") },
	}
	reporter, err := f.newReporter(c, target, cert)
	if err != nil {
		return err
	}
	isNew := backup.IsEmpty(ctx, to)
	if isNew {
		if err := a.checkEmptyPlace(a.WithUnlockedKeys(ctx, c), reporter, target); err != nil {
			return err
		}
	}
	if lacksKeyring(ctx, to) {
		reporter.announce(ctx)
	}
	from, closeSource, err := a.openSource(ctx, f, cert, staging)
	if err != nil {
		err = a.finishKeyring(ctx, j, nil, err, reporter)
		return cmdutil.WithCopyExitCode(err)
	}
	defer closeSource()
	if node, ok := from.(*backup.Remote); ok {
		cmdutil.FollowAuthority(c, node.Client, f.cert, cert)
	}
	if err := trusted.keepLearnt(ctx); err != nil {
		return err
	}
	j.From = from
	r, err := a.runJob(ctx, j, reporter)
	if err != nil {
		return err
	}
	a.BackupNotes().Write(j.NewNote(ctx, r, reporter.place, reporter.label))
	reporter.reportEnd(a.WithUnlockedKeys(ctx, c), r.Last.Seqno)
	return a.printRun(f, target, r, isNew)
}

func (a app) runJob(ctx context.Context, j *backup.Job, reporter *reporter) (*backup.Result,
	error) {
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	r, err := j.Run(ctx)
	err = a.finishKeyring(ctx, j, r, err, reporter)
	if r != nil {
		a.Warn(r.Warnings...)
	}
	if err != nil && r != nil && r.Chunks > 0 {
		err = fmt.Errorf("%w (%s copied before; the next run continues after them)", err,
			escape.Plural(r.Chunks, "chunk was", "chunks were"))
	}
	return r, cmdutil.WithCopyExitCode(err)
}

func (a app) printRun(f *runFlags, target string, r *backup.Result, isNew bool) error {
	now := time.Now()
	out := &runReport{
		target, isNew, r.Last.String(), r.Root.Hex(), r.ChunksEnd, r.Chunks, r.Bytes, r.Snapshot,
		r.Waiting, r.Models, r.Newest.Seqno, snapshotWarning(r), newLagView(&r.Lag),
		newKeyringView(r.Keyring),
	}
	err := a.Print(out, func(w io.Writer) {
		out.writeText(w)
		writeLag(w, &r.Lag, now)
		writeSnapshot(w, r)
	})
	return errors.Join(err, f.limits.checkLag(&r.Lag, now))
}

// openSource opens the files to copy.
func (a app) openSource(ctx context.Context, f *runFlags, cert []byte,
	staging string) (from backup.Source, closeSource func(), err error) {
	if len(f.ledger) > 0 {
		folders, err := backup.OpenFolders(f.ledger, f.snapshots)
		if err != nil {
			return nil, nil, err
		}
		folders.NodeSignatures, folders.ModelDirs = f.target.nodeSignatures, f.models
		if len(f.models) == 0 {
			folders.ModelDirs = []string{config.ModelsBeside(f.ledger[0])}
		}
		if folders.KeyringDirs = f.keyring; len(f.keyring) == 0 {
			folders.KeyringDirs = []string{config.KeyringBeside(f.ledger[0])}
		}
		return folders, func() {}, folders.VerifyNewestChunk(staging, cert)
	}
	if f.url == "" {
		return nil, nil, cmdutil.Usagef("say what to copy: --ledger DIR of a node, or --url of one")
	}
	o := client.Options{
		URL: f.url, ServiceCert: cert, Retry: cmdutil.PrimaryWaitTimeout,
		RetryBusy: cmdutil.BusyWaitTimeout, Progress: cmdutil.TransferPrinter(a.Err),
	}
	o.URL = backup.PreferCurrent(ctx, o)
	c, err := client.New(o)
	if err != nil {
		return nil, nil, err
	}
	return &backup.Remote{Client: c}, c.Close, nil
}

// A line of progress is due after progressStep bytes, or on a thin link after progressInterval.
const (
	progressStep     = 64 << 20
	progressInterval = 10 * time.Second
)

func (a app) progressPrinter(verb string) func(backup.Progress) {
	next, printedAt := int64(progressStep), time.Now()
	return func(p backup.Progress) {
		if p.Bytes < next && time.Since(printedAt) < progressInterval {
			return
		}
		next, printedAt = p.Bytes+progressStep, time.Now()
		of := ""
		if p.Target > 0 {
			of = fmt.Sprintf(" of %d", p.Target)
		}
		fmt.Fprintf(a.Err, "%s %d MiB in %s, up to seqno %d%s\n", verb, p.Bytes>>20,
			escape.Plural(p.Chunks, "chunk", "chunks"), p.Seqno, of)
	}
}

// runReport is the output of backup run.
type runReport struct {
	Place     string       `json:"place"`
	IsNew     bool         `json:"place_was_empty,omitempty"`
	Last      string       `json:"last"`
	Root      string       `json:"root"`
	ChunksEnd ledger.Seqno `json:"complete_files_to"`
	Chunks    int          `json:"chunks_copied"`
	Bytes     int64        `json:"bytes_copied"`
	Snapshot  string       `json:"snapshot_copied,omitempty"`
	Waiting   string       `json:"snapshot_waiting,omitempty"`
	Models    []string     `json:"models_copied,omitempty"`
	Newest    ledger.Seqno `json:"newest_snapshot"` // 0: none
	Warning   string       `json:"snapshot_warning,omitempty"`
	lagView
	keyringView
}

func (r *runReport) writeText(w io.Writer) {
	fmt.Fprintf(w, "the backup reaches %s: %s copied, %d bytes\n  root %s\n", r.Last,
		escape.Plural(r.Chunks, "chunk", "chunks"), r.Bytes, r.Root)
	if r.IsNew {
		fmt.Fprintln(w, "  its place was empty, so this backup is new")
	}
	if r.Snapshot != "" {
		fmt.Fprintf(w, "  copied %s\n", r.Snapshot)
	}
	for _, name := range r.Models {
		fmt.Fprintf(w, "  copied the model %.64s\n", name)
	}
	r.writeKeyrings(w)
	if r.Waiting != "" {
		fmt.Fprintf(w, "  %s is not copied yet: its evidence is in no complete ledger file\n", r.Waiting)
	}
}

// verifyFlags are the flags of the commands that read a backup.
type verifyFlags struct {
	target        targetFlags
	cert, atLeast string
	// pacer is nil at full speed.
	pacer *backup.Pacer
}

func (f *verifyFlags) addFlags(c *cobra.Command, env func(string) string) {
	f.target.addFlags(c, env, &f.cert)
	c.Flags().StringVar(&f.atLeast, "at-least", "",
		"what is known to be committed: "+cmdutil.AtLeastValues+". The backup must hold its newest transaction. The default is the end of your last run there; none does without")
	cmdutil.UseProfile(c)
}

func (a app) verifyCmd() *cobra.Command {
	var f verifyFlags
	var scrub scrubFlags
	c := &cobra.Command{
		Use:   "verify PLACE",
		Short: "Read a backup and audit all of it",
		Long: "Verifies every digest and signature of the ledger from the first entry on, and every snapshot, and compares them with\n" +
			"backup.json. A backup whose last files are missing is refused. Exit code 4 means that the backup was altered or is\n" +
			"incomplete. PLACE may also be the folder of a follower, whose ledger must then reach to the root that it remembers.\n\n" +
			"It lists each damaged or missing file with its cost, and notes it in the backup's damage.json for backup run and backup\n" +
			"serve. With --repair-from it replaces such a file by a verified one, and moves the old bytes to the folder damaged.\n" +
			"With --every it stays, and reads the backup again and again, slowly.\n\n" +
			"Anybody who can write to the backup can replace all of it by an older state. So it must reach as far as after your\n" +
			"last backup run. If another user or machine runs the backup, give --at-least the last transaction that it printed.\n\n" + targetHelp,
		Example: "  concordat backup verify /mnt/backup --service-cert service_cert.pem --at-least 2.4711\n" +
			"  concordat backup verify /mnt/backup --every 24h --repair-from https://127.0.0.1:8000 --repair-from follower",
		Args: cmdutil.ExactArgs(1, "the location of the backup"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := scrub.validate(c, args[0]); err != nil {
				return err
			}
			if scrub.every > 0 {
				a.DetachOutput()
			}
			return a.scrubBackup(c.Context(), &f, &scrub, args[0])
		},
	}
	scrub.addFlags(c)
	cmdutil.AddReaderFlag(c)
	f.addFlags(c, a.Env)
	return c
}

// verifyTarget audits a backup, or a follower's folder.
func verifyTarget(ctx context.Context, k *backup.Check, target string) (*backup.Verdict, error) {
	if !memdir.IsFollowerDir(target) {
		return k.Verify(ctx)
	}
	var v *backup.Verdict
	done := make(chan error, 1)
	go func() { // the audit cannot be interrupted, and writes nothing
		var err error
		v, err = memdir.Verify(target, k)
		done <- err
	}()
	select {
	case err := <-done:
		return v, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (a app) restoreCmd() *cobra.Command {
	var f verifyFlags
	c := &cobra.Command{
		Use:   "restore PLACE DIR",
		Short: "Restore a backup, to recover the service from it",
		Long: "Writes DIR/ledger, DIR/snapshots, DIR/models, DIR/keyring and DIR/service_cert.pem, each file after it was audited.\n" +
			"service_cert.pem is written last: if it exists, a recovery can begin. After an interruption, run the same command again.\n\n" +
			"Of a damaged backup it restores all that verifies, and the exit code is 4. The output and DIR/missing.txt then say what\n" +
			"is missing, and what a recovery keeps.\n\n" + targetHelp,
		Example: "  concordat backup restore /mnt/backup restored --service-cert service_cert.pem",
		Args:    cmdutil.ExactArgs(2, "the location of the backup and a folder"),
		RunE: func(c *cobra.Command, args []string) error {
			if memdir.IsFollowerDir(args[0]) {
				return cmdutil.Usagef("%s is a follower's folder, which needs no restoring: check it with backup verify, and copy its ledger and service_cert.pem, and its keyring if it has one", args[0])
			}
			return a.runVerification(c.Context(), &f, args[0],
				func(ctx context.Context, k *backup.Check) (*verifyReport, error) {
					v, err := k.Restore(ctx, args[1])
					if v != nil && !v.Recoverable.IsZero() {
						a.BackupNotes().Write(k.NewRestoreNote(v, args[1]))
					}
					return newVerifyReport(args[0], args[1], v), err
				})
		},
	}
	f.addFlags(c, a.Env)
	return c
}

func (a app) runVerification(ctx context.Context, f *verifyFlags, target string,
	verify func(context.Context, *backup.Check) (*verifyReport, error)) error {
	atLeast, err := cmdutil.ReadAtLeastID(f.atLeast)
	var lastRun *backup.Note // read before the backup, which a run may extend meanwhile
	if f.atLeast == "" {
		lastRun, err = a.BackupNotes().Find(f.target.locate(target))
	}
	if err != nil {
		return err
	}
	from, err := f.target.OpenStore(a.App, target, false)
	if err != nil {
		return err
	}
	cert, err := cmdutil.ReadServiceCert(f.cert)
	if err != nil {
		return err
	}
	staging, err := f.target.makeStagingDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(staging)
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	out, err := verify(ctx, &backup.Check{
		From: from, Staging: staging, ServiceCert: cert, NodeSignatures: f.target.nodeSignatures,
		AtLeast: atLeast, OnProgress: a.progressPrinter("verified"), Pacer: f.pacer,
	})
	if err == nil {
		err = lastRun.CheckReached(out.verdict)
	}
	if err == nil || out != nil && !out.Valid {
		a.Warn(out.verdict.Warnings...)
		err = errors.Join(err, a.Print(out, out.writeText))
	}
	return cmdutil.WithCopyExitCode(err)
}

// verifyReport is the output of backup verify and backup restore.
type verifyReport struct {
	Place       string          `json:"place"`
	Valid       bool            `json:"valid"`
	Folder      string          `json:"restored_to,omitempty"`
	Last        string          `json:"last"`
	Root        string          `json:"root"`
	Chunks      int             `json:"chunks"`
	Bytes       int64           `json:"bytes"`
	Entries     ledger.Seqno    `json:"entries"`
	Snapshots   []string        `json:"snapshots"`
	Models      []string        `json:"models,omitempty"`
	Unproven    []string        `json:"snapshots_unproven,omitempty"`
	Recoverable string          `json:"recoverable_to,omitempty"`
	Damage      []backup.Damage `json:"damage,omitempty"`
	Repaired    []string        `json:"repaired,omitempty"`
	Keyrings    []keyring.Name  `json:"keyrings,omitempty"`
	Expired     []keyring.Name  `json:"keyrings_expired,omitempty"`

	verdict *backup.Verdict
}

func newVerifyReport(target, folder string, v *backup.Verdict) *verifyReport {
	if v == nil {
		return nil
	}
	return &verifyReport{
		target, len(v.Damage) == 0, folder, v.Last.String(), v.Root.Hex(), v.Chunks, v.Bytes,
		v.Entries, append([]string{}, v.Snapshots...), v.Models, v.Unproven,
		cmdutil.FormatTxID(v.Recoverable), v.Damage, v.Repaired, v.Keyrings, v.ExpiredKeyrings, v,
	}
}

func (c *verifyReport) writeText(w io.Writer) {
	for _, name := range c.Repaired {
		fmt.Fprintf(w, "repaired %s\n", name)
	}
	if c.Valid {
		c.writeContent(w)
	} else {
		c.writeDamage(w)
	}
	for _, name := range c.Models {
		fmt.Fprintf(w, "  model %.64s\n", name)
	}
	c.writeKeyrings(w)
	if c.Folder != "" && c.Recoverable != "" {
		fmt.Fprintf(w,
			"restored to %s: audit its folder ledger with `concordat ledger verify`, or recover the service from it by following %s\n",
			c.Folder, docref.Cite("RECOVER.md#recover-by-hand"))
	}
}

func (c *verifyReport) writeDamage(w io.Writer) {
	fmt.Fprintf(w, "the backup is DAMAGED: only %s and %s verify\n",
		escape.Plural(c.Chunks, "chunk", "chunks"),
		escape.Plural(len(c.Snapshots), "snapshot", "snapshots"))
	for _, d := range c.Damage {
		fmt.Fprintf(w, "  %s\n", d)
	}
	for _, name := range c.Unproven {
		fmt.Fprintf(w, "  %s has a good receipt, but the chunk with its evidence is lost\n", name)
	}
	fmt.Fprintf(w, "  %s\n", c.verdict.Outcome())
}

func (c *verifyReport) writeContent(w io.Writer) {
	fmt.Fprintf(w, "the backup is valid: %s in %s, up to %s, and %s; %d bytes\n  root %s\n",
		escape.Plural(c.Entries, "entry", "entries"), escape.Plural(c.Chunks, "chunk", "chunks"),
		c.Last, escape.Plural(len(c.Snapshots), "snapshot", "snapshots"), c.Bytes, c.Root)
}
