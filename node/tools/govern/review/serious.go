// serious.go finds the warnings that a member must see before signing a yes.

package review

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"concordat/governance/preview"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/client"
)

// MaxWarningWait bounds the wait for a preview, so that no flood of reads can hold up a vote.
const MaxWarningWait = 10 * time.Second

// Serious returns the dangers among some warnings, and those that say who would be cut off.
func Serious(list []client.Warning) []client.Warning {
	return slices.DeleteFunc(slices.Clone(list), func(w client.Warning) bool {
		return RankOf(w) != Danger && w.Code != CutOff && w.Code != preview.AuthorityEnds
	})
}

// FetchSerious returns the serious warnings about an open proposal.
func FetchSerious(ctx context.Context, service *client.Client,
	id string) ([]client.Warning, error) {
	dossier, err := FetchDossier(ctx, service, id)
	if client.NotThere(err) {
		AwaitNewProposals(ctx, service)
		dossier, err = FetchDossier(ctx, service, id)
	}
	if err != nil {
		return nil, err
	}
	var warnings []client.Warning
	if dossier.Preview != nil {
		warnings = Serious(dossier.Preview.Warnings)
	} else if dossier.Incomplete() {
		warnings = []client.Warning{NoPreviewWarning(dossier.Untried)}
	}
	return AddUnverifiedWarning(warnings, dossier.Dossier), nil
}

// AwaitNewProposals makes a linearizable read. Before it, a backup node may lack a new proposal.
func AwaitNewProposals(ctx context.Context, service *client.Client) {
	_, _ = service.Do(ctx, http.MethodGet, "/node/commit", // the caller's next read tells
		http.Header{"X-Concordat-Read": {"linearizable"}}, nil)
}

// WriteWarnings writes one line for each warning.
func WriteWarnings(w io.Writer, list []client.Warning) {
	for _, warning := range list {
		fmt.Fprintf(w, "WARNING %s: %s\n", escape.Line(warning.Code), escape.Line(warning.Text))
	}
}

// IsDoubt reports whether a warning says that the view itself is incomplete or not to be trusted.
func IsDoubt(w client.Warning) bool {
	return w.Code == diff.IncompleteCode || w.Code == Unverified || w.Code == PreviewDiffers
}

// AddUnverifiedWarning warns if a text was not checked against its signature. Only Incomplete comes
// before that.
func AddUnverifiedWarning(list []client.Warning, dossier *client.Dossier) []client.Warning {
	if dossier.Unverified == "" {
		return list
	}
	i := 0
	for i < len(list) && list[i].Code == diff.IncompleteCode {
		i++
	}
	return slices.Insert(list, i,
		client.Warning{Code: Unverified, Text: dossier.Unverified, Rank: Danger})
}

// NoPreviewWarning returns the warning that a proposal has no preview. why is nil for a service of
// CCF.
func NoPreviewWarning(why error) client.Warning {
	text := "The node did not try the proposal, so its effects and warnings are not shown"
	if why != nil {
		text += ": " + why.Error()
	}
	return client.Warning{Code: diff.IncompleteCode, Text: text}
}
