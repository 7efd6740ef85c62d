package gov

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/ledger/base/escape"
	"concordat/node/tools/cli/cmdutil"
)

const (
	// completionTimeout is how long a shell waits for the service's list of ids.
	completionTimeout = 2 * time.Second
	// maxCompletions is how many proposals a shell shows: each takes a request.
	maxCompletions = 20
)

// idCompletion offers ids that the service lists. Without a response, a shell shows nothing.
func idCompletion(list func(context.Context) ([]idCandidate, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		if c.Root().PersistentPreRunE(c, nil) != nil { // applies the profile, as for a run
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
		defer cancel()
		found, _ := list(ctx)
		return mapSlice(found, func(p idCandidate) string {
				return p.id + "\t" + escape.Line(p.description)
			}),
			cobra.ShellCompDirectiveNoFileComp
	}
}

// proposalCompletion offers the ids of proposals with their titles: all of them, or only open ones.
func proposalCompletion(f *cmdutil.ServiceFlags, open bool) cobra.CompletionFunc {
	offer := idCompletion(func(ctx context.Context) (found []idCandidate, err error) {
		service, err := f.Connect()
		if err != nil {
			return nil, err
		}
		list, err := service.Proposals(ctx)
		for _, p := range list {
			if open && p.State != "Open" || len(found) == maxCompletions {
				continue
			}
			text, err := service.Actions(ctx, p.ID)
			if err != nil {
				return found, err
			}
			titles := mapSlice(action.Describe(text), func(s action.Step) string { return s.Title })
			found = append(found, idCandidate{p.ID, p.State + ": " + strings.Join(titles, "; ")})
		}
		return found, err
	})
	return func(c *cobra.Command, args []string, start string) ([]string,
		cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return offer(c, args, start)
	}
}
