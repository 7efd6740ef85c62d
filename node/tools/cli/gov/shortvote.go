package gov

import (
	"context"
	"errors"
	"fmt"

	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/review"
)

// resolveVotedID returns the id of the proposal that a ballot is for.
//
// A short id does not prove which proposal the member has read. A proposer can try texts until one
// has the first digits of a proposal that it then withdraws, and a node can hide the other one of
// two. So the member sees what a short id stands for, and agrees, before anything but a no is
// signed.
func (a app) resolveVotedID(ctx context.Context, f *voteFlags,
	input, ballot string) (string, error) {
	id, err := resolveProposalID(ctx, &f.ServiceFlags, input)
	if _, isWhole := parseID(input); isWhole || err != nil || client.ReadBallot(ballot) ==
		client.VoteNo {
		return id, err
	}
	service, err := f.Connect()
	if err != nil {
		return "", err
	}
	defer service.Close()
	dossier, err := service.Submitted(ctx, id)
	if err != nil {
		return "", refusedIfNotSigned(err)
	}
	fmt.Fprintf(a.Err, "%s is the proposal %s of %s:\n", escape.Line(input), escape.Line(id),
		(&dossierView{source: dossier}).formatMember(dossier.Proposer))
	newNoteView(dossier.Text).writeTitle(a.Err)
	steps := briefing.New(service).Steps(ctx, dossier.Text)
	arguments := review.UndescribedArguments(dossier.Text, steps)
	truncateArguments(arguments, maxArgumentLines, maxArgumentBytes)
	writeActions(a.Err, steps, arguments)
	switch {
	case f.yes:
	case !a.CanPrompt():
		return "", cmdutil.Usagef("another proposal may have had the same first digits: if you mean this one, give its whole id or add --yes")
	case !a.Confirm(ctx, "Is this the proposal that you have read, with this whole id?"):
		return "", errors.New("nothing was signed")
	}
	return id, nil
}
