package gov

import (
	"context"
	"errors"
	"slices"

	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/review"
)

// confirmYes shows the serious warnings before a ballot that may count as yes. At a terminal it
// also asks the member, if `gov diff` cannot show all of the proposal, or cannot verify it.
func (a app) confirmYes(ctx context.Context, f *memberFlags, id, ballot string) error {
	if client.ReadBallot(ballot) == client.VoteNo {
		return nil
	}
	if !a.CanPrompt() {
		f.ifConnected(func(service *client.Client) { review.WriteSerious(ctx, a.Err, service, id) })
		return nil
	}
	warnings, err := fetchSerious(ctx, f, id)
	switch {
	case errors.Is(err, client.ErrNotSigned):
		return cmdutil.Refused(err)
	case err != nil && f.prepare == "":
		return err
	case err != nil: // a request can be prepared without a service
		warnings = []client.Warning{{Code: review.Unverified,
			Text: "The proposal could not be read: " + err.Error()}}
	}
	review.WriteWarnings(a.Err, warnings)
	if slices.ContainsFunc(warnings, review.IsDoubt) && !a.Confirm(ctx,
		"You may not have seen all that you sign. Vote anyway?") {
		return errors.New("nothing was signed: `concordat gov show --full` prints all of the text")
	}
	return nil
}

func fetchSerious(ctx context.Context, f *memberFlags, id string) ([]client.Warning, error) {
	service, err := f.Connect()
	if err != nil {
		return nil, err
	}
	defer service.Close()
	return review.FetchSerious(ctx, service, id)
}

// refusedIfNotSigned gives a text that fails verification the exit code for that.
func refusedIfNotSigned(err error) error {
	if errors.Is(err, client.ErrNotSigned) {
		return cmdutil.Refused(err)
	}
	return err
}
