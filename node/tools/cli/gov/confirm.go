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

// unverified is the code of the warning that a text was not checked against its signature.
const unverified = "Unverified"

// withUnverified adds that warning if it is due. Only Incomplete comes before it.
func withUnverified(list []client.Warning, of *client.Dossier) []client.Warning {
	if of.Unverified == "" {
		return list
	}
	i := 0
	for i < len(list) && list[i].Code == diff.IncompleteCode {
		i++
	}
	return slices.Insert(list, i, client.Warning{Code: unverified, Text: of.Unverified})
}

// untried returns the warning that a proposal has no preview. why is nil for a service of CCF.
func untried(why error) client.Warning {
	text := "The node did not try the proposal, so its effects and warnings are not shown"
	if why != nil {
		text += ": " + why.Error()
	}
	return client.Warning{Code: diff.IncompleteCode, Text: text}
}

// confirmYes asks a member at a terminal before a ballot that may count as yes, if `gov diff`
// cannot show all of the proposal, or cannot verify it. Without a terminal it does nothing.
func (a app) confirmYes(ctx context.Context, f *memberFlags, id, ballot string) error {
	if !a.CanAsk() || client.ReadBallot(ballot) == client.VoteNo {
		return nil
	}
	doubts, err := doubtsAbout(ctx, f, id)
	switch {
	case errors.Is(err, client.ErrNotSigned):
		return cmdutil.Refused(err)
	case err != nil && f.prepare == "":
		return err
	case err != nil: // a request can be prepared without a service
		doubts = []client.Warning{{Code: unverified,
			Text: "The proposal could not be read: " + err.Error()}}
	}
	writeWarnings(a.Err, doubts)
	if len(doubts) > 0 && !a.Confirm(ctx, "You may not have seen all that you sign. Vote anyway?") {
		return errors.New("nothing was signed: `concordat gov show --full` prints all of the text")
	}
	return nil
}

// doubtsAbout returns the warnings that say that a view of an open proposal is not whole, or not
// to be trusted.
func doubtsAbout(ctx context.Context, f *memberFlags, id string) ([]client.Warning, error) {
	service, err := f.Connect()
	if err != nil {
		return nil, err
	}
	defer service.Close()
	of, err := review.Proposal(ctx, service, id)
	if err != nil {
		return nil, err
	}
	var doubts []client.Warning
	if of.Preview != nil {
		doubts = slices.DeleteFunc(of.Preview.Warnings, func(w client.Warning) bool {
			return w.Code != diff.IncompleteCode && w.Code != review.PreviewDiffers
		})
	} else if of.Incomplete() {
		doubts = []client.Warning{untried(of.Untried)}
	}
	return withUnverified(doubts, of), nil
}

// refusedIfNotSigned gives a text that fails verification the exit code for that.
func refusedIfNotSigned(err error) error {
	if errors.Is(err, client.ErrNotSigned) {
		return cmdutil.Refused(err)
	}
	return err
}
