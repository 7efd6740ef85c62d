package gov

import (
	"context"
	"errors"
	"slices"

	"concordat/ledger/base/diff"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/review"
)

// addUnverifiedWarning warns if a text was not checked against its signature. Only Incomplete comes
// before that.
func addUnverifiedWarning(list []client.Warning, dossier *client.Dossier) []client.Warning {
	if dossier.Unverified == "" {
		return list
	}
	i := 0
	for i < len(list) && list[i].Code == diff.IncompleteCode {
		i++
	}
	return slices.Insert(list, i,
		client.Warning{Code: review.Unverified, Text: dossier.Unverified, Rank: review.Danger})
}

// noPreviewWarning returns the warning that a proposal has no preview. why is nil for a service of
// CCF.
func noPreviewWarning(why error) client.Warning {
	text := "The node did not try the proposal, so its effects and warnings are not shown"
	if why != nil {
		text += ": " + why.Error()
	}
	return client.Warning{Code: diff.IncompleteCode, Text: text}
}

// confirmYes asks a member at a terminal before a ballot that may count as yes, if `gov diff`
// cannot show all of the proposal, or cannot verify it. Without a terminal it does nothing.
func (a app) confirmYes(ctx context.Context, f *memberFlags, id, ballot string) error {
	if !a.CanPrompt() || client.ReadBallot(ballot) == client.VoteNo {
		return nil
	}
	warnings, err := fetchReviewWarnings(ctx, f, id)
	switch {
	case errors.Is(err, client.ErrNotSigned):
		return cmdutil.Refused(err)
	case err != nil && f.prepare == "":
		return err
	case err != nil: // a request can be prepared without a service
		warnings = []client.Warning{{Code: review.Unverified,
			Text: "The proposal could not be read: " + err.Error()}}
	}
	writeWarnings(a.Err, warnings)
	if len(warnings) > 0 && !a.Confirm(ctx,
		"You may not have seen all that you sign. Vote anyway?") {
		return errors.New("nothing was signed: `concordat gov show --full` prints all of the text")
	}
	return nil
}

// fetchReviewWarnings returns the warnings that say that a view of an open proposal is not whole,
// or not to be trusted.
func fetchReviewWarnings(ctx context.Context, f *memberFlags, id string) ([]client.Warning, error) {
	service, err := f.Connect()
	if err != nil {
		return nil, err
	}
	defer service.Close()
	dossier, err := review.FetchDossier(ctx, service, id)
	if err != nil {
		return nil, err
	}
	var warnings []client.Warning
	if dossier.Preview != nil {
		warnings = slices.DeleteFunc(dossier.Preview.Warnings, func(w client.Warning) bool {
			return w.Code != diff.IncompleteCode && w.Code != review.PreviewDiffers
		})
	} else if dossier.Incomplete() {
		warnings = []client.Warning{noPreviewWarning(dossier.Untried)}
	}
	return addUnverifiedWarning(warnings, dossier.Dossier), nil
}

// refusedIfNotSigned gives a text that fails verification the exit code for that.
func refusedIfNotSigned(err error) error {
	if errors.Is(err, client.ErrNotSigned) {
		return cmdutil.Refused(err)
	}
	return err
}
