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
	// askingLimit is how long a shell waits for the service's list of ids.
	askingLimit = 2 * time.Second
	// maxOffered is how many proposals a shell shows: each takes a request.
	maxOffered = 20
)

// asking offers ids that the service lists. Without an answer, a shell shows nothing.
func asking(list func(context.Context) ([]person, error)) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(context.Background(), askingLimit)
		defer cancel()
		found, _ := list(ctx)
		return each(found, func(p person) string { return p.id + "\t" + escape.Line(p.about) }),
			cobra.ShellCompDirectiveNoFileComp
	}
}

// proposals offers the ids of proposals with their titles: all of them, or only open ones.
func proposals(f *cmdutil.Service, open bool) cobra.CompletionFunc {
	offer := asking(func(ctx context.Context) (found []person, err error) {
		service, err := f.Connect()
		if err != nil {
			return nil, err
		}
		list, err := service.Proposals(ctx)
		for _, p := range list {
			if open && p.State != "Open" || len(found) == maxOffered {
				continue
			}
			text, err := service.Actions(ctx, p.ID)
			if err != nil {
				return found, err
			}
			titles := each(action.Read(text), func(s action.Step) string { return s.Title })
			found = append(found, person{p.ID, p.State + ": " + strings.Join(titles, "; ")})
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
