// checklist.go is the part of `concordat doctor` that runs in a member's folder.

package operate

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/operate/doctor"
	"concordat/node/tools/operate/health"
)

// checklistFlags say which misses fail the command.
type checklistFlags struct {
	strict bool
	except []string
}

func (f *checklistFlags) addFlags(c *cobra.Command) {
	c.Flags().BoolVar(&f.strict, "strict", false, "exit with 3 if the production checklist has a miss")
	c.Flags().StringSliceVar(&f.except, "except", nil,
		"rows of the checklist whose misses --strict accepts, separated by commas, such as platform")
}

func (f *checklistFlags) validate(hasChecklist bool) error {
	rows := health.ChecklistRows()
	for _, row := range f.except {
		if !slices.Contains(rows, row) {
			return cmdutil.Usagef("--except %q: want one of %s", row, strings.Join(rows, ", "))
		}
	}
	if f.strict && !hasChecklist {
		return cmdutil.Usagef("--strict needs the checklist: run the command without --config, in the folder of a member who has joined a service")
	}
	return nil
}

// judge returns an error if the flags let one of the misses fail the command.
func (f *checklistFlags) judge(checks []health.Check) error {
	if err := doctor.Judge(checks, f.except); err != nil && f.strict {
		return cmdutil.NotReady(err)
	}
	return nil
}

// findMember returns the profile of the working folder, if its member has a service and may be
// used. Otherwise the command examines only the machine.
func (p Doctor) findMember() *profile.Profile {
	own, _ := profile.ReadFolder(".")
	if own == nil || len(own.URLs) == 0 || own.MemberCert == "" ||
		p.ProfileStore().CheckFolder(".", own) != nil {
		return nil
	}
	return own
}

// runChecklist observes the service as `concordat status` does.
func (p Doctor) runChecklist(ctx context.Context, own *profile.Profile) []health.Check {
	r := statusRunner{
		App: p.App, memberCert: own.MemberCert, memory: p.FollowerDir(own), profile: own,
	}
	r.service.Cert = own.ServiceCert
	r.service.URL = strings.Join(cmdutil.LearnURLs(ctx, p.Err, own), ",")
	facts := &health.Facts{}
	if target, err := r.loadTarget(ctx); err == nil { // else the checklist points to `status`
		if observed, err := health.Observe(ctx, target); err == nil {
			facts = observed
		}
	}
	return doctor.RunChecklist(facts, own, r.memory)
}

func writeChecklist(w io.Writer, checks []health.Check) {
	if len(checks) > 0 {
		fmt.Fprintln(w, "\nThe production checklist:")
	}
	for _, c := range checks {
		fmt.Fprintf(w, "%-12s %-10s %s\n", c.Verdict, c.Row, c.Message)
		if c.Remedy != "" {
			fmt.Fprintf(w, "%23s %s\n", "run:", c.Remedy)
		}
	}
}
