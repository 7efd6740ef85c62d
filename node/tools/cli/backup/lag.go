package backup

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/certs"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/recover/backup"
)

// lagLimits bound how much a backup may lack after a run. A negative value is no limit.
type lagLimits struct {
	maxMissing int64
	maxAge     time.Duration
}

func (l *lagLimits) addFlags(c *cobra.Command) {
	c.Flags().Int64Var(&l.maxMissing, "max-missing", -1,
		"exit with code 5 if the backup lacks more committed transactions than this, signatures included (default: no limit)")
	c.Flags().DurationVar(&l.maxAge, "max-age", -1,
		"exit with code 5 if the backup lacks a committed transaction that is older than this, for instance 24h (default: no limit)")
	for _, name := range []string{"max-missing", "max-age"} {
		c.Flags().Lookup(name).DefValue = "0" // so that the help does not print -1
	}
}

func (l *lagLimits) validate(c *cobra.Command) error {
	for flag, negative := range map[string]bool{
		"max-missing": l.maxMissing < 0, "max-age": l.maxAge < 0,
	} {
		if c.Flags().Changed(flag) && negative {
			return cmdutil.Usagef("--%s %s: want 0 or more", flag, c.Flag(flag).Value)
		}
	}
	return nil
}

// checkLag returns an error if a backup lacks more than it may, or if that is unknown. Without
// limits it may lack only what was committed during the run.
func (l *lagLimits) checkLag(lag *backup.Lag, now time.Time) error {
	age, known := lag.Age(now)
	switch {
	case lag.TailErr != nil:
		return cmdutil.Behind(fmt.Errorf("cannot tell what the backup lacks: %w", lag.TailErr))
	case l.maxMissing < 0 && l.maxAge < 0 && lag.CopyErr != nil:
		return cmdutil.Behind(fmt.Errorf("the backup lacks the newest transactions, and a recovery from it undoes what members decided in them: %w", lag.CopyErr))
	case l.maxMissing >= 0 && lag.Missing > ledger.Seqno(l.maxMissing):
		return cmdutil.Behind(fmt.Errorf("the backup lacks %s, and --max-missing allows %d",
			escape.Plural(lag.Missing, "committed transaction", "committed transactions"),
			l.maxMissing))
	case l.maxAge >= 0 && !known:
		return cmdutil.Behind(fmt.Errorf(
			"the backup lacks %s, whose age the ledger does not say: use --max-missing",
			escape.Plural(lag.Missing, "transaction", "transactions")))
	case l.maxAge >= 0 && age > l.maxAge:
		return cmdutil.Behind(fmt.Errorf("the backup lacks a committed transaction that was signed %s ago, and --max-age allows %s", certs.FormatDuration(age), l.maxAge))
	}
	return nil
}

// lagRemedy returns advice on how to copy the missing transactions.
func lagRemedy(lag *backup.Lag) string {
	if lag.CopyErr == nil {
		return ": they came during this run, and the next one copies them"
	}
	return ": " + lag.CopyErr.Error()
}

// lagView is the JSON form of a lag.
type lagView struct {
	Missing *ledger.Seqno `json:"missing_transactions"` // null: unknown
	Last    string        `json:"missing_to,omitempty"`
	Since   string        `json:"missing_since,omitempty"`
	Newest  string        `json:"last_signed_at,omitempty"`
}

func newLagView(lag *backup.Lag) lagView {
	b := lagView{Since: formatTime(lag.Since), Newest: formatTime(lag.Newest)}
	if lag.TailErr == nil {
		b.Missing = &lag.Missing
	}
	if lag.Missing > 0 {
		b.Last = lag.Last.String()
	}
	return b
}

// writeLag prints a lag as text.
func writeLag(w io.Writer, lag *backup.Lag, now time.Time) {
	if !lag.Newest.IsZero() {
		fmt.Fprintf(w, "  its newest transaction was signed %s ago, at %s\n",
			certs.FormatDuration(now.Sub(lag.Newest)), formatTime(lag.Newest))
	}
	switch {
	case lag.TailErr != nil:
		fmt.Fprintf(w, "  cannot tell what it lacks: %v\n", lag.TailErr)
	case lag.Missing == 0:
		fmt.Fprintln(w, "  no committed transaction is missing")
	default:
		since := ""
		if !lag.Since.IsZero() {
			since = fmt.Sprintf(", the oldest signed %s ago",
				certs.FormatDuration(now.Sub(lag.Since)))
		}
		fmt.Fprintf(w, "  %s NOT in it, up to %s%s%s\n",
			escape.Plural(lag.Missing, "committed transaction is", "committed transactions are"),
			lag.Last, since, lagRemedy(lag))
	}
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.RFC3339)
}

// snapshotWarning says why a backup has no recent snapshot and what to do, "" if it has one.
func snapshotWarning(r *backup.Result) string {
	problem := "it has NO snapshot, so a recovery needs every ledger file"
	if r.Newest.Seqno > 0 {
		problem = fmt.Sprintf("its newest snapshot, of %d, is NOT recent", r.Newest.Seqno)
	}
	switch {
	case r.Newest.Seqno > 0 && r.Missed == "":
		return ""
	case r.Missed != "":
		return problem + ": the source lacks " + r.Missed + ". With --ledger, name --snapshots too. Give each node snapshots.backup_fetch.enabled and a files_cleanup.max_snapshots of 2 or more. For one now, " + snapshotVotes
	case r.Waiting != "":
		return problem + ": the evidence of " + r.Waiting + " is not in it yet: run the backup again"
	}
	return problem + ": the source has none. Set snapshots.time_interval on each node. For one now, " + snapshotVotes
}

const snapshotVotes = "members vote for `concordat gov new trigger_snapshot`; then run the backup again"

// writeSnapshot prints the last line of a run.
func writeSnapshot(w io.Writer, r *backup.Result) {
	if warning := snapshotWarning(r); warning != "" {
		fmt.Fprintf(w, "  %s\n", warning)
		return
	}
	fmt.Fprintf(w, "  its newest snapshot is of the state after entry %d. "+
		"To check all of the backup, run `concordat backup verify`\n", r.Newest.Seqno)
}
