package gov

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/review"
)

// confirmYes shows the serious warnings before a ballot that may count as yes, and has the member
// accept each danger by its name.
func (a app) confirmYes(ctx context.Context, f *memberFlags, member, id, ballot string) error {
	if client.ReadBallot(ballot) == client.VoteNo {
		return nil
	}
	warnings, err := fetchSerious(ctx, f, id)
	switch {
	case errors.Is(err, client.ErrNotSigned):
		return cmdutil.Refused(err)
	case err != nil && f.prepare == "" && !slices.Contains(f.memory.Accepted, review.Unverified):
		return fmt.Errorf("the proposal could not be read: %w (--accept %s votes without reading it)",
			err, review.Unverified)
	case err != nil: // a gateway may pass on only ballots, and --prepare needs no service
		warnings = []client.Warning{{Code: review.Unverified,
			Text: "The proposal could not be read: " + err.Error()}}
	}
	review.WriteWarnings(a.Err, warnings)
	return f.memory.AcceptDangers(ctx, a.App, member, warnings)
}

// fetchSerious returns the serious warnings about a proposal. A member who would vote without them
// waits only briefly, so that no flood of reads can hold up an expulsion.
func fetchSerious(ctx context.Context, f *memberFlags, id string) ([]client.Warning, error) {
	service, err := f.Connect()
	if err != nil {
		return nil, err
	}
	defer service.Close()
	if slices.Contains(f.memory.Accepted, review.Unverified) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, review.MaxWarningWait)
		defer cancel()
	}
	return review.FetchSerious(ctx, service, id)
}

// refusedIfNotSigned gives a text that fails verification the exit code for that.
func refusedIfNotSigned(err error) error {
	if errors.Is(err, client.ErrNotSigned) {
		return cmdutil.Refused(err)
	}
	return err
}
