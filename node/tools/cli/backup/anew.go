// anew.go refuses to begin a new backup where an earlier one is gone, as when its disk is not
// mounted.

package backup

import (
	"context"
	"fmt"
	"net/url"
	"strconv"

	"concordat/node/tools/cli/cmdutil"
)

// checkEmptyPlace tells the nodes that a run has found nothing. It returns an error if a node or
// this user knows of an earlier run: nodes forget that in a power cut, after which a disk is most
// likely to be missing. A job has a user of its own, so the nodes tell it of its retirement.
func (a app) checkEmptyPlace(ctx context.Context, r *reporter, target string) error {
	hasRun := a.BackupNotes().HasRun(r.place, r.label)
	query := url.Values{"empty": {"true"}, "has_run": {strconv.FormatBool(hasRun)}}
	if !r.reportJob(ctx, query) && (!hasRun || r.isRetired(ctx)) {
		return nil
	}
	return cmdutil.Behind(fmt.Errorf("the backup at %s is gone, and nothing was written. Mount its disk, or bring its files back. To begin a new backup there, first run `concordat backup retire %s`, with the same --label and store as this run", target, cmdutil.ShellWord(target)))
}
