package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/host/run"
)

// outcome.go keeps commands from inviting a retry that could do their work twice.

// NotRetryable marks the error of a command that has taken effect, or may have.
func NotRetryable(err error) error { return &run.ExitError{Code: ExitError, Err: err} }

// Propose submits a proposal, and then a ballot unless that is "". The same command would make a
// second proposal, so a failure is retryable only if there is no first one.
func Propose(ctx context.Context, service *client.Client, m *client.Member, text []byte,
	ballot string) (*client.Proposal, error) {
	p, err := service.Propose(ctx, m, text)
	if errors.Is(err, client.ErrUnknown) {
		err = fmt.Errorf("%w. Before you propose it again, look for it with `concordat gov show`", err)
	}
	if err != nil || ballot == "" || p.State != string(tables.Open) {
		return p, err
	}
	voted, err := service.Vote(ctx, m, p.ID, ballot)
	if err != nil {
		return nil, NotRetryable(explainFailedVote(p.ID, err))
	}
	return voted, nil
}

// explainFailedVote advises another vote only if that can work.
func explainFailedVote(id string, err error) error {
	refusal, isRefused := errors.AsType[*client.ServiceError](err)
	switch {
	case isRefused && (strings.Contains(refusal.Message, "Failed to apply()") ||
		strings.Contains(refusal.Message, "Failed to resolve()")):
		return fmt.Errorf("the proposal is submitted, but cannot be carried out as the service is now, so end it with `concordat gov withdraw %s`: %w", id, err)
	case isRefused && refusal.Status == http.StatusBadRequest:
		return fmt.Errorf("the proposal is submitted, but the service refuses your vote, so look at it with `concordat gov show %s`: %w", id, err)
	}
	return fmt.Errorf("the proposal is submitted, and only your vote is left to repeat, with `concordat gov vote %s`: %w", id, err)
}
