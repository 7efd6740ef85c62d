// watch.go has what a follower does for its organisation: the flags of its memory and alerts, and
// the commands that tell how it is doing and acknowledge what it found.

package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/witness"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/recover/backup"
)

type watchFlags struct {
	signer cmdutil.SignerFlags
	follow.WatchOptions
}

func (f *watchFlags) addFlags(c *cobra.Command) {
	f.signer.AddFlags(c)
	cmdutil.AddReaderFlag(c)
	c.Flags().StringVar((*string)(&f.KeyFile), "follower-key", "",
		"the follower's own private key, which takes the place of the member's once the member has named it (default: DIR_privk.pem, beside the folder)")
	c.Flags().StringArrayVar(&f.Exchanges, "roots", nil,
		"shared folder in which followers exchange their roots, or the address of another one's root; may be repeated")
	c.Flags().DurationVar(&f.Interval, "remember-every", time.Second,
		"time between two roots in the memory, each with a signature of the member, and between two exchanges")
	c.Flags().DurationVar(&f.AlertTimeout, "alert-after", 30*time.Second,
		"how long the service may have no primary, and the follower may lag")
}

// findKeys completes the flags for the follower in dir. With a key of its own it leaves the
// profile's voting key unread, and starts without a person.
func (f *watchFlags) findKeys(c *cobra.Command, dir string) error {
	if f.KeyFile != "" && f.signer.MemberCert == "" {
		return cmdutil.Usagef("--member-cert is missing: name the certificate of the member whose follower this is")
	}
	f.KeyFile = cmp.Or(f.KeyFile, followerkeys.FileOf(dir))
	f.VotingKeyIsAbsent = f.signer.ForgetAbsentKey(c)
	if f.KeyFile.Exists() {
		f.LoadVotingKey = f.signer.DeferKey(c)
	}
	return nil
}

// loadWatchOptions checks the flags, and reads the member's files.
func (a app) loadWatchOptions(f *watchFlags,
	files credential.Reader) (o follow.WatchOptions, err error) {
	o = f.WatchOptions
	o.Registry = a.FollowerRegistry()
	for _, location := range o.Exchanges {
		u, err := url.Parse(location)
		if strings.Contains(location, "://") &&
			(err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
			return o, cmdutil.Usagef("--roots: want a folder, or an address that begins with http:// or https://")
		}
	}
	switch {
	case o.Interval <= 0 || o.AlertTimeout <= 0:
		return o, cmdutil.Usagef("--remember-every and --alert-after: want more than 0")
	case f.signer.MemberCert != "":
		o.Operator = founding.ReadOperatorID(filepath.Dir(f.signer.MemberCert))
		o.Member, err = f.signer.LoadMember(&cmdutil.ServiceFlags{Credentials: files})
	case !f.signer.IsManual():
		err = cmdutil.Usagef("--member-cert is missing: name the certificate of the member who signs")
	}
	return o, err
}

func (a app) statusCmd() *cobra.Command {
	var maxAge time.Duration
	var wait waitFlags
	c := &cobra.Command{
		Use:   "status [DIR]",
		Short: "Show a follower's status and alerts, with an exit code for cron",
		Long: "Prints how far the follower in DIR has come, what other followers' roots showed, and its alerts. It only reads.\n" +
			"Without DIR it takes the folder in CONCORDAT_MEMORY, or else the follower of the profile.\n\n" +
			"Exit code 4: a fork, a service that lacks verified transactions, or weaker evidence. Exit code 5: the follower lags, or\n" +
			"does not run. Exit code 3: any other alert but `recovered`.",
		Example: "  concordat follow status copy",
		Args:    cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			dir, err := a.findFolder(c, args)
			if err != nil {
				return err
			}
			if err := wait.waitRunning(c.Context(), dir); err != nil {
				return err
			}
			if err := wait.waitReached(c.Context(), dir); err != nil {
				return err
			}
			return a.printStatus(c.Context(), dir, maxAge, wait.running)
		},
	}
	cmdutil.UseProfile(c)
	c.Flags().DurationVar(&maxAge, "max-age", memdir.MaxStatusAge,
		"how long ago the follower may have run last; for one that cron starts with --once")
	wait.addFlags(c)
	return c
}

// fetchStatus returns the status of the follower that a folder stands for.
func fetchStatus(ctx context.Context, dir string) (*memdir.Status, error) {
	s, err := memdir.Of(dir).FetchStatus(ctx)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, cmdutil.Behind(fmt.Errorf("no follower has run in %s: name the folder of its --into", dir))
	case errors.Is(err, memdir.ErrSilent):
		return nil, cmdutil.Behind(fmt.Errorf("%w: start it, or open that port to this machine", err))
	}
	return s, err
}

// printStatus with isOwnHealth lets no alert fail that only asks something of the member.
func (a app) printStatus(ctx context.Context, dir string, maxAge time.Duration,
	isOwnHealth bool) error {
	s, err := fetchStatus(ctx, dir)
	if err == nil && s.SignsWith == "" { // 0.5.0 stored a status without stray keyrings
		files := backup.KeyringDirs{filepath.Join(dir, "keyring")}
		s.StrayKeyrings, err = files.RetainedKeyrings(ctx)
	}
	if err != nil {
		return err
	}
	if err := a.Print(s, func(w io.Writer) { writeStatus(w, s) }); err != nil {
		return err
	}
	has := func(is func(alert.Kind) bool) bool {
		return slices.ContainsFunc(s.Alerts, func(a alert.Alert) bool { return is(a.Kind) })
	}
	errAlerts := errors.New("the follower has " + escape.Plural(len(s.Alerts), "alert", "alerts"))
	switch {
	case has(alert.Kind.IsCritical):
		return cmdutil.Refused(errAlerts)
	case s.IsStale(time.Now(), maxAge):
		return cmdutil.Behind(fmt.Errorf("the follower does not run: it last wrote at %s; start it again",
			s.At.UTC().Format(time.RFC3339)))
	case has(func(k alert.Kind) bool { return k == alert.Lag }):
		return cmdutil.Behind(errAlerts)
	case has(func(k alert.Kind) bool { return !isOwnHealth || k == alert.Trouble }):
		return cmdutil.NotReady(errAlerts)
	}
	return nil
}

func (a app) acknowledgeCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "acknowledge DIR TRANSACTION_ID",
		Short: "Acknowledge the alert about a recovery or about discrepancies",
		Long: "Records in DIR/memory that your organisation knows of all that the service did without the members' decision, up to\n" +
			"the transaction that the alert names. The alert ends at the follower's next step, and begins again with the next\n" +
			"discrepancy. The ledger and the feed keep them all.\n\n" +
			"With the transaction that the alert `recovered` names, it ends that alert until the next recovery.",
		Example: "  concordat follow acknowledge copy 2.4711",
		Args:    cmdutil.ExactArgs(2, "the follower's folder and the transaction that its alert names"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := memdir.Of(args[0]).Refresh(c.Context()); err != nil {
				return err
			}
			return a.acknowledge(args[0], args[1])
		},
	}
}

func (a app) acknowledge(dir, transaction string) error {
	id, err := ledger.ParseTxID(transaction)
	if err != nil {
		return cmdutil.Usagef("%q: %w", transaction, err)
	}
	found, err := memdir.Of(dir).AcknowledgeRecovery(id)
	switch {
	case errors.Is(err, memdir.ErrNoSuchRecovery):
		return a.acknowledgeDiscrepancies(dir, id)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("no follower has run in %s: name the folder of its --into", dir)
	case err != nil:
		return err
	}
	return a.Print(found, func(w io.Writer) {
		fmt.Fprintf(w, "acknowledged the recovery at %s: the alert ends at the follower's next step\n", id)
	})
}

func (a app) acknowledgeDiscrepancies(dir string, id ledger.TxID) error {
	found, err := memdir.Of(dir).Acknowledge(id)
	if err != nil {
		return err
	}
	return a.Print(found, func(w io.Writer) {
		fmt.Fprintf(w, "acknowledged %s, up to %s: the alert ends at the follower's next step\n",
			escape.Plural(found.Count, "discrepancy", "discrepancies"), id)
	})
}

func writeStatus(w io.Writer, s *memdir.Status) {
	line := func(format string, args ...any) {
		fmt.Fprintln(w, escape.Line(fmt.Sprintf(format, args...)))
	}
	line("verified up to %s, remembered up to %s, %s to go", cmp.Or(s.Verified, "nothing"),
		cmp.Or(s.Remembered, "nothing"), escape.Plural(s.Lag, "transaction", "transactions"))
	switch s.SignsWith {
	case follow.SignsWithOwnKey:
		line("it signs with its own key, and needs no voting key")
	case follow.SignsWithVotingKey:
		line("it signs with the member's voting key")
	}
	if s.Keyring != nil {
		line("its newest file of the keyring is %s", s.Keyring)
	}
	for _, name := range s.StrayKeyrings {
		line("keyring/%s: %s", name, follow.StrayKeyringAdvice)
	}
	if s.Recorded > 0 {
		line("your root of %d is recorded on the ledger", s.Recorded)
	}
	for _, source := range s.Sources {
		line("source %s: %s", source.Name, cmp.Or(source.Fault, "committed "+cmp.Or(source.Commit, "nothing")))
	}
	if s.Recovery != "" {
		line("%s", s.Recovery)
	}
	for _, p := range s.Peers {
		line("%s", formatPeer(p))
	}
	for _, a := range s.AllAlerts() {
		line("ALERT %s, since %s: %s", a.Kind, a.Since.Format(time.RFC3339), a.Text)
	}
	if d := s.Discrepancies; d != nil {
		line("%s, the newest in %s", escape.Plural(d.Count, "discrepancy", "discrepancies"), d.Last)
	}
	if len(s.AllAlerts()) == 0 {
		line("no alerts")
	}
}

func formatPeer(p *memdir.Peer) string {
	who := p.From
	if p.Root != "" && p.Member != "" && p.Finding != witness.UnknownSigner {
		who = fmt.Sprintf("root %s of member %s", p.Root, cmdutil.ShortID(p.Member))
	}
	return fmt.Sprintf("%s: %s: %s", who, p.Finding, p.Text)
}
