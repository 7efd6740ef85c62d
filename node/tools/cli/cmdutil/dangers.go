// dangers.go stops a member's signature until the dangers of a proposal are accepted.

package cmdutil

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/node/client"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/govern/review"
)

// AcceptDangers returns nil only if the member accepts each danger among some warnings, which the
// caller has shown. A member who has asked for CCF's form of an app has accepted that form.
func (a *App) AcceptDangers(ctx context.Context, accepted Accepted, list []client.Warning) error {
	if a.IsForCCF {
		accepted = append(slices.Clip(accepted), review.WeakApp, preview.LessConfidential)
	}
	check := "The proposal may let more parties read, or lose data"
	if slices.ContainsFunc(list, review.IsDoubt) {
		check = "You may not have seen all that you sign: `concordat gov show --full` prints all of the text"
	}
	return a.Accept(ctx, accepted, check, review.Dangers(list)...)
}

// AcceptDangers is that of App for a proposal that may end a recovery. If the member has a
// follower, its root tells whether that loses data, and GuardBallot refuses a loss.
func (m *MemoryFlags) AcceptDangers(ctx context.Context, a *App, member string,
	list []client.Warning) error {
	g := guard.Guard{Memory: m.Path, Registry: a.FollowerRegistry(), MemberID: member}
	accepted := m.Accepted
	if memories, _ := g.Memories(); len(memories) > 0 { // GuardBallot reports an error
		accepted = append(slices.Clip(accepted), preview.Recovery)
	}
	return a.AcceptDangers(ctx, accepted, list)
}

// Draft is a proposal that its member is about to sign.
type Draft struct {
	Text []byte
	// HasVote: the member's yes follows.
	HasVote bool
	// Memory has the dangers that the member accepts.
	Memory *MemoryFlags
}

// ConfirmDraft has the service try a proposal, shows its serious warnings, and has its dangers
// accepted. It lets a proposal pass that cannot take effect without a later vote.
func (a *App) ConfirmDraft(ctx context.Context, service *client.Client, m *client.Member,
	d Draft) error {
	if !d.HasVote {
		rules, err := service.Constitution(ctx)
		if err == nil && constitution.HasMajorityRule(rules) {
			return nil
		}
	}
	p, err := tryDraft(ctx, service, m, d)
	refusal, isAnswer := errors.AsType[*client.ServiceError](err)
	isBusy := isAnswer && (refusal.Status == http.StatusTooManyRequests ||
		refusal.Status > http.StatusInternalServerError || refusal.Code == "PreviewTooLong")
	var warnings []client.Warning
	switch {
	case err == nil && !p.Valid && !p.Applies: // the service says why when it gets the proposal
		return nil
	case err == nil && !d.HasVote && !IsAcceptedAtOnce(p):
		return nil
	case err == nil:
		warnings = review.Serious(p.Warnings)
	case client.NotThere(err) && !d.HasVote:
		return nil
	case client.NotThere(err), isBusy, slices.Contains(d.Memory.Accepted, diff.IncompleteCode):
		warnings = []client.Warning{review.NoPreviewWarning(err)}
	default:
		return err
	}
	review.WriteWarnings(a.Err, warnings)
	return d.Memory.AcceptDangers(ctx, a, m.ID, warnings)
}

// IsAcceptedAtOnce reports whether the constitution would accept a proposal without any ballot.
func IsAcceptedAtOnce(p *client.Preview) bool {
	return p.Resolution != nil && p.Resolution.Now.State == string(tables.Accepted)
}

// tryDraft waits only briefly for a member who would go on without the result.
func tryDraft(ctx context.Context, service *client.Client, m *client.Member,
	d Draft) (*client.Preview, error) {
	if slices.Contains(d.Memory.Accepted, diff.IncompleteCode) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, review.MaxWarningWait)
		defer cancel()
	}
	p, err := service.PreviewText(ctx, m, d.Text)
	if err == nil && (p.Valid || p.Applies) {
		_, err = review.CompletePreview(ctx, service, d.Text, p)
	}
	return p, err
}
