// restore.go is for the commands that read copies of a ledger before a recovery.

package cmdutil

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/node/tools/recover/recoveryplan"
	"concordat/node/tools/recover/restore"
)

// AddKeyringLossFlag declares the flag with which a recovery may lack the keyring.
func AddKeyringLossFlag(c *cobra.Command, acceptsLoss *bool) {
	c.Flags().BoolVar(acceptsLoss, "accept-keyring-loss", false,
		"go on although no copy has the keyring; sealed data is then unreadable")
}

// WithRestoreExitCode adds the exit code to an error that package restore has of its own.
func WithRestoreExitCode(err error) error {
	if errors.Is(err, restore.ErrLaterService) || errors.Is(err, recoveryplan.ErrUnsafe) {
		return Refused(err)
	}
	return err
}

// surveyInterval is the time between two lines about a long survey.
const surveyInterval = 2 * time.Second

// SurveyPrinter returns a function that tells how far the reading of a copy is.
func (a *App) SurveyPrinter() func(string, ledger.Seqno, ledger.Seqno) {
	lastPrinted := time.Now()
	return func(copy string, done, target ledger.Seqno) {
		if time.Since(lastPrinted) < surveyInterval {
			return
		}
		lastPrinted = time.Now()
		fmt.Fprintf(a.Err, "reading %s: %d of %d\n", copy, done, target)
	}
}

// WriteRecoverySteps tells what follows a prepared recovery. newCode has the digests of --new-code.
func WriteRecoverySteps(w io.Writer, r *restore.Recovery, newCode []string) {
	var flags strings.Builder
	for _, digest := range newCode {
		flags.WriteString(" --new-code " + digest)
	}
	fmt.Fprintf(w, "the recovery keeps all transactions up to %s\n\n"+
		"next, while the node runs, each member in the folder of its keys:\n"+
		"  concordat recover approve BACKUP --url https://%s%s\n"+
		"and then each other organisation:\n  concordat up  # or, with servers: concordat systemd export\n\n", r.Best.LastSigned, r.Folder.At.RPC,
		&flags)
	if len(newCode) > 0 {
		fmt.Fprint(w, "each member should first compare that digest with its own build of the new code\n\n")
	}
}
